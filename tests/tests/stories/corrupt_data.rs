//! Rebuilds replace damaged data, and neither spread it nor delete the only copy of a table.

use anyhow::{Context, Result, ensure};
use std::os::unix::fs::FileExt;
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster, Signal};
use xenon_tests::{COMES_UP, HEALS, REBUILT, Story, options_of};

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_innodb_cannot_recover_is_rebuilt() -> Result<()> {
    let (story, primary) = Story::begin_with(options_of(Flavor::MariaDb, 3)?, COMES_UP).await?;
    let replica = (primary + 1) % 3;
    let mysqld = story.cluster.mysqld(replica)?;
    story.strike(Fault::Stop(replica, FaultTarget::Mysqld)).await?;
    // The first megabytes include the doublewrite buffer, from which InnoDB would restore pages.
    let tablespace = story.cluster.node(replica)?.data().join("ibdata1");
    std::fs::OpenOptions::new().write(true).open(tablespace)?.write_all_at(&vec![0x55; 4 << 20], 100)?;
    mysqld.signal(Signal::KILL)?;
    let job = story.rebuilt(replica, REBUILT).await?;
    ensure!(job.by == "policy", "{job:?}");
    story.end(2, Vec::new()).await.map(drop)
}

/// MariaDB starts and answers without this table. A crash after a full disk has left its file with zeros.
#[tokio::test(flavor = "multi_thread")]
async fn a_mariadb_replica_that_lost_its_position_table_is_rebuilt() -> Result<()> {
    let (story, primary) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let replica = (primary + 1) % 3;
    story.insert_ids(primary, 0..5).await?;
    story.wait_for_count(replica, "app.t", 5).await?;
    // Without changes in the redo log, recovery does not miss the file.
    story.run_on(replica, "SET GLOBAL innodb_log_checkpoint_now = ON").await?;
    let mysqld = story.cluster.mysqld(replica)?;
    story.strike(Fault::Stop(replica, FaultTarget::Mysqld)).await?;
    let data = story.cluster.node(replica)?.data();
    std::fs::write(data.join("mysql/gtid_slave_pos.ibd"), vec![0; 64 << 10])?;
    mysqld.signal(Signal::KILL)?;

    let job = story.rebuilt(replica, REBUILT).await?;
    let log = std::fs::read_to_string(story.cluster.node(replica)?.agent_log())?;
    ensure!(log.contains("InnoDB cannot read mysql.gtid_slave_pos"), "{job:#?}");
    story.insert_ids(primary, 5..6).await?;
    story.wait_for_count(replica, "app.t", 6).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_rebuild_rejects_a_damaged_page_and_keeps_an_unlogged_table() -> Result<()> {
    let (story, primary) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MySql, 3)?)?).await?;
    let damaged = (primary + 1) % 3;
    let recipient = (primary + 2) % 3;
    story.insert_ids(primary, 0..5).await?;
    story.wait_for_count(damaged, "app.t", 5).await?;
    story.run_on(damaged, "FLUSH LOCAL TABLES app.t FOR EXPORT; UNLOCK TABLES").await?;
    let tablespace = story.cluster.node(damaged)?.data().join("app/t.ibd");
    // The server does not write the insert buffer bitmap again, which is the second page.
    std::fs::OpenOptions::new().write(true).open(tablespace)?.write_all_at(&[0x55; 64], 16_384 + 9_000)?;
    let unlogged = "SET GLOBAL super_read_only = 0; SET sql_log_bin = 0; CREATE TABLE app.imported (id INT)";
    story.write_on_replica(recipient, unlogged).await?;
    story.cluster.wait_all_following(2, HEALS).await?;

    story.begin_rebuild(recipient, None).await?;
    let job = story.rebuilt(recipient, REBUILT).await?;
    let log = job.lines.concat();
    ensure!(
        log.contains("page 1 is damaged") && job.donor == Some(story.cluster.node(primary)?.id()),
        "{job:#?}"
    );
    let (_, rest) = log.split_once("(app.imported), and is kept in ").context(log.clone())?;
    let (kept, _) = rest.split_once(':').context(log.clone())?;
    ensure!(std::path::Path::new(kept).join("app/imported.ibd").exists(), "{job:#?}");
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_lacks_a_table_is_not_a_donor() -> Result<()> {
    let (story, primary) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let recipient = (primary + 1) % 3;
    let other = story.cluster.node((primary + 2) % 3)?.id().to_string();
    let load = "SET sql_log_bin = 0; CREATE TABLE app.imported (id INT); INSERT INTO app.imported VALUES (1)";
    story.run_on(primary, load).await?;
    story.cluster.wait_all_following(2, HEALS).await?;

    let from_other = ["rebuild", "--dry-run", "--from", &other];
    story.wait_for_output(recipient, &from_other, "lacks what the primary has in app").await?;
    story.wait_for_output(recipient, &[&from_other[..], &["--force"]].concat(), "would be rebuilt").await?;

    story.begin_rebuild(recipient, None).await?;
    let job = story.rebuilt(recipient, REBUILT).await?;
    ensure!(job.donor == Some(story.cluster.node(primary)?.id()), "{job:#?}");
    story.wait_for_count(recipient, "app.imported", 1).await?;
    story.cluster.end()
}

/// A copy by mariadb-backup has such a branch if it ends between an `XA PREPARE` and the record of its GTID.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_mariadb_replica_with_a_surplus_xa_branch_is_rebuilt() -> Result<()> {
    let (story, primary) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let replica = (primary + 1) % 3;
    story.insert_ids(primary, 0..1).await?;
    story.wait_for_count(replica, "app.t", 1).await?;
    let prepare = "XA START 'x'; INSERT INTO app.t VALUES (1); XA END 'x'; XA PREPARE 'x'";
    story.run_on(replica, &format!("SET sql_log_bin = 0; {prepare}")).await?;
    story.run_on(primary, &format!("{prepare}; XA COMMIT 'x'")).await?;
    story.rebuilt(replica, REBUILT).await?;
    story.wait_for_count(replica, "app.t", 2).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_with_the_checksum_of_mysql_56_are_valid() -> Result<()> {
    let mut options = options_of(Flavor::MySql, 1)?;
    options.server_lines.push("innodb-checksum-algorithm=innodb".to_owned());
    let (story, primary) = Story::quiet_on(LocalCluster::create(options)?).await?;
    story.insert_ids(primary, 0..5).await?;
    story.run_on(primary, "FLUSH LOCAL TABLES app.t FOR EXPORT; UNLOCK TABLES").await?;
    story.cluster.kill_node(primary)?;
    xenon_backup::check_table_pages(&story.cluster.node(primary)?.data())?;
    story.cluster.end()
}
