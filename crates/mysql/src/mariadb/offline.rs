//! Emulates MySQL's `offline_mode` on MariaDB.
//!
//! MariaDB runs `init_connect` for each client without CONNECTION ADMIN, and disconnects it on an error. The agent
//! prepends a failing statement to the operator's value. Replicas are exempt, because a returning primary needs their
//! acknowledgements.

use std::time::Duration;

use xenon_mysqld::MARIADB_OFFLINE_PREFIX;
use xenon_plan::SqlError;

use crate::control::{Control, Ended};
use crate::link::until;
use crate::literal::quoted;

/// The prefix that identifies the agent's `init_connect`.
const MARK: &str = "/* xenon: offline */";

/// `init_connect` sends clients away.
pub(crate) fn is_offline(init_connect: &str) -> bool {
    init_connect.starts_with(MARK)
}

impl Control {
    pub(crate) async fn mariadb_set_offline(
        &mut self,
        what: &str,
        on: bool,
        deadline: Duration,
    ) -> Result<Ended, SqlError> {
        let own = format!(
            "IF(@@global.init_connect LIKE {}, SUBSTRING(@@global.init_connect, {}), @@global.init_connect)",
            quoted(&format!("{MARK}%")),
            MARIADB_OFFLINE_PREFIX.chars().count() + 1
        );
        let refuses = if on { MARIADB_OFFLINE_PREFIX } else { "" };
        let sql = format!("SET GLOBAL init_connect = CONCAT({}, {own})", quoted(refuses));
        self.link()?.run(what, sql, until(deadline)).await?;
        if on { self.kill_sessions(deadline).await } else { Ok(Ended::default()) }
    }
}
