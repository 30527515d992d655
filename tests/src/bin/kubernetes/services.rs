//! Checks the application's first data, the server's log, and reads during an outage.

use crate::command::run;
use crate::release::{Release, SETTLES, secret_value};
use anyhow::{Result, ensure};
use xenon_testkit::{Account, Signal, Sql};
use xenon_tests::STATEMENT_TIMEOUT;
use xenon_tests::workload::Deployment;

/// The row is random, so it differs between the pods unless the script has run only once.
pub(crate) const INIT_SQL: &str =
    "CREATE TABLE seeds (id CHAR(36) PRIMARY KEY);\nINSERT INTO seeds VALUES (UUID());";
/// A pod without a primary would have left its Services by then.
const OUTAGE_S: u32 = 30;

pub(crate) async fn has_application_and_log(release: &Release) -> Result<()> {
    let password = secret_value(&format!("{}-xenon-application", release.name), "password").await?;
    let mut sql =
        Sql::connect_to(release.write_service, &Account { user: "app".to_owned(), password }).await?;
    let seeds: Vec<String> = sql.rows("SELECT id FROM shop.seeds", STATEMENT_TIMEOUT).await?;
    ensure!(seeds.len() == 1, "{seeds:?}");
    sql.run("SET time_zone = 'Europe/Berlin'; DROP TABLE IF EXISTS shop.own; CREATE TABLE shop.own (id INT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
    for node in 0..release.size() {
        let own: Vec<String> =
            release.admin(node).await?.rows("SELECT id FROM shop.seeds", STATEMENT_TIMEOUT).await?;
        ensure!(own == seeds, "{} has {own:?}", release.pod(node));
        let log = run(&format!("kubectl logs {}", release.pod(node))).await?;
        ensure!(log.contains("ready for connections"), "{log}");
    }
    Ok(())
}

/// Suspends two containers, so that the kubelet does not restart them at once.
pub(crate) async fn reads_without_primary(release: &Release, survivor: usize) -> Result<()> {
    let mut stopped = Vec::new();
    for node in (0..release.size()).filter(|node| *node != survivor) {
        stopped.extend(release.processes(node)?);
    }
    stopped.iter().try_for_each(|process| process.signal(Signal::STOP))?;
    let read = async || {
        // A primary ends all sessions when it closes.
        let is_closed: bool =
            release.admin(survivor).await?.row("SELECT @@read_only", STATEMENT_TIMEOUT).await?;
        ensure!(is_closed, "the survivor is still writable");
        let mut sql = Sql::connect_to(release.read_service, &release.administrator).await?;
        let host: String = sql.row("SELECT @@hostname FROM bank.accounts LIMIT 1", STATEMENT_TIMEOUT).await?;
        ensure!(host == release.pod(survivor), "{host} has answered");
        Ok(sql)
    };
    let outcome = async {
        let mut session = release.eventually(SETTLES, "the survivor serves reads", read).await?;
        session.run(&format!("DO SLEEP({OUTAGE_S})"), SETTLES).await?;
        read().await?;
        ensure!(release.primary().await.is_err(), "the cluster still has a primary");
        Ok(())
    }
    .await;
    stopped.iter().for_each(|process| drop(process.signal(Signal::CONT)));
    outcome
}
