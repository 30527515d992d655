//! W4: rebuilds from a backup tool's stream. A mock of xtrabackup (`tests/tools`) copies a running server. Agents and
//! servers are real.

use anyhow::{Context, Result, ensure};
use std::time::Duration;
use xenon_api::{CopyMethod, JobPhase, JobState, JobStatus, RebuildOptions, Request};
use xenon_election::Rejoin;
use xenon_testkit::{Damage, Direction, Fault, Options, Reach, Volume};
use xenon_tests::{
    COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, StandIn, Story, on_hosts_with, options, use_xtrabackup,
};

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

async fn begin(tools: &StandIn) -> Result<(Story, usize)> {
    let mut options = options(3)?;
    use_xtrabackup(&mut options, tools.dir());
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    story.rejoin(Rejoin::Ask).await?;
    Ok((story, leader))
}

/// In the middle of it.
fn is_streaming(job: &JobStatus) -> bool {
    job.phase == JobPhase::Copy && job.bytes_done > 1 << 20
}

async fn start_stream_rebuild(story: &Story, node: usize) -> Result<()> {
    let options = RebuildOptions { method: Some(CopyMethod::Xtrabackup), ..RebuildOptions::default() };
    let endpoint = story.cluster.node(node)?.endpoint;
    let reply = story.cluster.caller().call(&endpoint, Request::Rebuild(options), HEALS).await?;
    ensure!(matches!(reply, xenon_api::Reply::Ok(_)), "{reply:?}");
    Ok(())
}

/// The half copy is gone, and the node is as it was.
async fn untouched(story: &Story, node: usize, server_uuid: &str) -> Result<()> {
    let status = story.cluster.status(node).await?;
    ensure!(format!("{:?}", status.mysql.server_uuid) == server_uuid, "its own data: {status:?}");
    let work = story.cluster.node(node)?.data().with_extension("xenon-rebuild");
    ensure!(!work.join("data").exists(), "the half copy is gone");
    Ok(())
}

async fn uuid(story: &Story, node: usize) -> Result<String> {
    Ok(format!("{:?}", story.cluster.status(node).await?.mysql.server_uuid))
}

#[tokio::test(flavor = "multi_thread")]
async fn rebuilds_with_xtrabackup() -> Result<()> {
    let tools = StandIn::empty()?;
    let (story, leader) = begin(&tools).await?;
    let (node, donor) = ((leader + 1) % 3, (leader + 2) % 3);
    let here = story.cluster.node(node)?;
    let there = story.cluster.node(donor)?;
    // Nothing is begun without the tool, nor with one that does not suit.
    let stream = ["mysql", "rebuildme", "--method", "xtrabackup"];
    let refused = story.xenoncli(node, &stream).await?;
    let says = text(&refused.stderr);
    for host in [&here.endpoint, &there.endpoint] {
        ensure!(says.contains(&format!("{host}: xtrabackup is not in")), "what {host} lacks: {says}");
    }
    tools.install()?;
    tools.mode("old")?;
    let refused = story.xenoncli(node, &stream).await?;
    ensure!(text(&refused.stderr).contains("which does not copy MySQL"), "too old");
    tools.mode("")?;
    let refused = story.xenoncli(node, &["mysql", "rebuildme", "--method", "mariabackup"]).await?;
    ensure!(text(&refused.stderr).contains("MariaDB only"), "not for MySQL");
    let dry = story.xenoncli(node, &["mysql", "rebuildme", "--dry-run"]).await?;
    ensure!(text(&dry.stdout).contains("own CLONE"), "CLONE first");

    // Where CLONE would leave something out, and nobody says how to copy, it is the tool.
    let mut sql = story.cluster.admin(leader).await?;
    sql.run("CREATE TABLE app.old_engine (id INT PRIMARY KEY) ENGINE = MyISAM", STATEMENT_TIMEOUT).await?;
    story.wait_for_count(donor, "app.old_engine", 0).await?;
    let stream = ["mysql", "rebuildme"];
    let chosen = async || {
        let dry = story.xenoncli(node, &["mysql", "rebuildme", "--dry-run"]).await.ok()?;
        text(&dry.stdout).contains("a stream of xtrabackup").then_some(())
    };
    story.cluster.wait_until(HEALS, "the donor has that table, too", chosen).await?;
    let refused = story.xenoncli(node, &["mysql", "rebuildme", "--method", "clone"]).await?;
    ensure!(text(&refused.stderr).contains("does not copy: app.old_engine"), "why not by CLONE");

    let before = uuid(&story, node).await?;
    // A node whose data is lost has no server to help itself with.
    story.cluster.kill_agent(node)?;
    if let Some(mysqld) = here.mysqld() {
        mysqld.signal(xenon_testkit::Signal::KILL)?;
        ensure!(mysqld.wait_dead(HEALS), "it dies");
    }
    std::fs::remove_dir_all(here.data())?;
    story.cluster.start_agent(node)?;
    story.cluster.wait_for_agents(HEALS).await?;
    let knows = async || {
        let status = story.cluster.status(node).await.ok()?;
        status.leader.is_some().then_some(())
    };
    story.cluster.wait_until(HEALS, "it hears the leader", knows).await?;
    let done = story.xenoncli(node, &stream).await?;
    ensure!(done.status.success() && text(&done.stdout).contains("rebuilt"), "rebuilt");
    let after = story.wait_for_status(node, "no loss is suspected", |it| it.possible_loss.is_none()).await?;
    ensure!(uuid(&story, node).await? != before, "a server_uuid of its own");
    ensure!(after.errant.is_empty(), "{after:?}");
    let job = after.job.context("the job")?;
    ensure!(job.lines.iter().any(|line| line.contains("a stream of xtrabackup ")), "{job:#?}");
    ensure!(job.bytes_done > 10 << 20, "bytes were counted: {job:#?}");
    let calls = tools.calls();
    let password = &story.cluster.accounts().admin.password;
    ensure!(calls.contains("login=600") && !calls.contains(password.as_str()), "{calls}");
    // What it has came with the copy, not from a binary log.
    let mut sql = story.cluster.admin(node).await?;
    let (purged,): (String,) =
        sql.row("SELECT REPLACE(@@global.gtid_purged, '\\n', '')", STATEMENT_TIMEOUT).await?;
    ensure!(purged.contains(':'), "gtid_purged is set: {purged}");
    for name in ["xtrabackup_info", "xtrabackup_binlog_info", "backup-my.cnf"] {
        ensure!(!here.data().join(name).exists(), "{name} is no part of a data directory");
    }
    let is_clean = async || (!there.meta().join("stream-give").exists()).then_some(());
    story.cluster.wait_until(HEALS, "the donor removes its files, including the password", is_clean).await?;
    tools.all_gone(HEALS).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_failed_or_cancelled_stream_keeps_data() -> Result<()> {
    let tools = StandIn::empty()?;
    tools.install()?;
    let (story, leader) = begin(&tools).await?;
    let node = (leader + 1) % 3;
    let before = uuid(&story, node).await?;
    // It says that it is done, and ends with an error.
    tools.mode("exit1")?;
    start_stream_rebuild(&story, node).await?;
    let failed = |says: &'static str| move |job: &JobStatus| job.last_error.contains(says);
    story.job(node, "the first try has failed", HEALS, failed("exit status: 1")).await?;
    untouched(&story, node, &before).await?;
    // The next try, which is cancelled in the middle of its stream.
    tools.mode("slow")?;
    let has_estimate = |job: &JobStatus| is_streaming(job) && job.eta_s.is_some();
    let job = story.job(node, "the stream flows", HEALS, has_estimate).await?;
    ensure!(job.percent < 100 && job.bytes_total > job.bytes_done, "{job:#?}");
    ensure!(tools.running() > 0, "the tools work");
    let cancelled = story.xenoncli(node, &["rebuild", "--cancel"]).await?;
    ensure!(cancelled.status.success(), "cancelled");
    tools.all_gone(Duration::from_secs(5)).await?;
    story.job(node, "it is cancelled", HEALS, |job| job.state == JobState::Cancelled).await?;
    let dir = story.cluster.node(node)?.data().with_extension("xenon-rebuild");
    let donor_dir = story.cluster.node((leader + 2) % 3)?.meta().join("stream-give");
    let gone = async || (!dir.exists() && !donor_dir.exists()).then_some(());
    story.cluster.wait_until(HEALS, "half a copy is on neither side", gone).await?;
    untouched(&story, node, &before).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// Each of these modes of the tools fails a try with these words, and touches nothing; then one goes well.
async fn each_fails(modes: &[(&str, &str)]) -> Result<()> {
    let tools = StandIn::empty()?;
    tools.install()?;
    let (story, leader) = begin(&tools).await?;
    let node = (leader + 1) % 3;
    let before = uuid(&story, node).await?;
    for (mode, says) in modes {
        tools.mode(mode)?;
        start_stream_rebuild(&story, node).await?;
        let failed = |job: &JobStatus| !job.last_error.is_empty();
        let job = story.job(node, mode, Duration::from_secs(100), failed).await?;
        ensure!(job.last_error.contains(says), "{mode}: {}", job.last_error);
        untouched(&story, node, &before).await?;
        story.xenoncli(node, &["rebuild", "--cancel"]).await?;
        tools.all_gone(Duration::from_secs(5)).await?;
    }
    tools.mode("")?;
    let done = story.xenoncli(node, &["mysql", "rebuildme", "--method", "xtrabackup"]).await?;
    ensure!(done.status.success(), "rebuilt");
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_reports_each_tool_failure() -> Result<()> {
    each_fails(&[
        ("unfinished", "is not \"completed OK!\""),
        ("garbage", "xbstream"),
        ("truncated", "xbstream ended with"),
        ("full", "No space left on device"),
        ("prepare-fails", "in the future"),
        ("prepare-unfinished", "is not \"completed OK!\""),
    ])
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_stalled_tool_times_out() -> Result<()> {
    each_fails(&[
        ("hang", "has written no data for 60000 ms"),
        ("chatter", "has written no data for 60000 ms"),
    ])
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_survives_crash_of_either_agent() -> Result<()> {
    let tools = StandIn::empty()?;
    tools.install()?;
    let (story, leader) = begin(&tools).await?;
    let (node, donor) = ((leader + 1) % 3, (leader + 2) % 3);
    let before = uuid(&story, node).await?;
    tools.mode("slow")?;
    start_stream_rebuild(&story, node).await?;
    story.job(node, "the stream flows", HEALS, is_streaming).await?;
    // The donor's agent: its tool ends with it, and the recipient begins anew.
    story.cluster.kill_agent(donor)?;
    tools.all_gone(Duration::from_secs(5)).await?;
    story.job(node, "that try has failed", HEALS, |job| !job.last_error.is_empty()).await?;
    untouched(&story, node, &before).await?;
    story.cluster.start_agent(donor)?;
    story.cluster.wait_for_agents(HEALS).await?;
    story.job(node, "the stream flows again", REBUILT, is_streaming).await?;
    // The recipient's: both tools end, and it begins anew by itself.
    story.cluster.kill_agent(node)?;
    tools.all_gone(Duration::from_secs(10)).await?;
    tools.mode("")?;
    story.cluster.start_agent(node)?;
    story.cluster.wait_for_agents(HEALS).await?;
    story.rebuilt(node, REBUILT).await?;
    ensure!(uuid(&story, node).await? != before, "it has the copy");
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// The stream has ended, and the tool applies the copy's own log to it: nobody else is needed for that.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_survives_faults_during_prepare() -> Result<()> {
    let tools = StandIn::empty()?;
    tools.install()?;
    let (story, leader) = begin(&tools).await?;
    let (node, donor) = ((leader + 1) % 3, (leader + 2) % 3);
    let before = uuid(&story, node).await?;
    let prepares = async |times: usize| {
        let called = || tools.calls().lines().filter(|line| line.starts_with("prepare ")).count();
        let at_work = async || (called() == times && tools.running() > 0).then_some(());
        story.cluster.wait_until(REBUILT, "the tool prepares the copy", at_work).await
    };
    tools.mode("prepare-waits")?;
    start_stream_rebuild(&story, node).await?;
    prepares(1).await?;
    // The agent that waits for it: the tool ends with it, and a new agent begins anew.
    story.cluster.kill_agent(node)?;
    tools.all_gone(Duration::from_secs(10)).await?;
    story.cluster.start_agent(node)?;
    story.cluster.wait_for_agents(HEALS).await?;
    prepares(2).await?;
    // An operator.
    let cancelled = story.xenoncli(node, &["rebuild", "--cancel"]).await?;
    ensure!(cancelled.status.success(), "cancelled");
    tools.all_gone(Duration::from_secs(5)).await?;
    story.job(node, "it is cancelled", HEALS, |job| job.state == JobState::Cancelled).await?;
    let dir = story.cluster.node(node)?.data().with_extension("xenon-rebuild");
    let gone = async || (!dir.exists()).then_some(());
    story.cluster.wait_until(HEALS, "what was prepared is gone", gone).await?;
    untouched(&story, node, &before).await?;
    // The donor, agent and server: it has given all that it had to.
    start_stream_rebuild(&story, node).await?;
    prepares(3).await?;
    story.cluster.kill_node(donor)?;
    tools.mode("")?;
    let kept = |job: &JobStatus| job.last_error.contains("is kept until the other nodes are healthy");
    story.job(node, "the copy is proved, and waits for the other nodes", REBUILT, kept).await?;
    story.cluster.start_agent(donor)?;
    let job = story.rebuilt(node, REBUILT).await?;
    ensure!(job.tries == 1, "nothing was copied twice: {job:#?}");
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// For longer than a side may be silent: both give up, and the next try goes through.
#[test]
fn nightly_retries_after_partition() -> Result<()> {
    let tools = StandIn::empty()?;
    tools.install()?;
    tools.mode("slow")?;
    let dir = tools.dir();
    let change = |options: &mut Options| use_xtrabackup(options, dir);
    on_hosts_with(3, change, async |mut story, leader| {
        story.rejoin(Rejoin::Ask).await?;
        let node = (leader + 1) % 3;
        start_stream_rebuild(&story, node).await?;
        story.job(node, "the stream flows", HEALS, is_streaming).await?;
        let struck = story.strike(Fault::Cut(node, Direction::Both, Reach::Nodes)).await?;
        let failed = |job: &JobStatus| !job.last_error.is_empty();
        story.job(node, "that try has failed", Duration::from_secs(120), failed).await?;
        tools.all_gone(Duration::from_secs(60)).await?;
        tools.mode("")?;
        story.heal(struck).await?;
        story.rebuilt(node, Duration::from_secs(180)).await?;
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_recovers_from_full_disk() -> Result<()> {
    if std::fs::File::options().write(true).open("/dev/loop-control").is_err() {
        xenon_skip::unsupported("separate disks need root and loop devices");
        return Ok(());
    }
    let tools = StandIn::empty()?;
    tools.install()?;
    tools.mode("slow")?;
    let mut options = options(3)?;
    options.disks = vec![Volume::Data];
    use_xtrabackup(&mut options, tools.dir());
    let (mut story, leader) = Story::begin_with(options, COMES_UP).await?;
    story.rejoin(Rejoin::Ask).await?;
    let node = (leader + 1) % 3;
    start_stream_rebuild(&story, node).await?;
    story.job(node, "the stream flows", HEALS, is_streaming).await?;
    let struck = story.strike(Fault::Disk(node, Volume::Data, Damage::Full)).await?;
    let failed = |job: &JobStatus| job.last_error.contains("xbstream ended with");
    story.job(node, "this try has failed", HEALS, failed).await?;
    tools.mode("")?;
    story.heal(struck).await?;
    let job = story.job(node, "it has ended", REBUILT, |job| !job.is_active()).await?;
    if job.state == JobState::Failed {
        let done = story.xenoncli(node, &["mysql", "rebuildme", "--method", "xtrabackup"]).await?;
        ensure!(done.status.success(), "a second one");
    }
    story.end(2, Vec::new()).await?;
    Ok(())
}
