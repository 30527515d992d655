//! The account, tables, trigger and procedures of the workload.

use super::{Deployment, STATEMENT_TIMEOUT};
use crate::HEALS;
use anyhow::Result;
use xenon_testkit::Account;

pub(super) const ACCOUNTS: u32 = 200;
pub(super) const OPENING_BALANCE: i64 = 10_000;
/// Each document has 4 KB, so updating all of them writes 16 MB of row events.
pub(super) const DOCUMENTS: u32 = 2_000;

/// `ledger.transfer` is not unique, so that a transfer that is applied twice shows up twice.
const TABLES: [&str; 5] = [
    "accounts (id INT PRIMARY KEY, balance BIGINT NOT NULL)",
    "ledger (id BIGINT AUTO_INCREMENT PRIMARY KEY, transfer BIGINT NOT NULL, account INT NOT NULL, \
     amount BIGINT NOT NULL, booked TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6), KEY (transfer))",
    "audit (id BIGINT AUTO_INCREMENT PRIMARY KEY, transfer BIGINT NOT NULL, account INT NOT NULL, \
     amount BIGINT NOT NULL, token CHAR(36) NOT NULL)",
    "documents (id INT PRIMARY KEY, revision INT NOT NULL, body BLOB NOT NULL)",
    "barriers (id BIGINT UNSIGNED PRIMARY KEY)",
];

const PROCEDURE: &str = "(transfer_id BIGINT, payer INT, payee INT, cents BIGINT) BEGIN \
     START TRANSACTION; \
     UPDATE accounts SET balance = balance - cents WHERE id = payer; \
     UPDATE accounts SET balance = balance + cents WHERE id = payee; \
     INSERT INTO ledger (transfer, account, amount) VALUES (transfer_id, payer, -cents), (transfer_id, payee, cents); \
     COMMIT; END";

pub(super) async fn create(cluster: &impl Deployment, account: &Account) -> Result<()> {
    let Account { user, password } = account;
    let rows =
        |count: u32, rest: &str| (0..count).map(|id| format!("({id}, {rest})")).collect::<Vec<_>>().join(",");
    let mut statements = vec![
        "CREATE DATABASE bank".to_owned(),
        format!("CREATE USER {user} IDENTIFIED BY '{password}'"),
        format!("GRANT ALL ON bank.* TO {user}"),
        // MariaDB and MySQL 5.7 lack this privilege, and skip the versioned comment.
        format!("/*!80000 GRANT XA_RECOVER_ADMIN ON *.* TO {user} */"),
    ];
    statements.extend(TABLES.map(|table| format!("CREATE TABLE bank.{table}")));
    statements.extend([
        format!(
            "CREATE DEFINER = {user} TRIGGER bank.audit_entry AFTER INSERT ON bank.ledger FOR EACH ROW \
             INSERT INTO audit (transfer, account, amount, token) VALUES (NEW.transfer, NEW.account, NEW.amount, UUID())"
        ),
        format!("CREATE DEFINER = {user} PROCEDURE bank.transfer {PROCEDURE}"),
        format!("CREATE DEFINER = CURRENT_USER PROCEDURE bank.privileged_transfer {PROCEDURE}"),
        format!("INSERT INTO bank.accounts VALUES {}", rows(ACCOUNTS, &OPENING_BALANCE.to_string())),
        format!("INSERT INTO bank.documents VALUES {}", rows(DOCUMENTS, "0, ''")),
    ]);
    let primary =
        cluster.eventually(HEALS, "a node accepts writes", async || cluster.primary().await).await?;
    let mut admin = cluster.admin(primary).await?;
    for statement in statements {
        // Unlike `run`, `ask` does not quote the statement, and with it the password, in its error.
        admin.ask::<mysql_async::Row>(&statement, STATEMENT_TIMEOUT).await?;
    }
    Ok(())
}
