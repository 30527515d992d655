//! The privileges of MySQL and MariaDB, and their scopes. The server rejects those that its version lacks.

/// The lowest level on which a privilege can be granted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    Table,
    Database,
    Server,
}

const ON_TABLES: &[&str] = &[
    "ALTER",
    "CREATE",
    "CREATE VIEW",
    "DELETE",
    // MariaDB.
    "DELETE HISTORY",
    "DROP",
    "INDEX",
    "INSERT",
    "REFERENCES",
    "SELECT",
    "SHOW VIEW",
    "TRIGGER",
    "UPDATE",
];

const ON_DATABASES: &[&str] =
    &["ALTER ROUTINE", "CREATE ROUTINE", "CREATE TEMPORARY TABLES", "EVENT", "EXECUTE", "LOCK TABLES"];

/// Static ones first, then the dynamic ones of MySQL 8.0 to 9.x.
const ON_SERVERS: &[&str] = &[
    "CREATE ROLE",
    "CREATE TABLESPACE",
    "CREATE USER",
    "DROP ROLE",
    "FILE",
    "PROCESS",
    "RELOAD",
    "REPLICATION CLIENT",
    "REPLICATION SLAVE",
    "SHOW DATABASES",
    "SHUTDOWN",
    "SUPER",
    "ALLOW_NONEXISTENT_DEFINER",
    "APPLICATION_PASSWORD_ADMIN",
    "AUDIT_ABORT_EXEMPT",
    "AUDIT_ADMIN",
    "AUTHENTICATION_POLICY_ADMIN",
    "BACKUP_ADMIN",
    "BINLOG_ADMIN",
    "BINLOG_ENCRYPTION_ADMIN",
    "CLONE_ADMIN",
    "CONNECTION_ADMIN",
    "ENCRYPTION_KEY_ADMIN",
    "FIREWALL_ADMIN",
    "FIREWALL_EXEMPT",
    "FIREWALL_USER",
    "FLUSH_OPTIMIZER_COSTS",
    "FLUSH_PRIVILEGES",
    "FLUSH_STATUS",
    "FLUSH_TABLES",
    "FLUSH_USER_RESOURCES",
    "GROUP_REPLICATION_ADMIN",
    "GROUP_REPLICATION_STREAM",
    "INNODB_REDO_LOG_ARCHIVE",
    "INNODB_REDO_LOG_ENABLE",
    "OPTIMIZE_LOCAL_TABLE",
    "PASSWORDLESS_USER_ADMIN",
    "PERSIST_RO_VARIABLES_ADMIN",
    "REPLICATION_APPLIER",
    "REPLICATION_SLAVE_ADMIN",
    "RESOURCE_GROUP_ADMIN",
    "RESOURCE_GROUP_USER",
    "ROLE_ADMIN",
    "SENSITIVE_VARIABLES_OBSERVER",
    "SERVICE_CONNECTION_ADMIN",
    "SESSION_VARIABLES_ADMIN",
    "SET_ANY_DEFINER",
    "SET_USER_ID",
    "SHOW_ROUTINE",
    "SYSTEM_USER",
    "SYSTEM_VARIABLES_ADMIN",
    "TABLE_ENCRYPTION_ADMIN",
    "TELEMETRY_LOG_ADMIN",
    "TRANSACTION_GTID_TAG",
    "XA_RECOVER_ADMIN",
    // MariaDB.
    "BINLOG ADMIN",
    "BINLOG MONITOR",
    "BINLOG REPLAY",
    "CONNECTION ADMIN",
    "FEDERATED ADMIN",
    "READ_ONLY ADMIN",
    "REPLICA MONITOR",
    "REPLICATION MASTER ADMIN",
    "REPLICATION REPLICA",
    "REPLICATION REPLICA ADMIN",
    "REPLICATION SLAVE ADMIN",
    "SET USER",
    "SLAVE MONITOR",
];

/// A list of privileges that cannot be granted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PrivilegeError {
    /// The scope has this table, and no database.
    #[error("a table, {0:?}, without its database; name it with --database")]
    NoDatabase(String),
    /// This word names no privilege.
    #[error("{}", unknown(.0))]
    Unknown(String),
    /// This privilege applies to the whole server only.
    #[error("{0} can only be granted on the whole server (*.*)")]
    NeedsServer(String),
    /// This privilege does not apply to a table.
    #[error("{0} can only be granted on a database (--table '*')")]
    NeedsDatabase(String),
    /// The list is empty.
    #[error("no privilege is named")]
    Empty,
    /// `ALL` is combined with another privilege.
    #[error("ALL stands alone because it includes every other privilege")]
    AllWithOthers,
}

/// Validates a list such as `select, Create Temporary Tables` for `database`.`table`, where `*` means all. Returns the
/// canonical names without duplicates.
///
/// # Errors
/// A name is unknown or does not fit the scope, or `ALL` is combined with others.
pub fn check_privileges(list: &str, database: &str, table: &str) -> Result<Vec<String>, PrivilegeError> {
    let scope = match (database, table) {
        ("*", "*") => Scope::Server,
        ("*", _) => return Err(PrivilegeError::NoDatabase(table.to_owned())),
        (_, "*") => Scope::Database,
        _ => Scope::Table,
    };
    let mut privileges: Vec<String> = Vec::new();
    for word in list.split(',').map(str::trim).filter(|word| !word.is_empty()) {
        let name = word.split_whitespace().collect::<Vec<_>>().join(" ").to_ascii_uppercase();
        let name = if name == "ALL PRIVILEGES" { "ALL".to_owned() } else { name };
        if name != "ALL" {
            let Some(least) = scope_of(&name) else { return Err(PrivilegeError::Unknown(word.to_owned())) };
            if least > scope {
                return Err(match least {
                    Scope::Server => PrivilegeError::NeedsServer(name),
                    _ => PrivilegeError::NeedsDatabase(name),
                });
            }
        }
        if !privileges.contains(&name) {
            privileges.push(name);
        }
    }
    if privileges.is_empty() {
        return Err(PrivilegeError::Empty);
    }
    if privileges.len() > 1 && privileges.iter().any(|name| name == "ALL") {
        return Err(PrivilegeError::AllWithOthers);
    }
    Ok(privileges)
}

fn scope_of(name: &str) -> Option<Scope> {
    [(ON_TABLES, Scope::Table), (ON_DATABASES, Scope::Database), (ON_SERVERS, Scope::Server)]
        .into_iter()
        .find_map(|(names, scope)| names.contains(&name).then_some(scope))
}

fn unknown(word: &str) -> String {
    let shown: String = word.chars().filter(|c| !c.is_control()).take(60).collect();
    let upper = word.to_ascii_uppercase();
    let all = [ON_TABLES, ON_DATABASES, ON_SERVERS].concat();
    let near = all.iter().find(|name| name.starts_with(&upper) || upper.starts_with(**name));
    match near {
        Some(near) => format!("{shown:?} is not a MySQL privilege; {near}?"),
        None => format!("{shown:?} is not a MySQL privilege; examples: SELECT, INSERT, UPDATE, DELETE, ALL"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_privilege_lists() {
        assert_eq!(
            check_privileges("select,  insert,SELECT", "app", "*"),
            Ok(vec!["SELECT".into(), "INSERT".into()])
        );
        assert_eq!(
            check_privileges("create  temporary tables", "app", "*"),
            Ok(vec!["CREATE TEMPORARY TABLES".into()])
        );
        assert_eq!(check_privileges("all privileges", "*", "*"), Ok(vec!["ALL".into()]));
        assert_eq!(check_privileges("backup_admin", "*", "*"), Ok(vec!["BACKUP_ADMIN".into()]));
        assert_eq!(check_privileges("slave monitor", "*", "*"), Ok(vec!["SLAVE MONITOR".into()]));
        for (list, database, table, says) in [
            ("", "*", "*", "no privilege"),
            ("SELEC", "*", "*", "SELECT?"),
            ("SELECT ON *.* TO x; DROP TABLE t", "*", "*", "not a MySQL privilege"),
            ("ALL, SELECT", "*", "*", "stands alone"),
            ("SUPER", "app", "*", "whole server"),
            ("EVENT", "app", "t", "a database"),
            ("SELECT", "*", "t", "without its database"),
        ] {
            let error = check_privileges(list, database, table).expect_err(list).to_string();
            assert!(error.contains(says), "{list}: {error}");
        }
    }
}
