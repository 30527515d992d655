//! W2: transactions that only a dead primary has are fetched from its binary log before another node leads.

use anyhow::{Context, Result, bail};
use std::time::{Duration, Instant};
use xenon_api::{NodeState, Reply, Request, Response};
use xenon_testkit::{Fault, FaultTarget, LocalCluster, Sql};
use xenon_tests::{
    COMES_UP, FourPositions, HEALS, STATEMENT_TIMEOUT, options, slow_election_options, wait_for_report,
    xenoncli,
};

/// A large transaction is written within this.
const LARGE: Duration = Duration::from_secs(60);

/// The events of a node whose text contains these words.
async fn events(cluster: &LocalCluster, node: usize, words: &str) -> Result<Vec<String>> {
    let (mut after, mut found) = (0, Vec::new());
    loop {
        let request = Request::Events { after, wait_ms: 0 };
        let reply = cluster.caller().call(&cluster.node(node)?.endpoint, request, STATEMENT_TIMEOUT).await?;
        let Reply::Ok(Response::Events(page)) = reply else { bail!("no events") };
        let Some(last) = page.events.last() else { return Ok(found) };
        after = last.seq;
        found.extend(page.events.into_iter().map(|event| event.text).filter(|text| text.contains(words)));
    }
}

async fn leads(cluster: &LocalCluster, node: usize) -> Result<()> {
    let what = format!("node{} leads", node + 1);
    cluster
        .wait_until(HEALS, &what, async || (cluster.leader().await == Some(node)).then_some(()))
        .await
        .map(drop)
}

/// Two nodes; the replica is gone, the primary goes on alone with what `write` does, and dies for good.
async fn crash_after_unreplicated_writes(
    write: impl AsyncFnOnce(&mut Sql) -> Result<()>,
) -> Result<(LocalCluster, usize, xenon_testkit::InjectedFault)> {
    let cluster = LocalCluster::create(options(2)?)?;
    let leader = cluster.serve(COMES_UP).await?;
    let mut sql = cluster.admin(leader).await?;
    for statement in
        ["CREATE TABLE app.t (id INT PRIMARY KEY, v LONGBLOB)", "INSERT INTO app.t (id) VALUES (1)"]
    {
        sql.run(statement, STATEMENT_TIMEOUT).await?;
    }
    let replica = cluster.strike(Fault::Kill(1 - leader, FaultTarget::Both)).await?;
    // Waits until nobody is waited for (C5).
    sql.run("INSERT INTO app.t (id) VALUES (2)", LARGE).await?;
    write(&mut sql).await?;
    // It is dead for good: nobody starts it.
    let endpoint = cluster.node(leader)?.endpoint;
    cluster.caller().demand(&endpoint, Request::Monitor { on: false }, STATEMENT_TIMEOUT).await?;
    cluster.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;
    Ok((cluster, leader, replica))
}

/// The dead one is started again, follows, and both have the same.
async fn restart_and_compare(cluster: &LocalCluster, dead: usize) -> Result<()> {
    let endpoint = cluster.node(dead)?.endpoint;
    cluster.caller().demand(&endpoint, Request::MysqlStart, STATEMENT_TIMEOUT).await?;
    cluster.wait_all_following(1, HEALS).await?;
    let what = "both servers have the same";
    cluster
        .wait_until(HEALS, what, async || {
            let (one, other) = (cluster.status(0).await.ok()?, cluster.status(1).await.ok()?);
            (one.mysql.executed == other.mysql.executed).then_some(())
        })
        .await?;
    let mut sums = Vec::new();
    for node in 0..2 {
        let mut sql = cluster.admin(node).await?;
        let sum = "CHECKSUM TABLE app.t, app.u EXTENDED";
        sums.push(sql.rows::<(String, Option<u64>)>(sum, LARGE).await?);
    }
    assert_eq!(sums[0], sums[1]);
    Ok(())
}

/// Every odd tail: several files, a transaction larger than any buffer, DDL, XA (one that is prepared only), compressed,
/// tagged, other accounts.
const UNUSUAL_STATEMENTS: [&str; 22] = [
    "FLUSH BINARY LOGS",
    "CREATE TABLE app.u (id INT PRIMARY KEY)",
    "INSERT INTO app.u VALUES (1), (2)",
    "INSERT INTO app.t VALUES (3, REPEAT('x', 9000000))",
    "SET SESSION binlog_transaction_compression = ON",
    "INSERT INTO app.t VALUES (4, REPEAT('y', 3000000))",
    "SET SESSION binlog_transaction_compression = OFF",
    "FLUSH BINARY LOGS",
    "SET gtid_next = 'AUTOMATIC:a_tag'",
    "INSERT INTO app.u VALUES (3)",
    "SET gtid_next = 'AUTOMATIC'",
    "ALTER TABLE app.u ADD COLUMN note VARCHAR(20) DEFAULT 'told'",
    "XA START 'both'",
    "INSERT INTO app.u (id) VALUES (4)",
    "XA END 'both'",
    "XA PREPARE 'both'",
    "XA COMMIT 'both'",
    "CREATE USER someone@localhost IDENTIFIED BY 'a-password-1'",
    "XA START 'half'",
    "INSERT INTO app.u (id) VALUES (5)",
    "XA END 'half'",
    "XA PREPARE 'half'",
];

#[tokio::test(flavor = "multi_thread")]
async fn fetches_missing_transactions_from_dead_primary() -> Result<()> {
    let (cluster, dead, replica) = crash_after_unreplicated_writes(async |sql| {
        for statement in UNUSUAL_STATEMENTS {
            match sql.run(statement, LARGE).await {
                // GTIDs have tags since 8.3; MariaDB and MySQL 8.0.19 lack some of the variables.
                Err(error) if ["1774", "1193"].iter().any(|code| format!("{error:#}").contains(code)) => {}
                done => done.with_context(|| statement.to_owned())?,
            }
        }
        Ok(())
    })
    .await?;
    let now = 1 - dead;
    let begun = Instant::now();
    cluster.heal(replica).await?;
    leads(&cluster, now).await?;
    println!("leads {:.0} ms after it came back", begun.elapsed().as_secs_f64() * 1e3);

    let mut sql = cluster.admin(now).await?;
    let t = sql.row::<(u64, u64)>("SELECT COUNT(*), SUM(LENGTH(v)) FROM app.t", STATEMENT_TIMEOUT).await?;
    assert_eq!(t, (4, 12_000_000));
    let u =
        sql.row::<(u64, u64)>("SELECT COUNT(*), SUM(note = 'told') FROM app.u", STATEMENT_TIMEOUT).await?;
    assert_eq!(u, (4, 4), "the half of a distributed transaction is not visible");
    let half = sql.rows::<(i64, i64, i64, String)>("XA RECOVER", STATEMENT_TIMEOUT).await?;
    assert_eq!(half.len(), 1, "but there: {half:?}");
    let user = sql
        .row::<(u64,)>("SELECT COUNT(*) FROM mysql.user WHERE user = 'someone'", STATEMENT_TIMEOUT)
        .await?;
    assert_eq!(user.0, 1);
    let channels = "SELECT COUNT(*) FROM performance_schema.replication_connection_configuration \
                    WHERE channel_name = 'xenon_rescue'";
    if cluster.base().flavor == xenon_testkit::Flavor::MySql {
        assert_eq!(sql.row::<(u64,)>(channels, STATEMENT_TIMEOUT).await?.0, 0, "nothing is left over");
    }
    sql.run("XA ROLLBACK 'half'", STATEMENT_TIMEOUT).await?;

    let promotion = async || cluster.status(now).await.ok()?.last_promotion;
    let timing = cluster.wait_until(HEALS, "the promotion is recorded", promotion).await?.value;
    println!("{:?}", timing.phases);
    assert!(timing.phases.iter().any(|(name, _)| name.starts_with("rescued ")), "{:?}", timing.phases);
    let report = wait_for_report(&cluster, now, |it| !it.rescued.is_empty()).await?;
    assert!(report.rescued.count() >= 10 && report.rescue_failed.is_empty(), "{report:?}");
    restart_and_compare(&cluster, dead).await?;
    cluster.end()
}

/// As on a node that was elected, lost its majority before it opened, and campaigns again.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_works_with_semi_sync_enabled_on_candidate() -> Result<()> {
    let (cluster, dead, replica) = crash_after_unreplicated_writes(async |_| Ok(())).await?;
    let now = 1 - dead;
    // One more heartbeat would make a replica of the other one, and switch the waiting off.
    let has_stepped_down =
        async || (cluster.status(dead).await.ok()?.state != NodeState::Leader).then_some(());
    cluster.wait_until(HEALS, "the dead one leads no more", has_stepped_down).await?;
    let silent = cluster.strike(Fault::Stop(dead, FaultTarget::Agent)).await?;
    cluster.heal(replica).await?;
    let answers = async || cluster.admin(now).await.ok();
    let mut sql = cluster.wait_until(HEALS, "its server answers", answers).await?.value;
    let waits =
        "SET GLOBAL rpl_semi_sync_source_timeout = 1000000000, GLOBAL rpl_semi_sync_source_enabled = 1";
    sql.run(waits, STATEMENT_TIMEOUT).await?;
    cluster.heal(silent).await?;
    leads(&cluster, now).await?;
    let mut sql = cluster.admin(now).await?;
    assert_eq!(sql.row::<(u64,)>("SELECT COUNT(*) FROM app.t", STATEMENT_TIMEOUT).await?.0, 2);
    assert_eq!(events(&cluster, now, "all of them are executed here").await?.len(), 1);
    cluster.end()
}

/// The agent of the dead primary is killed in the middle of it: a part is not taken for the whole, and when it is back the
/// rest is fetched.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_retries_interrupted_transfer() -> Result<()> {
    interrupt_transfer(|dead| Fault::Kill(dead, FaultTarget::Agent)).await
}

/// It stops sending, and keeps the connection: the candidate gives up in time.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_retries_stalled_transfer() -> Result<()> {
    interrupt_transfer(|dead| Fault::Stop(dead, FaultTarget::Agent)).await
}

async fn interrupt_transfer(fault: impl FnOnce(usize) -> Fault) -> Result<()> {
    let (cluster, dead, replica) = crash_after_unreplicated_writes(async |sql| {
        sql.run("CREATE TABLE app.u (id INT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
        for id in 10..22 {
            let statement = format!("INSERT INTO app.t VALUES ({id}, REPEAT('z', 16000000))");
            sql.run(&statement, LARGE).await?;
        }
        Ok(())
    })
    .await?;
    let now = 1 - dead;
    cluster.heal(replica).await?;
    let what = "what it lacks is being fetched";
    cluster
        .wait_until(HEALS, what, async || {
            let begun = events(&cluster, dead, "asks for the end of this node's binary log").await.ok()?;
            (!begun.is_empty()).then_some(())
        })
        .await?;
    let agent = cluster.strike(fault(dead)).await?;
    let what = "it is told that it was cut off";
    cluster
        .wait_until(HEALS, what, async || {
            let told = events(&cluster, now, "was not rescued").await.ok()?;
            (!told.is_empty()).then_some(told)
        })
        .await
        .map(|told| println!("after {:.1} s: {:?}", told.took.as_secs_f64(), told.value))?;
    assert_ne!(cluster.status(now).await?.state, NodeState::Leader);
    cluster.heal(agent).await?;
    // The agent that is back starts its server, unless the fetching is faster: either way nothing is lost.
    let leader = cluster.wait_for_leader(HEALS).await?.value;
    println!("node{} leads, of which node{} was the primary", leader + 1, dead + 1);
    let mut sql = cluster.admin(leader).await?;
    let t = sql.row::<(u64, u64)>("SELECT COUNT(*), SUM(LENGTH(v)) FROM app.t", STATEMENT_TIMEOUT).await?;
    assert_eq!(t, (14, 192_000_000));
    restart_and_compare(&cluster, dead).await?;
    cluster.end()
}

/// More than is fetched: nobody leads without it, it is told what to do, and that helps.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_reports_exceeded_size_limit() -> Result<()> {
    let (cluster, dead, replica) = crash_after_unreplicated_writes(async |sql| {
        sql.run("CREATE TABLE app.u (id INT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
        for id in 10..27 {
            let statement = format!("INSERT INTO app.t VALUES ({id}, REPEAT('z', 16000000))");
            sql.run(&statement, LARGE).await?;
        }
        Ok(())
    })
    .await?;
    let now = 1 - dead;
    cluster.heal(replica).await?;
    let what = "it is told that it is too much";
    let told = cluster
        .wait_until(HEALS, what, async || {
            let told = events(&cluster, now, "are taken at most: start mysqld here").await.ok()?;
            (!told.is_empty()).then_some(told)
        })
        .await?;
    println!("after {:.1} s: {:?}", told.took.as_secs_f64(), told.value);
    assert_ne!(cluster.status(now).await?.state, NodeState::Leader);
    restart_and_compare(&cluster, dead).await?;
    cluster.end()
}

/// A damaged log is not guessed at: nobody leads, and it is told why.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_refuses_damaged_binlog() -> Result<()> {
    let (cluster, dead, replica) = crash_after_unreplicated_writes(async |sql| {
        for id in 3..30 {
            sql.run(&format!("INSERT INTO app.t VALUES ({id}, 'the damaged one')"), STATEMENT_TIMEOUT)
                .await?;
        }
        Ok(())
    })
    .await?;
    let (now, node) = (1 - dead, cluster.node(dead)?);
    let dir = node.binlog().unwrap_or_else(|| node.data());
    let mut files: Vec<_> = std::fs::read_dir(dir)?.filter_map(|entry| Some(entry.ok()?.path())).collect();
    files.retain(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("binlog.0")));
    files.sort();
    let last = files.last().context("a binary log")?;
    let mut bytes = std::fs::read(last)?;
    let words = b"the damaged one";
    let at = bytes.windows(words.len()).position(|some| some == words).context("the row")?;
    bytes[at] ^= 0x20;
    std::fs::write(last, bytes)?;
    cluster.heal(replica).await?;
    let what = "it is told that the position of the dead one cannot be read";
    let told = cluster
        .wait_until(HEALS, what, async || {
            let told = events(&cluster, now, "GTID set cannot be read").await.ok()?;
            (!told.is_empty()).then_some(told)
        })
        .await?
        .value;
    println!("{}", told.first().context("an event")?);
    assert_ne!(cluster.status(now).await?.state, NodeState::Leader);
    cluster.end()
}

/// The phases of MHA's failover that a report must name, as `xenoncli failover show --mha` does.
const MHA_PHASES: [&str; 8] = [
    "2 force_shutdown",
    "3.1 check_set_latest_slaves",
    "3.2 save_master_binlog",
    "3.3.1 find_latest_base_slave",
    "3.3.2 select_new_master",
    "3.3.3 recover_master",
    "3.3.4 activated",
    "4 Slaves Recovery Phase",
];

/// MHA's scenario, and what MHA saves in it.
#[tokio::test(flavor = "multi_thread")]
async fn four_servers_at_four_positions_end_equal() -> Result<()> {
    let scenario = FourPositions::begin(slow_election_options(4)?).await?;
    let (cluster, first) = (&scenario.cluster, scenario.first);
    println!("node{} leads {:.0} ms after the death", first + 1, scenario.took.as_secs_f64() * 1e3);
    let is_reported = async || {
        let told = xenoncli(cluster, first, &["failover", "list", "-o", "json"]).ok()?;
        let listed: serde_json::Value = serde_json::from_str(&told).ok()?;
        // The preferred one may lead by now, by a handover; and a candidate that gave up has a report, too.
        let mut heads = listed["reports"].as_array()?.iter();
        let head = heads.find(|head| head["kind"] == "failover" && head["outcome"] == "promoted")?;
        head["id"].as_str().map(str::to_owned)
    };
    let id = cluster.wait_until(HEALS, "the failover has a report", is_reported).await?.value;
    let told = xenoncli(cluster, first, &["failover", "show", &id, "--mha"])?;
    println!("{told}");
    for phase in MHA_PHASES {
        assert!(told.contains(phase), "{phase}: {told}");
    }

    cluster.wait_all_following(3, HEALS).await?;
    let what = "all four have the same";
    cluster
        .wait_until(HEALS * 2, what, async || {
            let mut sets = Vec::new();
            for node in 0..4 {
                sets.push(cluster.status(node).await.ok()?.mysql.executed);
            }
            sets.iter().all(|set| *set == sets[0]).then_some(())
        })
        .await?;
    for node in 0..4 {
        scenario.has_all(node).await?;
    }
    // V8: the old primary's priority is higher still, but it has just failed.
    let leads = async || (cluster.leader().await == Some(scenario.preferred)).then_some(());
    cluster.wait_until(HEALS * 2, "the preferred one is the primary in the end", leads).await?;
    scenario.end()
}
