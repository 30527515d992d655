//! Writes with `sql_log_bin=0` through the client port block a switchover until the replicas are proved complete.

use super::switch_over;
use anyhow::{Result, ensure};
use xenon_api::Code;
use xenon_tests::client_port::{connect, run};
use xenon_tests::{COMES_UP, HEALS, Story, options_of_any_family, xenoncli};

#[tokio::test(flavor = "multi_thread")]
async fn finding_blocks_a_switchover_until_a_comparison_passes() -> Result<()> {
    let mut options = options_of_any_family(3)?;
    options.has_client_ports = true;
    let (story, primary) = Story::begin_with(options, COMES_UP).await?;
    let (cluster, target) = (&story.cluster, (primary + 1) % 3);
    let mut admin = cluster.admin(primary).await?;
    let app = cluster.accounts().app.user;
    let host: String = admin.row(&format!("SELECT host FROM mysql.user WHERE user = '{app}'"), HEALS).await?;
    // The workload uses this account too. On MariaDB, `GRANT ALL` would let it write on replicas.
    let grant = format!("GRANT SUPER /*M! , BINLOG ADMIN */ ON *.* TO '{app}'@'{host}'");
    admin.run(&grant, HEALS).await?;
    admin.run("CREATE TABLE app.loaded (id INT PRIMARY KEY)", HEALS).await?;

    let mut loader = connect(cluster, &cluster.node(target)?.clients(), false).await?;
    run(&mut loader, "SET sql_log_bin = 0").await?;
    run(&mut loader, "INSERT INTO loaded VALUES (1), (2), (3)").await?;
    let finding = cluster.status(primary).await?.warning(Code::UnloggedWrites);
    ensure!(finding.is_some_and(|it| it.message.contains(&app) && it.message.contains("--enable-binlog")));
    let refusal = switch_over(cluster, target).err().map(|error| format!("{error:#}")).unwrap_or_default();
    ensure!(refusal.contains("sql_log_bin=0"), "the switchover was not refused: {refusal}");
    ensure!(xenoncli(cluster, primary, &["cluster", "compare"]).is_err(), "the replicas lack three rows");

    run(&mut loader, "DELETE FROM loaded").await?;
    run(&mut loader, "SET sql_log_bin = 1").await?;
    run(&mut loader, "INSERT INTO loaded VALUES (1), (2), (3)").await?;
    cluster.kill_agent(primary)?;
    cluster.start_agent(primary)?;
    story
        .wait_for_status(primary, "the saved finding", |status| status.warns_of(&[Code::UnloggedWrites]))
        .await?;
    let leader = cluster.wait_all_following(2, HEALS).await?.value;
    xenoncli(cluster, primary, &["cluster", "compare"])?;
    ensure!(!cluster.status(primary).await?.warns_of(&[Code::UnloggedWrites]));
    let next = (leader + 1) % 3;
    switch_over(cluster, next)?;
    story.wait_for_count(next, "app.loaded", 3).await?;
    story.end(2, Vec::new()).await.map(drop)
}
