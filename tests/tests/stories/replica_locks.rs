//! A lock on a MariaDB replica that was not elected must not keep the new primary from opening.

use anyhow::{Result, ensure};
use xenon_api::Request;
use xenon_testkit::{Fault, FaultTarget, Flavor};
use xenon_tests::{COMES_UP, HEALS, OUTAGE_TIMEOUT, STATEMENT_TIMEOUT, Story, options_of};

#[tokio::test(flavor = "multi_thread")]
async fn a_read_lock_on_the_only_acknowledging_replica_is_ended_in_a_failover() -> Result<()> {
    let (story, primary) = Story::begin_with(options_of(Flavor::MariaDb, 3)?, COMES_UP).await?;
    let cluster = &story.cluster;
    let (locked, endpoint) = ((primary + 1) % 3, cluster.node(primary)?.endpoint);
    // An elected replica ends its own locks, which would hide the fault.
    let request = Request::SetPriority { node: cluster.node(locked)?.id(), priority: Some(0) };
    let is_set = async || cluster.caller().demand(&endpoint, request.clone(), STATEMENT_TIMEOUT).await.ok();
    cluster.wait_until(HEALS, "the priority is set", is_set).await?;
    let mut dump = cluster.admin(locked).await?;
    let mut writer = cluster.admin(primary).await?;
    writer.run("CREATE TABLE app.dumped (id INT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
    let lock = async || dump.run("LOCK TABLES app.dumped READ", STATEMENT_TIMEOUT).await.ok();
    cluster.wait_until(HEALS, "the table is locked", lock).await?;
    writer.run("INSERT INTO app.dumped VALUES (1)", STATEMENT_TIMEOUT).await?;
    story.wait_for_writes().await?;
    dump.run("DO 1", STATEMENT_TIMEOUT).await?;

    // The old primary stays down, so it cannot acknowledge the marker.
    let request = Request::Monitor { on: false };
    cluster.caller().demand(&endpoint, request, STATEMENT_TIMEOUT).await?;
    let killed = story.strike(Fault::Kill(primary, FaultTarget::Mysqld)).await?;
    story.taken_over(killed.at, OUTAGE_TIMEOUT).await?;
    ensure!(dump.run("DO 1", STATEMENT_TIMEOUT).await.is_err(), "the session kept its lock");
    story.end(1, vec![primary]).await.map(drop)
}
