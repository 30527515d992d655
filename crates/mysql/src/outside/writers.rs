//! Reads the accounts, stored programs and sessions that may write in spite of `read_only` (M2).

use std::collections::BTreeMap;
use std::time::Duration;

use mysql_async::Row;
use xenon_dialect::Dialect;
use xenon_plan::SqlError;
use xenon_plan::import::write_paths::{Grantee, GranteeName, OpenSession, Program, Writers};

use crate::MysqlClient;
use crate::databases::SYSTEM;
use crate::link::text;
use crate::mariadb::log_readers::split_client;

const WHAT: &str = "listing what can write in spite of read_only";

// The bits of `access` in MariaDB's `mysql.global_priv`. `USER_PRIVILEGES` does not list roles.
const SELECT: u64 = 1;
const SUPER: u64 = 1 << 15;
const EXECUTE: u64 = 1 << 18;
const REPLICATION_SLAVE: u64 = 1 << 19;
const CONNECTION_ADMIN: u64 = 1 << 32;
const READ_ONLY_ADMIN: u64 = 1 << 33;

const EXECUTES_SOMETHING: &str = "u.User IN (SELECT User FROM mysql.db WHERE Execute_priv = 'Y') \
     OR u.User IN (SELECT User FROM mysql.procs_priv)";
const SESSIONS: &str = "SELECT USER, HOST, ID, DB IS NOT NULL, COMMAND = 'Sleep', \
     ID = CONNECTION_ID() OR COMMAND LIKE 'Binlog Dump%' FROM information_schema.PROCESSLIST \
     WHERE COMMAND <> 'Killed'";

/// Returns the condition that a row of `mysql.global_priv` has one of these privileges.
fn has(bits: u64) -> String {
    format!("(CAST(JSON_VALUE(Priv, '$.access') AS UNSIGNED) & {bits} <> 0)")
}

/// Returns the condition that a row of `mysql.global_priv` can write in spite of `read_only`.
pub(crate) fn passes_read_only(dialect: &Dialect) -> String {
    // The server adds privileges to a grant of SUPER that an older version has stored.
    let super_writes =
        format!("({} OR IFNULL(JSON_VALUE(Priv, '$.version_id'), 0) < 101100)", dialect.lets_super_write());
    format!("{} AND ({} OR {super_writes})", has(READ_ONLY_ADMIN | SUPER), has(READ_ONLY_ADMIN))
}

/// Selects the fields of each [`Grantee`], with a fourth column for the roles that everyone has, and then the role grants.
fn mariadb_grantees(dialect: &Dialect) -> String {
    let is_off = |key: &str| format!("IFNULL(JSON_VALUE(Priv, '$.{key}'), '0') IN ('0', 'false')");
    // The packages give root the socket plugin, and a password hash that nothing matches.
    let is_socket_only = "(JSON_VALUE(Priv, '$.plugin') <=> 'unix_socket' AND NOT JSON_EXISTS(Priv, '$.auth_or') \
         OR JSON_VALUE(Priv, '$.authentication_string') <=> 'invalid' AND Host = 'localhost')";
    // The agent's `init_connect` admits everyone who can see a grant of REPLICATION SLAVE.
    format!(
        "SELECT User, Host, {} AND {} AND NOT {is_socket_only}, User = 'PUBLIC' AND Host = '', \
         {}, {} OR u.User IN (SELECT User FROM mysql.db WHERE 'mysql' LIKE Db), \
         {} OR {EXECUTES_SOMETHING} FROM mysql.global_priv u ORDER BY 1, 2; \
         SELECT User, Host, Role, '' FROM mysql.roles_mapping",
        is_off("is_role"),
        is_off("account_locked"),
        passes_read_only(dialect),
        has(SELECT | SUPER | REPLICATION_SLAVE | CONNECTION_ADMIN),
        has(EXECUTE),
    )
}

/// As [`mariadb_grantees`].
fn mysql_grantees(dialect: &Dialect) -> String {
    let (is_public, is_admin, roles) = if dialect.has_dynamic_privileges() {
        (
            "User <> '' AND FIND_IN_SET(User, REGEXP_REPLACE(@@global.mandatory_roles, '@[^,]*|[`\\'\" ]', '')) > 0",
            "(u.User, u.Host) IN (SELECT USER, HOST FROM mysql.global_grants WHERE PRIV = 'CONNECTION_ADMIN')",
            "SELECT TO_USER, TO_HOST, FROM_USER, FROM_HOST FROM mysql.role_edges",
        )
    } else {
        ("0", "0", "SELECT 1 LIMIT 0")
    };
    format!(
        "SELECT User, Host, account_locked = 'N' AND plugin NOT IN ('auth_socket', 'mysql_no_login'), {is_public}, \
         Super_priv = 'Y' OR {is_admin}, 0, Execute_priv = 'Y' OR {EXECUTES_SOMETHING} \
         FROM mysql.user u ORDER BY 1, 2; {roles}"
    )
}

fn statements(dialect: &Dialect) -> String {
    let grantees = if dialect.is_mariadb() { mariadb_grantees(dialect) } else { mysql_grantees(dialect) };
    let super_read_only = if dialect.has_super_read_only() { "@@global.super_read_only" } else { "0" };
    format!(
        "{grantees}; \
         SELECT ROUTINE_SCHEMA, ROUTINE_NAME, DEFINER FROM information_schema.ROUTINES \
           WHERE ROUTINE_TYPE = 'PROCEDURE' AND SECURITY_TYPE = 'DEFINER' AND ROUTINE_SCHEMA NOT IN ({SYSTEM}); \
         SELECT EVENT_SCHEMA, EVENT_NAME, DEFINER FROM information_schema.EVENTS \
           WHERE STATUS = 'ENABLED' AND @@global.event_scheduler = 'ON'; \
         {SESSIONS}; SELECT CURRENT_USER(), {super_read_only}"
    )
}

impl MysqlClient {
    /// Lists the accounts, programs and sessions by which the closing of this server is judged.
    pub async fn writers(&self, deadline: Duration) -> Result<Writers, SqlError> {
        let dialect = self.server_dialect(deadline).await?;
        let sets = self.query_once(WHAT, statements, deadline).await?;
        let [accounts, role_grants, procedures, events, sessions, own] = sets.as_slice() else {
            return Err(SqlError::decode(WHAT, "a result is missing"));
        };
        let own = own.first().ok_or_else(|| SqlError::decode(WHAT, "no row"))?;
        let agent_user = definer_at(own, 0).user;
        let (readers, clients): (Vec<_>, Vec<_>) = sessions.iter().partition(|row| is_set(row, 5));
        let readers = readers.into_iter().map(|row| session_of(row).client);
        Ok(Writers {
            dialect,
            is_super_read_only: is_set(own, 1),
            agent_hosts: readers.filter(|it| it.user == agent_user).map(|it| it.host).collect(),
            agent_user,
            grantees: grantees_of(accounts, role_grants),
            procedures: procedures.iter().map(program_of).collect(),
            events: events.iter().map(program_of).collect(),
            sessions: clients.into_iter().map(session_of).collect(),
        })
    }
}

fn grantees_of(accounts: &[Row], role_grants: &[Row]) -> BTreeMap<GranteeName, Grantee> {
    let public: Vec<_> = accounts.iter().filter(|row| is_set(row, 3)).map(|row| name_at(row, 0)).collect();
    let grantee_of = |row| Grantee {
        name: name_at(row, 0),
        admits_clients: is_set(row, 2),
        passes_read_only: is_set(row, 4),
        passes_offline: is_set(row, 5),
        can_execute: is_set(row, 6),
        roles: public.clone(),
    };
    let mut grantees: BTreeMap<_, _> =
        accounts.iter().map(|row| (name_at(row, 0), grantee_of(row))).collect();
    for row in role_grants {
        if let Some(grantee) = grantees.get_mut(&name_at(row, 0)) {
            grantee.roles.push(name_at(row, 2));
        }
    }
    grantees
}

fn program_of(row: &Row) -> Program {
    Program { name: format!("{}.{}", column(row, 0), column(row, 1)), definer: definer_at(row, 2) }
}

fn session_of(row: &Row) -> OpenSession {
    let (host, _) = split_client(&column(row, 1));
    OpenSession {
        id: column(row, 2).parse().unwrap_or(0),
        client: GranteeName { user: column(row, 0), host },
        has_database: is_set(row, 3),
        is_idle: is_set(row, 4),
    }
}

fn name_at(row: &Row, index: usize) -> GranteeName {
    GranteeName { user: column(row, index), host: column(row, index + 1) }
}

fn definer_at(row: &Row, index: usize) -> GranteeName {
    let definer = column(row, index);
    let (user, host) = definer.rsplit_once('@').unwrap_or((&definer, ""));
    GranteeName { user: user.to_owned(), host: host.to_owned() }
}

fn is_set(row: &Row, index: usize) -> bool {
    column(row, index) == "1"
}

fn column(row: &Row, index: usize) -> String {
    text(row, index).unwrap_or_default()
}
