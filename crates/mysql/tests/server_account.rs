//! Creates and repairs the replication account on a real server.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::support::*;
use mysql_async::prelude::Queryable;
use xenon_mysql::{Control, MysqlClient, MysqlClientOptions, Secret};
use xenon_plan::AccountCheck;
use xenon_plan::account::{Privilege, Repair};

/// Contains the characters that need quoting.
const REPL: &str = r#"re'pl\"%;"#;

async fn ensure(control: &mut Control, password: &str, members: &Members) -> AccountCheck {
    control.ensure_replication_account("repl", &Secret::from(password), members, LONG).await.unwrap()
}

/// Members on these hosts, each with one address.
fn on(hosts: &[&str]) -> Members {
    Members { hosts: hosts.iter().map(|host| vec![(*host).to_owned()]).collect(), refused: false }
}

/// A server whose clients are all on its own host, and come from its first address.
async fn server(number: u8) -> (Server, Members) {
    (Server::start(number).await, on(&["127.0.0.1"]))
}

async fn logs_in(server: &Server, password: &str) -> bool {
    client(&server.host, server.port, "repl", password).await.is_ok()
}

/// Runs SQL as an operator would, on this server only.
async fn by_hand(server: &Server, sql: &str) {
    server
        .sql(&format!(
            "SET sql_log_bin = 0; SET GLOBAL super_read_only = 0; {sql}; SET GLOBAL super_read_only = 1"
        ))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn creates_account_once_without_logging() {
    let (server, members) = server(14).await;
    let mut control = server.mysql_client.control(LONG).await.unwrap();
    let before = server.mysql_client.observe(LONG).await.unwrap();
    assert!(before.super_read_only);
    let ensured = ensure(&mut control, REPL, &members).await;
    assert_eq!((ensured.repaired.len(), ensured.warnings), (5, Vec::<String>::new()));
    assert!(logs_in(&server, REPL).await);
    assert_eq!(ensure(&mut control, REPL, &members).await, AccountCheck::default());
    let now = server.mysql_client.observe(LONG).await.unwrap();
    assert!(now.super_read_only && now.read_only, "as it was");
    assert_eq!(now.executed, before.executed, "no transaction of its own");
    control.open_for_writes(LONG).await.unwrap();
    server.sql("SET sql_log_bin = 0; REVOKE REPLICATION CLIENT, BACKUP_ADMIN ON *.* FROM repl").await;
    let ensured = ensure(&mut control, REPL, &members).await;
    let granted = [Privilege::ReplicationClient, Privilege::BackupAdmin];
    assert_eq!(ensured.repaired, granted.map(|privilege| Repair::Grant { host: "%".to_owned(), privilege }));
    let now = server.mysql_client.observe(LONG).await.unwrap();
    assert!(now.is_writable(), "a primary stays one");
    assert_eq!(now.executed, before.executed);
    // A rejected statement leaves the server read-only.
    control.set_read_only(SECOND).await.unwrap();
    let password = Secret::from("other");
    let ensured =
        control.ensure_replication_account(&"x".repeat(80), &password, &members, LONG).await.unwrap();
    assert!(ensured.repaired.is_empty() && ensured.warnings.len() == 1, "{ensured:?}");
    assert!(!ensured.warnings[0].contains("other"), "{ensured:?}");
    assert!(server.mysql_client.observe(LONG).await.unwrap().super_read_only);
}

#[tokio::test(flavor = "multi_thread")]
async fn repairs_account_that_cannot_log_in() {
    let (server, members) = server(21).await;
    let mut control = server.mysql_client.control(LONG).await.unwrap();
    ensure(&mut control, REPL, &members).await;
    for harm in [
        "ALTER USER repl PASSWORD EXPIRE",
        "ALTER USER repl PASSWORD EXPIRE INTERVAL 90 DAY; \
         UPDATE mysql.user SET password_last_changed = NOW() - INTERVAL 100 DAY WHERE User = 'repl'; FLUSH LOCAL PRIVILEGES",
        "ALTER USER repl ACCOUNT LOCK",
        "ALTER USER repl IDENTIFIED BY 'another'",
        "ALTER USER repl WITH MAX_CONNECTIONS_PER_HOUR 1",
        "DROP USER repl",
        // This account matches the host more specifically than the `%` account.
        "CREATE USER repl@'127.0.0.%' IDENTIFIED BY 'another'",
        "ALTER USER repl@'127.0.0.%' IDENTIFIED BY 'one more' ACCOUNT LOCK",
    ] {
        by_hand(&server, harm).await;
        let ensured = ensure(&mut control, REPL, &members).await;
        assert!(!ensured.repaired.is_empty() && ensured.warnings.is_empty(), "{harm}: {ensured:?}");
        for _ in 0..2 {
            assert!(logs_in(&server, REPL).await, "{harm}: {ensured:?}");
        }
        assert_eq!(ensure(&mut control, REPL, &members).await, AccountCheck::default(), "{harm}");
    }
    // A lockout after failed logins appears in no table.
    by_hand(&server, "ALTER USER repl@'127.0.0.%' FAILED_LOGIN_ATTEMPTS 1 PASSWORD_LOCK_TIME 1").await;
    assert!(!logs_in(&server, "wrong").await && !logs_in(&server, REPL).await);
    ensure(&mut control, REPL, &Members { refused: true, ..members.clone() }).await;
    assert!(logs_in(&server, REPL).await);
    // During a password rotation, both passwords are valid.
    by_hand(&server, "ALTER USER repl@'127.0.0.%' IDENTIFIED BY 'next' RETAIN CURRENT PASSWORD").await;
    assert_eq!(ensure(&mut control, REPL, &members).await, AccountCheck::default());
    assert!(logs_in(&server, REPL).await && logs_in(&server, "next").await);
    // An account for a host without members is left alone.
    by_hand(&server, "CREATE USER repl@'10.9.9.9' IDENTIFIED BY 'theirs' ACCOUNT LOCK").await;
    assert_eq!(ensure(&mut control, REPL, &members).await, AccountCheck::default());
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_password_policy_error() {
    let (server, members) = server(22).await;
    by_hand(&server, "INSTALL COMPONENT 'file://component_validate_password'").await;
    let mut control = server.mysql_client.control(LONG).await.unwrap();
    let ensured = ensure(&mut control, "simple", &members).await;
    assert!(ensured.repaired.is_empty(), "{ensured:?}");
    let [warning] = &ensured.warnings[..] else { panic!("{ensured:?}") };
    assert!(
        warning.contains("error 1819: Your password") && warning.contains("give replication.passwd"),
        "{warning}"
    );
    assert!(server.mysql_client.observe(LONG).await.unwrap().super_read_only);
    // A password that predates the policy is still kept from expiring.
    by_hand(&server, "SET GLOBAL validate_password.policy = 0, GLOBAL validate_password.length = 4").await;
    by_hand(&server, "CREATE USER repl IDENTIFIED BY 'simple'; SET GLOBAL validate_password.length = 20")
        .await;
    by_hand(&server, "ALTER USER repl PASSWORD EXPIRE").await;
    assert_eq!(ensure(&mut control, "simple", &members).await.warnings, Vec::<String>::new());
    assert!(logs_in(&server, "simple").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn suggests_missing_grants() {
    let (server, members) = server(23).await;
    by_hand(
        &server,
        "CREATE USER small IDENTIFIED BY 'x'; GRANT SELECT, CREATE USER, RELOAD ON *.* TO small; \
         GRANT SYSTEM_VARIABLES_ADMIN, SESSION_VARIABLES_ADMIN, CONNECTION_ADMIN ON *.* TO small; \
         CREATE USER repl IDENTIFIED BY 'simple'; GRANT REPLICATION SLAVE ON *.* TO repl",
    )
    .await;
    let options = MysqlClientOptions {
        user: "small".to_owned(),
        password: "x".into(),
        ..mysql_client_options(&server.host, server.port)
    };
    let mysql_client = MysqlClient::new(options);
    let mut control = mysql_client.control(LONG).await.unwrap();
    let ensured = ensure(&mut control, "simple", &members).await;
    // Disabling password expiry needs no GRANT OPTION.
    assert_eq!(ensured.repaired, [Repair::Unlock { host: "%".to_owned() }]);
    let [warning] = &ensured.warnings[..] else { panic!("{ensured:?}") };
    assert!(
        warning.contains("replicas follow, but")
            && warning.ends_with(
                "GRANT REPLICATION CLIENT, BACKUP_ADMIN ON *.* TO 'repl'@'%'; GRANT SELECT ON performance_schema.* TO 'repl'@'%'"
            ),
        "{warning}"
    );
    // Run the suggested statements.
    let (_, statements) = warning.rsplit_once("GRANT OPTION: ").unwrap();
    by_hand(&server, statements).await;
    assert_eq!(ensure(&mut control, "simple", &members).await, AccountCheck::default());
    let mut client = server.client().await;
    let logged: Option<(u64,)> = client.query_first("SELECT @@global.super_read_only").await.unwrap();
    assert_eq!(logged, Some((1,)));
}
