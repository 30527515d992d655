//! Reverts the agent's changes in a server that has left its cluster.

use std::time::Duration;

use xenon_plan::{SqlError, startup_names};

use crate::MysqlClient;
use crate::link::{Purpose, text, until};
use crate::literal::quoted;

const WHAT: &str = "preparing the server to run without the agent";
/// MariaDB's packages maintain the server through this login.
const UNLOCK_ROOT: &str = "SET SESSION sql_log_bin = 0; CREATE USER IF NOT EXISTS root@localhost; \
     ALTER USER root@localhost IDENTIFIED VIA unix_socket ACCOUNT UNLOCK; \
     GRANT ALL ON *.* TO root@localhost WITH GRANT OPTION";

/// The script of Debian's MySQL package alters this account at each upgrade, and hangs without it (seen on 9.7.4).
const ADD_PACKAGE_ACCOUNT: &str = "SET SESSION sql_log_bin = 0; SET GLOBAL read_only = ON, GLOBAL super_read_only = OFF; \
     CREATE USER IF NOT EXISTS 'debian-sys-maint'@localhost IDENTIFIED BY RANDOM PASSWORD ACCOUNT LOCK; \
     SET GLOBAL super_read_only = ON";

impl MysqlClient {
    /// Creates the account that Debian's MySQL package expects, locked and without privileges. Leaves the server read-only.
    pub async fn add_package_account(&self, deadline: Duration) -> Result<(), SqlError> {
        let until = until(deadline);
        let mut link = self.open(Purpose::Changing, until).await?;
        link.query(WHAT, ADD_PACKAGE_ACCOUNT, until).await?;
        link.quit(until).await;
        Ok(())
    }

    /// Gives the administrator the privileges that were the agent's alone, if it exists. Leaves the server read-only.
    pub async fn free_administrator(&self, user: &str, deadline: Duration) -> Result<(), SqlError> {
        let until = until(deadline);
        let mut link = self.open(Purpose::Changing, until).await?;
        let user = quoted(user);
        let account = format!("SELECT 1 FROM mysql.user WHERE User = {user} AND Host = '%'");
        if !link.query(WHAT, account, until).await?.concat().is_empty() {
            let mut grant = format!("GRANT ALL ON *.* TO {user}@'%'");
            if link.dialect().has_super_read_only() {
                grant = format!("SET GLOBAL super_read_only = OFF; {grant}; SET GLOBAL super_read_only = ON");
            }
            link.run(WHAT, format!("SET SESSION sql_log_bin = 0; SET GLOBAL read_only = ON; {grant}"), until)
                .await?;
        }
        link.quit(until).await;
        Ok(())
    }

    /// Removes the replication source with its relay logs, and the persisted settings of a read-only start. On MariaDB, the
    /// system's root user gets its login back. Returns the `server_id`.
    pub async fn make_standalone(&self, deadline: Duration) -> Result<u32, SqlError> {
        let is_replica = self.observe(deadline).await?.replication.is_some();
        let until = until(deadline);
        let mut link = self.open(Purpose::Changing, until).await?;
        let dialect = link.dialect();
        if is_replica {
            let replica = dialect.keywords().replica;
            link.run(
                WHAT,
                format!("STOP {replica} FOR CHANNEL ''; RESET {replica} ALL FOR CHANNEL ''"),
                until,
            )
            .await?;
        }
        if dialect.has_set_persist() {
            for name in startup_names() {
                link.run(WHAT, format!("RESET PERSIST IF EXISTS {name}"), until).await?;
            }
        }
        if dialect.is_mariadb() {
            link.run(WHAT, UNLOCK_ROOT, until).await?;
        }
        let rows = link.query(WHAT, "SELECT @@server_id", until).await?.concat();
        link.quit(until).await;
        let id = rows.first().and_then(|row| text(row, 0)?.parse().ok());
        id.ok_or_else(|| SqlError::decode(WHAT, "the server reports no server_id"))
    }
}
