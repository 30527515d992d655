//! Creates the administrators of new or restored data, and finds accounts without a password.

use std::collections::BTreeSet;
use std::time::Duration;

use xenon_dialect::Dialect;
use xenon_plan::SqlError;

use crate::link::text;
use crate::literal::quoted;
use crate::{MysqlClient, Secret};

const WITHOUT_PASSWORD: &str = "SELECT User, Host FROM mysql.user \
     WHERE plugin IN ('mysql_native_password', 'caching_sha2_password', 'sha256_password') \
     AND IFNULL(authentication_string, '') = '' AND account_locked = 'N' ORDER BY 1, 2";
const WITHOUT_PASSWORD_MARIADB: &str = "SELECT User, Host FROM mysql.global_priv \
     WHERE IFNULL(JSON_VALUE(Priv, '$.plugin'), '') IN ('', 'mysql_native_password', 'mysql_old_password') \
     AND IFNULL(JSON_VALUE(Priv, '$.authentication_string'), '') = '' \
     AND IFNULL(JSON_VALUE(Priv, '$.account_locked'), '0') IN ('0', 'false') \
     AND IFNULL(JSON_VALUE(Priv, '$.is_role'), '0') IN ('0', 'false') ORDER BY 1, 2";

/// A user with all privileges, except those that its role rules out.
#[derive(Debug, Clone)]
pub struct Administrator {
    /// The user name.
    pub user: String,
    /// The password.
    pub password: Secret,
    /// The host parts of the user's accounts.
    pub hosts: &'static [&'static str],
    /// The purpose of the accounts.
    pub role: AdministratorRole,
}

/// The purpose of an [`Administrator`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AdministratorRole {
    /// The agent, which alone may write outside the binary log, or on a read-only MariaDB server (F3).
    Agent,
    /// An operator.
    Operator,
    /// A definer of stored objects, which cannot log in.
    Locked,
}

/// Returns the privileges with which a write can miss the replicas.
fn reserved_for_agent(dialect: &Dialect) -> Option<&'static str> {
    if dialect.is_mariadb() {
        return Some("SUPER, BINLOG ADMIN, READ_ONLY ADMIN");
    }
    // MySQL takes any account as a role, so SYSTEM_USER would let the administrator grant itself the agent's. On 5.7, only
    // SUPER can kill sessions and load a dump with definers.
    dialect.has_system_user().then_some("SUPER, SYSTEM_VARIABLES_ADMIN, SESSION_VARIABLES_ADMIN, SYSTEM_USER")
}

/// Returns an `init_file` that restores the agent's account outside the binary log. The server runs it before it accepts
/// connections, and `read_only` stays on.
pub fn reset_script(agent: &Administrator, dialect: &Dialect) -> String {
    let user = quoted(&agent.user);
    let password = quoted(agent.password.reveal());
    let mut statements = vec![
        "SET NAMES utf8mb4".to_owned(),
        "SET SESSION sql_log_bin = 0, sql_mode = 'STRICT_TRANS_TABLES', group_concat_max_len = 1000000"
            .to_owned(),
    ];
    let super_read_only =
        |value: u8| dialect.has_super_read_only().then(|| format!("SET GLOBAL super_read_only = {value}"));
    statements.extend(super_read_only(0));
    for host in agent.hosts {
        let account = format!("{user}@{}", quoted(host));
        statements.extend([
            format!("CREATE USER IF NOT EXISTS {account} IDENTIFIED BY {password}"),
            format!("ALTER USER {account} PASSWORD EXPIRE NEVER ACCOUNT UNLOCK"),
            format!("GRANT ALL ON *.* TO {account} WITH GRANT OPTION"),
        ]);
    }
    // The user's accounts at other hosts get the password too, because a login may match them first.
    let before = quoted(&format!("{user}@"));
    let after = quoted(&format!(" IDENTIFIED BY {password}"));
    statements.extend([
        format!(
            "SET @reset = (SELECT CONCAT('ALTER USER ', GROUP_CONCAT({before}, QUOTE(CONVERT(Host USING utf8mb4)), {after})) \
             FROM mysql.user WHERE User = {user} AND Host <> '')"
        ),
        "PREPARE reset_account FROM @reset".to_owned(),
        "EXECUTE reset_account".to_owned(),
    ]);
    statements.extend(super_read_only(1));
    statements.join(";\n") + ";\n"
}

impl MysqlClient {
    /// Creates or updates the accounts, outside the binary log. Existing accounts of these users at other hosts get the
    /// password too, because a login may match them first.
    pub async fn set_administrators(
        &self,
        administrators: &[Administrator],
        deadline: Duration,
    ) -> Result<(), SqlError> {
        let what = "creating the administrator accounts";
        let dialect = self.server_dialect(deadline).await?;
        let mut statements = vec!["SET SESSION sql_log_bin = 0".to_owned()];
        let mut restricted = BTreeSet::new();
        for Administrator { user, password, hosts, role } in administrators {
            let (user, password) = (quoted(user), quoted(password.reveal()));
            let listing = format!("SELECT Host FROM mysql.user WHERE User = {user} AND Host <> ''");
            let rows = self.query_once(what, |_| listing, deadline).await?.concat();
            let existing: BTreeSet<String> = rows.iter().filter_map(|row| text(row, 0)).collect();
            for host in existing.iter().filter(|host| !hosts.contains(&host.as_str())) {
                statements.push(format!("ALTER USER {user}@{} IDENTIFIED BY {password}", quoted(host)));
            }
            let lock = if *role == AdministratorRole::Locked { "LOCK" } else { "UNLOCK" };
            for host in *hosts {
                let verb = if existing.contains(*host) { "ALTER" } else { "CREATE" };
                let account = format!("{user}@{}", quoted(host));
                statements.extend([
                    format!(
                        "{verb} USER {account} IDENTIFIED BY {password} PASSWORD EXPIRE NEVER ACCOUNT {lock}"
                    ),
                    format!("GRANT ALL ON *.* TO {account} WITH GRANT OPTION"),
                ]);
            }
            if *role != AdministratorRole::Agent {
                let all = existing.iter().map(String::as_str).chain(hosts.iter().copied());
                restricted.extend(all.map(|host| format!("{user}@{}", quoted(host))));
            }
        }
        // This comes last, because this client's own account may be among them.
        if let Some(privileges) = reserved_for_agent(&dialect)
            && !restricted.is_empty()
        {
            statements
                .push(format!("REVOKE {privileges} ON *.* FROM {}", Vec::from_iter(restricted).join(", ")));
        }
        // One session runs all statements, because they may change this client's own password.
        self.query_once(what, |_| statements.join("; "), deadline).await.map(drop)
    }

    /// Lists the unlocked accounts that accept an empty password, as `'user'@'host'`.
    pub async fn accounts_without_password(&self, deadline: Duration) -> Result<Vec<String>, SqlError> {
        let sets = self
            .query_once(
                "listing accounts without a password",
                |dialect| {
                    if dialect.is_mariadb() { WITHOUT_PASSWORD_MARIADB } else { WITHOUT_PASSWORD }.to_owned()
                },
                deadline,
            )
            .await?;
        let account = |row| [0, 1].map(|column| quoted(&text(row, column).unwrap_or_default())).join("@");
        Ok(sets.iter().flatten().map(account).collect())
    }
}
