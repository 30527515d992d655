//! Starts a server so that it turns applications away from its first moment.

use crate::Defaults;
use xenon_dialect::Dialect;

/// The failing statement in `init_connect` that emulates `offline_mode` on MariaDB. The operator's value follows it.
pub const MARIADB_OFFLINE_PREFIX: &str = "/* xenon: offline */ BEGIN NOT ATOMIC IF NOT EXISTS (SELECT 1 FROM \
     information_schema.user_privileges WHERE privilege_type = 'REPLICATION SLAVE') THEN SIGNAL SQLSTATE '08004' \
     SET MESSAGE_TEXT = 'this server takes no clients now'; END IF; END; ";

/// The extra argument for such a start, on any server.
pub const START_OFFLINE: &str = "--offline-mode=ON";

/// Translates [`START_OFFLINE`] for this server.
pub(super) fn offline_argument(dialect: &Dialect, defaults: &Defaults) -> String {
    if !dialect.is_mariadb() {
        return START_OFFLINE.to_owned();
    }
    let configured = defaults.value("init_connect").unwrap_or_default();
    format!("--init-connect={MARIADB_OFFLINE_PREFIX}{configured}")
}
