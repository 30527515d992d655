//! The banking workload loses nothing in switchovers and a crash, and its checker detects damaged data.

use anyhow::{Result, ensure};
use xenon_api::Request;
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster};
use xenon_tests::workload::{Defect, Job, Workload};
use xenon_tests::{COMES_UP, HEALS, REBUILT, options_of};

async fn begin(flavor: Flavor, nodes: usize) -> Result<(LocalCluster, Workload)> {
    let cluster = LocalCluster::create(options_of(flavor, nodes)?)?;
    cluster.serve(COMES_UP).await?;
    let mut workload = Workload::start(&cluster, 1).await?;
    workload.begin(Job::LargeTransaction);
    workload.wait_for_coverage(&cluster).await?;
    workload.wait_for_progress(&cluster, HEALS).await?;
    Ok((cluster, workload))
}

async fn survives_switchovers_and_a_crash(flavor: Flavor) -> Result<()> {
    let (cluster, mut workload) = begin(flavor, 3).await?;
    let mut primary = cluster.wait_all_following(2, HEALS).await?.value;
    for _ in 0..2 {
        let target = (primary + 1) % 3;
        let request =
            Request::Switchover { target: Some(cluster.node(target)?.id()), dry_run: false, wait_ms: 30_000 };
        cluster.caller().demand(&cluster.node(primary)?.endpoint, request, HEALS).await?;
        let is_followed = async || cluster.followed_by(2).await.filter(|leader| *leader == target);
        primary = cluster.wait_until(HEALS, "the other nodes follow the target", is_followed).await?.value;
        workload.wait_for_progress(&cluster, HEALS).await?;
    }
    workload.begin(Job::LargeTransaction);
    workload.wait_for_progress(&cluster, HEALS).await?;
    cluster.strike(Fault::Kill(primary, FaultTarget::Mysqld)).await?;
    workload.wait_for_progress(&cluster, HEALS).await?;
    cluster.wait_all_following(2, REBUILT).await?;
    println!("{}", workload.check(&cluster, REBUILT).await?);
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn survives_switchovers_and_a_crash_on_mysql() -> Result<()> {
    survives_switchovers_and_a_crash(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn survives_switchovers_and_a_crash_on_mariadb() -> Result<()> {
    survives_switchovers_and_a_crash(Flavor::MariaDb).await
}

/// Each statement adds exactly one defect to those of the statements before it.
const DAMAGE: [(Defect, &str); 11] = [
    (Defect::Contents, "UPDATE documents SET body = 'other' WHERE id = 7"),
    (Defect::Definition, "DROP TRIGGER audit_entry"),
    (Defect::Documents, "UPDATE documents SET revision = revision - 1 WHERE id >= 1000"),
    (Defect::Balance, "UPDATE accounts SET balance = balance + IF(id = 0, 1, -1) WHERE id < 2"),
    (Defect::Audit, "DELETE FROM audit LIMIT 1"),
    (Defect::Lost, "DELETE FROM ledger ORDER BY transfer LIMIT 2"),
    (Defect::HalfApplied, "DELETE FROM ledger ORDER BY transfer LIMIT 1"),
    (
        Defect::Doubled,
        "INSERT INTO ledger (transfer, account, amount) SELECT transfer, account, amount FROM ledger ORDER BY 1 DESC LIMIT 2",
    ),
    (Defect::Unexpected, "INSERT INTO ledger (transfer, account, amount) VALUES (1000000, 0, 1)"),
    (
        Defect::Migration,
        "SELECT IF(column_name = 'id', CONCAT('DROP TABLE ', table_name), CONCAT('ALTER TABLE ', table_name, ' DROP ', column_name)) \
         INTO @undo FROM information_schema.columns \
         WHERE table_schema = 'bank' AND CONCAT(table_name, column_name) LIKE '%migration%' LIMIT 1; EXECUTE IMMEDIATE @undo",
    ),
    (Defect::PreparedBranch, "XA START 'x'; DELETE FROM audit LIMIT 1; XA END 'x'; XA PREPARE 'x'"),
];

/// Runs on MariaDB, where an administrator can write on a replica without changing `read_only`.
#[tokio::test(flavor = "multi_thread")]
async fn the_checker_detects_planted_damage() -> Result<()> {
    let (cluster, mut workload) = begin(Flavor::MariaDb, 2).await?;
    workload.check(&cluster, HEALS).await?;
    let replica = 1 - cluster.wait_for_leader(HEALS).await?.value;
    let mut admin = cluster.admin(replica).await?;
    admin.run("USE bank", HEALS).await?;
    admin.run("SET sql_log_bin = 0", HEALS).await?;
    let mut expected = Vec::new();
    for (defect, statements) in DAMAGE {
        for statement in statements.split("; ") {
            admin.run(statement, HEALS).await?;
        }
        expected.push((replica, defect));
        expected.sort_unstable();
        let violations = workload.violations(&cluster, HEALS).await?;
        let found: Vec<_> = violations.iter().map(|violation| (violation.node, violation.defect)).collect();
        ensure!(found == expected, "after `{statements}`: expected {expected:?}, found {violations:#?}");
    }
    ensure!(workload.check(&cluster, HEALS).await.is_err(), "the check passed despite the damage");
    cluster.end()
}
