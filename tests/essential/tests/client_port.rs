//! Sessions on the client port survive a crash of the primary, and so does a transaction whose replay gives the same replies.

use anyhow::{Result, ensure};
use xenon_testkit::{Fault, FaultTarget};
use xenon_tests::client_port::{begin, code, connect, run, value};

#[tokio::test(flavor = "multi_thread")]
async fn sessions_survive_primary_crash() -> Result<()> {
    let (story, leader) = begin().await?;
    let cluster = &story.cluster;
    let port = cluster.node((leader + 1) % 3)?.clients();
    let mut quiet = connect(cluster, &port, true).await?;
    run(&mut quiet, "CREATE TABLE kept (id INT AUTO_INCREMENT PRIMARY KEY, n INT)").await?;
    run(&mut quiet, "SET SESSION sql_mode = 'ANSI_QUOTES', time_zone = '+03:00'").await?;
    run(&mut quiet, "INSERT INTO kept (n) VALUES (7)").await?;
    let mut replayed = connect(cluster, &port, true).await?;
    run(&mut replayed, "BEGIN").await?;
    run(&mut replayed, "UPDATE kept SET n = n + 10 WHERE id = 1").await?;
    // The next insert takes the id that this one has generated.
    let mut busy = connect(cluster, &port, true).await?;
    run(&mut busy, "BEGIN").await?;
    run(&mut busy, "INSERT INTO kept (n) VALUES (8)").await?;
    let mut tied = connect(cluster, &port, true).await?;
    run(&mut tied, "CREATE TEMPORARY TABLE mine (id INT)").await?;

    let struck = story.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;
    // One that comes now waits for the new primary.
    let mut new = connect(cluster, &port, false).await?;
    run(&mut new, "INSERT INTO kept (n) VALUES (9)").await?;
    let kept: String =
        value(&mut quiet, "SELECT CONCAT(@@sql_mode, ' ', @@time_zone, ' ', DATABASE())").await?;
    ensure!(kept == "ANSI_QUOTES +03:00 app", "{kept}");
    ensure!(
        code(run(&mut busy, "INSERT INTO kept (n) VALUES (10)").await)? == 1213,
        "its transaction is gone"
    );
    run(&mut replayed, "COMMIT").await?;
    run(&mut busy, "ROLLBACK").await?;
    run(&mut busy, "INSERT INTO kept (n) VALUES (11)").await?;
    ensure!(run(&mut tied, "SELECT * FROM mine").await.is_err(), "its table is gone, and so is the session");
    let rows: String = value(&mut new, "SELECT GROUP_CONCAT(n ORDER BY id) FROM kept").await?;
    ensure!(rows == "17,9,11", "{rows}");
    drop((quiet, replayed, busy, tied, new));
    let mut story = story;
    story.heal(struck).await?;
    story.end_with_returned(leader).await?;
    Ok(())
}
