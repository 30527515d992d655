//! G1 to G7: two sites with 60 ms between them, under the transfer workload.

use anyhow::{Context, Result, ensure};
use std::process::Command;
use std::time::{Duration, SystemTime};
use xenon_api::{Code, NodeStatus};
use xenon_election::Standing;
use xenon_testkit::{Executables, Flavor, LocalCluster, Options, SITES, Sql};
use xenon_tests::sites::{RECOVERS, TwoSites, nodes_of, with_sites};
use xenon_tests::{
    HEALS, STATEMENT_TIMEOUT, configure, create_on_hosts, options_of, options_of_release, previous_release,
    spawn_xenoncli, wait_for_success, xenoncli,
};

const EAST: usize = 0;
const WEST: usize = 1;

fn on_two_sites(options: Options, story: impl AsyncFnOnce(TwoSites) -> Result<()> + Send) -> Result<()> {
    create_on_hosts(with_sites(options), async |cluster| story(TwoSites::begin(cluster).await?).await)
}

#[test]
fn mariadb_switches_there_and_back() -> Result<()> {
    on_two_sites(options_of(Flavor::MariaDb, 0)?, async |sites| round_trips(sites, 1).await)
}

#[test]
fn nightly_mysql_switches_ten_times() -> Result<()> {
    on_two_sites(options_of(Flavor::MySql, 0)?, async |sites| round_trips(sites, 5).await)
}

#[test]
fn nightly_mariadb_switches_ten_times() -> Result<()> {
    on_two_sites(options_of(Flavor::MariaDb, 0)?, async |sites| round_trips(sites, 5).await)
}

/// The upgrade has yet to reach two agents of the west.
#[test]
fn nightly_moves_with_agents_of_the_previous_release() -> Result<()> {
    let new = Executables::find()?;
    let options = Options { bins: previous_release()?, ..options_of(Flavor::MariaDb, 0)? };
    on_two_sites(options, async |sites| {
        for node in 0..=nodes_of(WEST).start {
            sites.cluster.stop_agent(node, HEALS)?;
            sites.cluster.start_agent_of(&new.xenon, node)?;
            sites.wait_for_active(EAST).await?;
        }
        round_trips(sites, 1).await
    })
}

#[test]
fn nightly_mysql_is_blocked_only_by_xa_that_stays_prepared() -> Result<()> {
    on_two_sites(options_of(Flavor::MySql, 0)?, switchover_with_xa)
}

#[test]
fn nightly_mysql_is_interrupted_at_each_step() -> Result<()> {
    on_two_sites(options_of(Flavor::MySql, 0)?, interrupted_switchovers)
}

#[test]
fn nightly_mariadb_is_interrupted_at_each_step() -> Result<()> {
    on_two_sites(options_of(Flavor::MariaDb, 0)?, interrupted_switchovers)
}

#[test]
fn nightly_mysql_loses_a_site() -> Result<()> {
    on_two_sites(options_of(Flavor::MySql, 0)?, disaster)
}

#[test]
fn mariadb_loses_a_site() -> Result<()> {
    on_two_sites(options_of(Flavor::MariaDb, 0)?, disaster)
}

#[test]
fn nightly_mysql_crashes_fifty_times() -> Result<()> {
    on_two_sites(options_of(Flavor::MySql, 0)?, fifty_crashes)
}

#[test]
fn nightly_mariadb_crashes_fifty_times() -> Result<()> {
    on_two_sites(options_of(Flavor::MariaDb, 0)?, fifty_crashes)
}

#[test]
fn nightly_restarts_of_other_agents_do_not_depose_the_primary() -> Result<()> {
    on_two_sites(options_of(Flavor::MariaDb, 0)?, async |sites| {
        let cluster = &sites.cluster;
        let leader = sites.wait_for_active(EAST).await?;
        let term = cluster.status(leader).await?.view_id;
        for node in (0..6).filter(|node| *node != leader) {
            cluster.kill_agent(node)?;
            cluster.start_agent(node)?;
            sites.wait_for_active(EAST).await?;
            let found = cluster.status(node).await?.view_id;
            ensure!(found == term, "the restart of node{} has changed term {term} to {found}", node + 1);
        }
        sites.end().await
    })
}

/// The restart of a voter makes the standby members change their source.
#[test]
fn nightly_rolling_restart_passes_through_both_sites() -> Result<()> {
    on_two_sites(options_of(Flavor::MariaDb, 0)?, async |sites| {
        let cluster = &sites.cluster;
        let old_leader = sites.wait_for_active(EAST).await?;
        xenoncli(cluster, old_leader, &["rolling", "restart", "--yes"])?;
        sites.wait_for_active(EAST).await?;
        for node in 0..6 {
            let starts = cluster.status(node).await?.mysqld.starts;
            ensure!(starts == 2, "node{} has started its server {starts} times", node + 1);
        }
        sites.end().await
    })
}

async fn expect_no_copy(cluster: &LocalCluster, nodes: impl Iterator<Item = usize>) -> Result<()> {
    for node in nodes {
        let job = cluster.status(node).await?.job;
        ensure!(job.is_none(), "node{} has had a job: {job:?}\n{}", node + 1, cluster.diagnostics().await);
    }
    Ok(())
}

async fn wait_for_finding(cluster: &LocalCluster, node: usize, code: Code) -> Result<NodeStatus> {
    let warns = async || cluster.status(node).await.ok().filter(|status| status.warns_of(&[code]));
    Ok(cluster.wait_until(RECOVERS, &format!("node{} reports {code:?}", node + 1), warns).await?.value)
}

async fn round_trips(sites: TwoSites, count: usize) -> Result<()> {
    for site in [WEST, EAST].repeat(count) {
        println!("to {}: longest write pause {:.2?}", SITES[site], sites.switch_to(site).await?);
    }
    expect_no_copy(&sites.cluster, 0..6).await?;
    sites.end().await
}

async fn prepare_branch(sql: &mut Sql, id: u64) -> Result<()> {
    sql.run(&format!("XA START 'branch{id}'"), STATEMENT_TIMEOUT).await?;
    sql.run(&format!("INSERT INTO app.branches VALUES ({id})"), STATEMENT_TIMEOUT).await?;
    sql.run(&format!("XA END 'branch{id}'"), STATEMENT_TIMEOUT).await?;
    sql.run(&format!("XA PREPARE 'branch{id}'"), STATEMENT_TIMEOUT).await?;
    Ok(())
}

/// Prepares each branch before it commits the previous one, until writes are closed. Returns the number of commits.
///
/// The session `older` has prepared branch 1.
async fn overlap_branches(mut older: Sql, mut newer: Sql) -> Result<u64> {
    let mut id = 1;
    loop {
        let next = prepare_branch(&mut newer, id + 1).await;
        older.run(&format!("XA COMMIT 'branch{id}'"), STATEMENT_TIMEOUT).await?;
        if next.is_err() {
            return Ok(id);
        }
        std::mem::swap(&mut older, &mut newer);
        id += 1;
    }
}

async fn switchover_with_xa(sites: TwoSites) -> Result<()> {
    let cluster = &sites.cluster;
    let old = sites.wait_for_active(EAST).await?;
    let mut admin = cluster.admin(old).await?;
    admin.run("CREATE TABLE app.branches (id BIGINT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
    let mut first = Sql::connect(&cluster.node(old)?, &cluster.accounts().app).await?;
    let second = Sql::connect(&cluster.node(old)?, &cluster.accounts().app).await?;

    prepare_branch(&mut first, 1).await?;
    let plan = xenoncli(cluster, old, &["switchover", "--site", SITES[WEST], "--dry-run"]);
    let plan = plan.unwrap_or_else(|blocked| blocked.to_string());
    ensure!(plan.contains("'branch1'"), "the dry run does not name the branch: {plan}");
    let refusal = sites.switch_to(WEST).await.err().context("the branch did not block the switchover")?;
    ensure!(refusal.to_string().contains("refused by"), "{refusal}");

    let client = tokio::spawn(overlap_branches(first, second));
    sites.switch_to(WEST).await?;
    let commits = tokio::time::timeout(HEALS, client).await???;
    ensure!(commits > 1, "no branches overlapped");
    let new = sites.wait_for_active(WEST).await?;
    let mut admin = cluster.admin(new).await?;
    let rows: u64 = admin.row("SELECT COUNT(*) FROM app.branches", STATEMENT_TIMEOUT).await?;
    ensure!(rows == commits, "the new primary has {rows} rows after {commits} commits");
    sites.end().await
}

#[derive(Debug, Clone, Copy)]
enum Interruption {
    LeaderCrash,
    LinkCut,
}

/// Begins a switchover, and interrupts it when the target site has this many votes. Then finishes it.
async fn interrupt(sites: &TwoSites, target: usize, votes: usize, how: Interruption) -> Result<()> {
    let TwoSites { cluster, link, .. } = sites;
    // On a busy machine, a client's XA transaction can stay prepared long enough to block the switchover.
    let words = ["switchover", "--site", SITES[target], "--yes", "--wait", "45"];
    let command = spawn_xenoncli(cluster, nodes_of(target).start, &words)?;
    let has_votes = |status: &NodeStatus| {
        let voters = status.members.iter().filter(|member| member.standing == Standing::Voter);
        let is_begun = status.sites.as_ref().is_some_and(|sites| sites.active == SITES[target]);
        is_begun && voters.filter(|member| member.site.as_deref() == Some(SITES[target])).count() >= votes
    };
    let leader = async || {
        let statuses = cluster.statuses().await;
        statuses.iter().position(|status| status.as_ref().is_some_and(|it| it.leads() && has_votes(it)))
    };
    let leader = cluster.wait_until(HEALS, "the votes move", leader).await?.value;
    println!("{how:?} with {votes} vote(s) in {}; node{} leads", SITES[target], leader + 1);
    match how {
        Interruption::LeaderCrash => cluster.kill_node(leader)?,
        Interruption::LinkCut => link.cut(),
    }
    drop(command);
    // The fault lasts for several election timeouts.
    tokio::time::sleep(Duration::from_secs(4)).await;
    match how {
        Interruption::LeaderCrash => cluster.start_agent(leader)?,
        Interruption::LinkCut => link.mend()?,
    }
    // G2: the next leader continues without another command.
    sites.wait_for_active(target).await.map(drop)
}

async fn interrupted_switchovers(sites: TwoSites) -> Result<()> {
    for votes in 0..=3 {
        interrupt(&sites, WEST, votes, Interruption::LeaderCrash).await?;
        interrupt(&sites, EAST, votes, Interruption::LinkCut).await?;
    }
    sites.end().await
}

async fn disaster(mut sites: TwoSites) -> Result<()> {
    // G7: commits go on behind a cut link, and the leader reports it.
    let leader = sites.wait_for_active(EAST).await?;
    println!("{}", sites.workload.check(&sites.cluster, HEALS).await?);
    let cut = SystemTime::now();
    sites.link.cut();
    sites.workload.resume();
    wait_for_finding(&sites.cluster, leader, Code::SiteBehind).await?;
    sites.workload.wait_for_progress(&sites.cluster, HEALS).await?;
    println!("behind the cut: {}", sites.workload.disruption());

    // G4: one command promotes the standby, which then survives the loss of its primary.
    nodes_of(EAST).try_for_each(|node| sites.cluster.kill_node(node))?;
    let operator = nodes_of(WEST).start;
    println!("{}", xenoncli(&sites.cluster, operator, &["site", "promote", "west", "--dry-run"])?);
    let endangered = sites.workload.write_off(cut);
    println!("{}", xenoncli(&sites.cluster, operator, &["site", "promote", "west", "--confirm", "west"])?);
    sites.workload.wait_for_progress(&sites.cluster, HEALS).await?;
    // C6.5: an election needs every vote until the replicas have caught up.
    for node in nodes_of(WEST) {
        let has_caught_up = async || {
            sites.cluster.status(node).await.ok().filter(|status| !status.warns_of(&[Code::PossibleLoss]))
        };
        sites.cluster.wait_until(HEALS, "the node's vote counts", has_caught_up).await?;
    }
    let leader = sites.cluster.wait_for_leader(HEALS).await?.value;
    sites.cluster.kill_node(leader)?;
    sites.workload.wait_for_progress(&sites.cluster, HEALS).await?;
    sites.cluster.start_agent(leader)?;

    // G5: the old site restarts behind the cut, and stays closed.
    nodes_of(EAST).try_for_each(|node| sites.cluster.start_agent(node))?;
    for node in nodes_of(EAST) {
        let restarted = async || sites.cluster.status(node).await.ok().filter(|status| status.mysql.alive);
        sites.cluster.wait_until(HEALS, "the old site's server runs", restarted).await?;
    }
    wait_for_finding(&sites.cluster, 0, Code::SiteUnconfirmed).await?;
    sites.workload.wait_for_progress(&sites.cluster, HEALS).await?;
    ensure!(sites.servers(EAST).writable().await.is_empty(), "the old site has opened");

    sites.link.mend()?;
    let count = async || {
        let plan =
            xenoncli(&sites.cluster, operator, &["site", "rejoin", "east", "--dry-run", "-o", "json"])?;
        let plan: serde_json::Value = serde_json::from_str(&plan)?;
        ensure!(plan["not_counted"] == serde_json::json!([]), "{plan}");
        plan["commits"]["count"].as_u64().context("there is no count")
    };
    let counted = wait_for_success(&sites.cluster, HEALS, "the old site counts its commits", count).await?;
    let rejoin = async || {
        let said = xenoncli(&sites.cluster, operator, &["site", "rejoin", "east"])?;
        ensure!(!said.contains("Not added"), "{said}");
        Ok(said)
    };
    println!("{}", wait_for_success(&sites.cluster, HEALS, "the old site answers", rejoin).await?);
    sites.wait_for_active(WEST).await?;
    println!("{}", sites.workload.check(&sites.cluster, RECOVERS).await?);

    let lost: Vec<usize> = endangered.into_iter().filter(|id| !sites.workload.has_kept(*id)).collect();
    ensure!(!lost.is_empty(), "no transfer was lost");
    ensure!(
        counted >= lost.len() as u64,
        "{} transfers were lost, and {counted} commits counted",
        lost.len()
    );
    for node in nodes_of(EAST) {
        // A rebuild fills the quarantine when it removes the old data.
        let is_filled = async || {
            (!quarantined_rows(&sites.cluster, node)?.is_empty()).then_some(()).context("it has no rows")
        };
        wait_for_success(&sites.cluster, HEALS, "the node has a quarantine", is_filled).await?;
        let kept = crate::lost_commits::wait_for_kept(&sites.cluster, node).await?;
        ensure!(
            kept.commits.is_some_and(|commits| commits.tables.contains("bank.ledger")),
            "{:?}",
            kept.path
        );
    }
    let quarantined =
        nodes_of(EAST).map(|node| quarantined_rows(&sites.cluster, node)).collect::<Result<String>>()?;
    let missing: Vec<&usize> =
        lost.iter().filter(|id| !quarantined.contains(&format!("@2={id}\n"))).collect();
    ensure!(missing.is_empty(), "of {} lost transfers, {missing:?} are in no quarantine", lost.len());
    println!("all {} lost transfers are in the quarantine", lost.len());
    sites.cluster.end()
}

/// Returns the first two columns of the ledger rows in a node's quarantine.
fn quarantined_rows(cluster: &LocalCluster, node: usize) -> Result<String> {
    let mut rows = String::new();
    for incident in std::fs::read_dir(cluster.node(node)?.meta().join("quarantine"))? {
        let incident = incident?.path();
        ensure!(incident.join("summary.json").exists(), "{} is incomplete", incident.display());
        let mut command = Command::new(cluster.base().client("mysqlbinlog"));
        command.args(["--no-defaults", "--verbose", "--base64-output=decode-rows"]);
        let decoded = command.arg(incident.join("binlog.000001")).output()?;
        for row in String::from_utf8_lossy(&decoded.stdout).split("### INSERT INTO `bank`.`ledger`\n").skip(1)
        {
            rows.extend(row.split_inclusive('\n').take(3));
        }
    }
    Ok(rows)
}

async fn fifty_crashes(sites: TwoSites) -> Result<()> {
    for _ in 0..50 {
        // S3: the last crashed primary must have caught up, or this is a double failure.
        let leader = sites.cluster.wait_until_settled(RECOVERS).await?;
        sites.cluster.kill_node(leader)?;
        sites.workload.wait_for_progress(&sites.cluster, HEALS).await?;
        sites.cluster.start_agent(leader)?;
        expect_no_copy(&sites.cluster, nodes_of(WEST)).await?;
    }
    sites.wait_for_active(EAST).await?;
    expect_no_copy(&sites.cluster, nodes_of(WEST)).await?;
    sites.end().await
}

#[test]
fn nightly_mysql_goes_from_8_0_to_8_4_and_back() -> Result<()> {
    let (old, newer) = (options_of_release("8.0", 0)?, options_of_release("8.4", 0)?.base);
    let directories = [old.base.dir.display().to_string(), newer.dir.display().to_string()];
    on_two_sites(old, async |sites| {
        let cluster = &sites.cluster;
        let mut primary = cluster.admin(sites.wait_for_active(EAST).await?).await?;
        primary
            .run("CREATE USER legacy IDENTIFIED WITH mysql_native_password BY 'x'", STATEMENT_TIMEOUT)
            .await?;
        for node in nodes_of(WEST) {
            // 8.4 keeps such an account, but its applier cannot create one.
            let query = "SELECT 1 FROM mysql.user WHERE user = 'legacy'";
            let has_account = async || cluster.admin(node).await?.row::<u8>(query, STATEMENT_TIMEOUT).await;
            wait_for_success(cluster, HEALS, "the standby member has the account", has_account).await?;
            upgrade_despite_crash(cluster, node, &directories).await?;
            sites.wait_for_active(EAST).await?;
        }
        let refusal = sites.switch_to(WEST).await.err().context("an account is locked out")?;
        ensure!(refusal.to_string().contains("legacy"), "{refusal}");
        let mut primary = cluster.admin(sites.wait_for_active(EAST).await?).await?;
        primary.run("DROP USER legacy", STATEMENT_TIMEOUT).await?;
        let is_free = async || {
            let plan = xenoncli(cluster, 0, &["switchover", "--site", "west", "--dry-run"])?;
            ensure!(!plan.contains("legacy"), "{plan}");
            Ok(())
        };
        wait_for_success(cluster, RECOVERS, "no account blocks the switchover", is_free).await?;
        for votes in 0..=3 {
            interrupt(&sites, WEST, votes, Interruption::LeaderCrash).await?;
            interrupt(&sites, EAST, votes, Interruption::LeaderCrash).await?;
        }
        sites.end().await
    })
}

/// Restarts a node of the standby site with the second of these installations, and crashes it while it upgrades.
async fn upgrade_despite_crash(cluster: &LocalCluster, node: usize, directories: &[String; 2]) -> Result<()> {
    xenoncli(cluster, node, &["mysql", "shutdown"])?;
    let has_ended = async || cluster.status(node).await.ok().filter(|status| !status.mysqld.running);
    cluster.wait_until(HEALS, "its server has ended", has_ended).await?;
    let is_upgraded = |index: usize| (nodes_of(WEST).start..=node).contains(&index);
    configure(cluster, "mysql.basedir", |index, _| {
        directories[usize::from(is_upgraded(index))].clone().into()
    })?;
    cluster.set_server_option(node, "basedir", Some(&directories[1]))?;
    cluster.kill_agent(node)?;
    cluster.start_agent(node)?;
    wait_for_success(cluster, HEALS, "the agent starts its server", async || {
        xenoncli(cluster, node, &["mysql", "start"])
    })
    .await?;
    let log = cluster.node(node)?.server_log();
    let upgrades =
        async || std::fs::read_to_string(&log).ok().filter(|text| text.contains("Server upgrade from"));
    cluster.wait_until(HEALS, "the server upgrades its tables", upgrades).await?;
    // Each node crashes at another point of the upgrade.
    tokio::time::sleep(Duration::from_millis(150) * u32::try_from(node - nodes_of(WEST).start)?).await;
    cluster.kill_node(node)?;
    cluster.start_agent(node)?;

    let agent_log = cluster.node(node)?.agent_log();
    let has_failed = async || {
        // MY-013380 is "Failed to upgrade server".
        let is_reported = std::fs::read_to_string(&agent_log).ok()?.contains("MY-013380");
        (is_reported || cluster.status(node).await.ok()?.mysql.alive).then_some(is_reported)
    };
    if cluster.wait_until(RECOVERS, "the upgrade ends or fails", has_failed).await?.value {
        roll_back_interrupted_upgrade(cluster, node, &directories[1]).await?;
    }
    Ok(())
}

/// Follows the manual for a MySQL server whose upgrade waits for the locks of its interrupted attempt.
async fn roll_back_interrupted_upgrade(cluster: &LocalCluster, node: usize, basedir: &str) -> Result<()> {
    println!("node{} needs a start without the upgrade", node + 1);
    let restarts = async || cluster.status(node).await.ok().filter(|status| status.mysqld.running);
    cluster.wait_until(HEALS, "the agent tries again", restarts).await?;
    cluster.kill_node(node)?;
    let files = cluster.node(node)?;
    let script = files.dir.join("shutdown.sql");
    std::fs::write(&script, "SHUTDOWN;\n")?;
    let mut mysqld = tokio::process::Command::new(format!("{basedir}/bin/mysqld"));
    mysqld
        .arg(format!("--defaults-file={}", files.defaults_file().display()))
        .args(["--upgrade=MINIMAL", "--skip-networking", "--innodb-fast-shutdown=0"])
        .arg(format!("--init-file={}", script.display()))
        .kill_on_drop(true);
    let output = tokio::time::timeout(RECOVERS, mysqld.output()).await??;
    ensure!(output.status.success(), "{output:?}");
    cluster.start_agent(node)
}
