//! The service address follows the primary, is held by one node at a time, and clients beyond a bridge find it.

use crate::service::hooks::{self, HookEnvironment, RECORDING_HOOK};
use crate::service::keepalived::Keepalived;
use crate::service::{ADDRESS_TIMEOUT, AddressMonitor, V4, on_service_hosts, on_service_hosts_with};
use anyhow::{Context, Result, ensure};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};
use xenon_api::{AddressState, Level, Request, Response};
use xenon_testkit::{Direction, Fault, FaultTarget, Options, Reach};
use xenon_tests::{COMES_UP, HEALS, OUTAGE_TIMEOUT, Story, options};

#[test]
fn follows_primary() -> Result<()> {
    on_service_hosts(3, async |mut story, first, network| {
        let watched = AddressMonitor::begin(&story, network)?;
        watched.serves(&story, first).await?;
        watched.announced_here(&story, first).await?;
        let status = story.cluster.status(first).await?;
        ensure!(
            status.service_address.len() == 2
                && status.service_address.iter().all(|service| service.state == AddressState::Here
                    && service.interface.as_deref() == Some("eth0")),
            "{:?}",
            status.service_address
        );

        // Handed over.
        let target = (first + 1) % 3;
        let begun = story.hand_over(first, target).await?;
        watched.moved(&story, "switchover", begun, target).await?;
        crate::service::whole(&story).await?;

        // The primary dies, and its agent gives the address up.
        let struck = story.strike(Fault::Kill(target, FaultTarget::Mysqld)).await?;
        let now = watched.taken_over(&story, "kill -9 of mysqld", &struck, target).await?;
        crate::service::whole(&story).await?;

        // Paused, nobody else can lead, and the address may stay for a minute without its agent. Not any more when
        // that is over.
        let hosts = story.cluster.network().context("hosts")?;
        let endpoint = story.cluster.node(now)?.endpoint;
        story.cluster.caller().demand(&endpoint, Request::Pause, ADDRESS_TIMEOUT).await?;
        crate::service::may_outlive_its_agent(&story, hosts, now).await?;
        story.cluster.caller().demand(&endpoint, Request::Resume, ADDRESS_TIMEOUT).await?;
        // Answered when what follows from the one before is done.
        story.cluster.status(now).await?;

        // The agent hangs: its guard takes the address away before anybody else may have it.
        story.allow_unfenced_old_primary();
        let struck = story.strike(Fault::Stop(now, FaultTarget::Agent)).await?;
        let next = watched.taken_over(&story, "SIGSTOP of the agent", &struck, now).await?;
        watched.wait_gone(&story, now).await?;
        let stopped = struck.at;
        story.heal(struck).await?;
        crate::service::whole(&story).await?;
        watched.serves(&story, next).await?;
        story.event(now, "guard removed the service address", stopped, HEALS).await?;

        // Somebody removes it by hand: it is back at once.
        crate::service::ip(
            story.cluster.network().context("hosts")?,
            next,
            "address del 10.77.0.100/32 dev eth0\n",
        )?;
        watched.serves(&story, next).await?;
        watched.one_holder_at_a_time()?;
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}

#[test]
fn nightly_watchdog_removes_address_of_dead_agent() -> Result<()> {
    // The restart must fit into the lease, also on a busy machine.
    let long_lease = |options: &mut Options| {
        options.agent_keys.push(("raft".to_owned(), "election-timeout".to_owned(), 3_000.into()));
    };
    on_service_hosts_with(3, long_lease, async |mut story, leader, network| {
        let watched = AddressMonitor::begin(&story, network)?;
        watched.serves(&story, leader).await?;

        // Restarted at once: it never goes.
        let term = story.cluster.status(leader).await?.view_id;
        let fault = Instant::now();
        story.cluster.kill_agent(leader)?;
        story.cluster.start_agent(leader)?;
        watched.announced_here(&story, leader).await?;
        println!("the restart took {:.2?}", fault.elapsed());
        ensure!(story.cluster.status(leader).await?.view_id == term, "the term has changed");
        ensure!(watched.gone_since(leader, fault).is_none(), "the address was away meanwhile");
        // That nothing happens is seen by waiting only: a guard of the old agent would act within the lease.
        tokio::time::sleep(Duration::from_secs(5)).await;
        ensure!(watched.gone_since(leader, fault).is_none(), "an old guard took it away");

        // Not restarted.
        story.allow_unfenced_old_primary();
        let struck = story.strike(Fault::Kill(leader, FaultTarget::Agent)).await?;
        watched.taken_over(&story, "kill -9 of the agent", &struck, leader).await?;
        story.heal(struck).await?;
        watched.one_holder_at_a_time()?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

#[test]
fn nightly_address_expires_without_watchdog_and_agent() -> Result<()> {
    on_service_hosts(3, async |mut story, leader, network| {
        let watched = AddressMonitor::begin(&story, network)?;
        watched.serves(&story, leader).await?;
        let guard = crate::service::guard(&story, leader)?.context("a guard")?;
        guard.signal(xenon_testkit::Signal::KILL)?;
        let another = story
            .cluster
            .wait_until(ADDRESS_TIMEOUT, "another guard", async || {
                crate::service::guard(&story, leader).ok().flatten().filter(|now| now.pid != guard.pid)
            })
            .await?
            .value;
        story.event(leader, "guard of the service address ended", Instant::now(), HEALS).await?;
        // Both at once: what is left is the kernel, and an address that has its end with it.
        story.allow_unfenced_old_primary();
        another.signal(xenon_testkit::Signal::STOP)?;
        let struck = story.strike(Fault::Kill(leader, FaultTarget::Agent)).await?;
        watched.taken_over(&story, "kill -9 of the agent, guard stopped", &struck, leader).await?;
        let left = watched.wait_gone(&story, leader).await?;
        println!("the kernel removed it {:.1} s after", left.duration_since(struck.at).as_secs_f64());
        another.signal(xenon_testkit::Signal::KILL)?;
        story.heal(struck).await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

fn cut_off(way: Direction, reach: Reach) -> Result<()> {
    on_service_hosts(3, async move |mut story, leader, network| {
        let watched = AddressMonitor::begin(&story, network)?;
        watched.serves(&story, leader).await?;
        let struck = story.strike(Fault::Cut(leader, way, reach)).await?;
        watched.taken_over(&story, "cut off", &struck, leader).await?;
        story.taken_over(struck.at, OUTAGE_TIMEOUT).await?;
        story.heal(struck).await?;
        story.wait_for_step_down(leader, HEALS).await?;
        watched.one_holder_at_a_time()?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

#[test]
fn nightly_leaves_partitioned_primary() -> Result<()> {
    cut_off(Direction::Both, Reach::Nodes)
}

#[test]
fn nightly_leaves_lost_host() -> Result<()> {
    cut_off(Direction::Both, Reach::Everybody)
}

#[test]
fn nightly_leaves_primary_without_incoming_traffic() -> Result<()> {
    cut_off(Direction::Incoming, Reach::Nodes)
}

#[test]
fn nightly_stale_address_is_removed_at_startup() -> Result<()> {
    on_service_hosts(3, async |story, leader, network| {
        let watched = AddressMonitor::begin(&story, network)?;
        watched.serves(&story, leader).await?;
        let other = (leader + 1) % 3;
        story.cluster.stop_agent(other, ADDRESS_TIMEOUT)?;
        let hosts = story.cluster.network().context("hosts")?;
        crate::service::ip(hosts, other, &format!("address add {V4}/24 dev eth0\n"))?;
        story.cluster.start_agent(other)?;
        watched.wait_gone(&story, other).await?;
        story.event(other, "an earlier agent had left it here", Instant::now(), HEALS).await?;
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}

/// C5: nobody else can lead while one of two nodes is away, so an agent that is restarted loses nothing.
#[test]
fn nightly_survives_agent_restart_with_two_nodes() -> Result<()> {
    on_service_hosts(2, async |mut story, first, network| {
        let watched = AddressMonitor::begin(&story, network)?;
        watched.serves(&story, first).await?;
        let fault = Instant::now();
        story.allow_unfenced_old_primary();
        story.cluster.kill_agent(first)?;
        // That nothing happens is seen by waiting only: one of three nodes loses it after the lease, 0.85 s.
        tokio::time::sleep(Duration::from_secs(3)).await;
        story.cluster.start_agent(first)?;
        watched.announced_here(&story, first).await?;
        watched.serves(&story, first).await?;
        ensure!(watched.gone_since(first, fault).is_none(), "the address was away meanwhile");

        let struck = story.strike(Fault::Kill(first, FaultTarget::Mysqld)).await?;
        watched.taken_over(&story, "kill -9 of one of two mysqlds", &struck, first).await?;
        watched.one_holder_at_a_time()?;
        story.end_with_returned(first).await?;
        Ok(())
    })
}

/// As docs/clients/connect.md has it.
#[test]
fn nightly_hooks_receive_environment() -> Result<()> {
    let both = |options: &mut xenon_testkit::Options| {
        hooks::give(options, "leader-start-command", RECORDING_HOOK);
        hooks::give(options, "leader-stop-command", RECORDING_HOOK);
    };
    on_service_hosts_with(3, both, async |story, first, _| {
        let has = |told: &HookEnvironment, pairs: &[(&str, &str)]| {
            for (name, value) in pairs {
                ensure!(
                    told.get(*name).is_some_and(|told| told == value),
                    "{name} is not {value:?}: {told:?}"
                );
            }
            Ok(())
        };
        let id = |node: usize| anyhow::Ok(story.cluster.node(node)?.id().to_string());
        let target = (first + 1) % 3;
        let (old, new) = (id(first)?, id(target)?);
        hooks::started(&story, first, 1).await?;
        story.hand_over(first, target).await?;

        let started = hooks::started(&story, target, 1).await?;
        has(&started, &[("XENON_EVENT", "start"), ("XENON_ROLE", "primary"), ("XENON_NODE", &new)])?;
        has(&started, &[("XENON_OLD_PRIMARY", &old), ("XENON_NEW_PRIMARY", &new), ("XENON_INTERFACE", "")])?;
        let node = story.cluster.node(target)?;
        let mysql = format!("{}:{}", node.address, node.mysql_port);
        has(&started, &[("XENON_ADDRESS", "10.77.0.100/24 fd77::100/64"), ("XENON_MYSQL", &mysql)])?;
        let term = story.cluster.status(target).await?.view_id.to_string();
        has(&started, &[("XENON_TERM", &term), ("HERE", "1")])?;
        ensure!(started.get("XENON_WHY").is_some_and(|why| !why.is_empty()), "{started:?}");

        let what = "the stop command has run on the old primary";
        let is_stop = |run: &HookEnvironment| run.get("XENON_EVENT").is_some_and(|event| event == "stop");
        let last = async || hooks::told(&story, first).pop().filter(is_stop);
        let stopped = story.cluster.wait_until(ADDRESS_TIMEOUT, what, last).await?.value;
        has(&stopped, &[("XENON_ROLE", "replica"), ("XENON_OLD_PRIMARY", &old), ("HERE", "0")])?;
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}

/// One that tells a load balancer or a person, say: there is nothing to undo.
#[test]
fn nightly_start_hook_runs_without_stop_hook() -> Result<()> {
    let alone =
        |options: &mut xenon_testkit::Options| hooks::give(options, "leader-start-command", RECORDING_HOOK);
    on_service_hosts_with(3, alone, async |story, first, _| {
        hooks::started(&story, first, 1).await?;
        let target = (first + 1) % 3;
        for (from, to, times) in [(first, target, 1), (target, first, 2)] {
            crate::service::whole(&story).await?;
            story.hand_over(from, to).await?;
            hooks::started(&story, to, times).await?;
        }
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}

/// D1, of an address that hooks move.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_running_start_hook_does_not_delay_stop_hook() -> Result<()> {
    let mut options = options(3)?;
    // Until the directory is gone.
    let start = format!("{RECORDING_HOOK}; while [ -e hooks ]; do sleep 0.1; done");
    hooks::give(&mut options, "leader-start-command", start);
    hooks::give(&mut options, "leader-stop-command", RECORDING_HOOK);
    hooks::give(&mut options, "hook-timeout", 120_000);
    let (story, first) = Story::begin_with(options, COMES_UP).await?;
    hooks::started(&story, first, 1).await?;
    let asked = story.hand_over(first, (first + 1) % 3).await?;
    let what = "the stop command has run";
    let is_stop = |run: &HookEnvironment| run.get("XENON_EVENT").is_some_and(|event| event == "stop");
    let last = async || hooks::told(&story, first).pop().filter(is_stop);
    story.cluster.wait_until(ADDRESS_TIMEOUT, what, last).await?;
    println!("the stop command was done {:.0} ms after the order", asked.elapsed().as_secs_f64() * 1e3);
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// An address follows the primary all the same, where keepalived moves it.
#[test]
fn nightly_works_with_keepalived_without_capabilities() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let script = dir.path().join("xenon");
    let without = |options: &mut xenon_testkit::Options| {
        let lacks = "-net_admin,-net_raw";
        let real = options.bins.xenon.display();
        let text =
            format!("#!/bin/sh\nexec setpriv --inh-caps {lacks} --bounding-set {lacks} {real} \"$@\"\n");
        let mode = std::fs::Permissions::from_mode(0o755);
        // One that is not there fails the story at its start.
        let _ = std::fs::write(&script, text).and_then(|()| std::fs::set_permissions(&script, mode));
        options.bins.xenon.clone_from(&script);
        options.agent_keys.push(("server".to_owned(), "enable-apis".to_owned(), true.into()));
    };
    on_service_hosts_with(3, without, async |story, first, network| {
        let keepalived = Keepalived::start(&story, &network)?;
        let lacks = "lacks CAP_NET_ADMIN and CAP_NET_RAW";
        story.event(first, lacks, Instant::now(), HEALS).await?;
        let endpoint = story.cluster.node(first)?.endpoint;
        let request = Request::Doctor { peers: Vec::new() };
        let answer = story.cluster.caller().demand(&endpoint, request, ADDRESS_TIMEOUT).await?;
        let Response::CheckUp(check_up) = answer else { anyhow::bail!("another answer") };
        let found = check_up.findings.iter().find(|finding| finding.text.contains(lacks));
        ensure!(found.is_some_and(|found| found.level == Level::Error), "{:#?}", check_up.findings);
        let kept_at = async |node: usize| match &keepalived {
            Some(keepalived) => keepalived.is_at(&story, &network, node).await,
            None => Ok(()),
        };
        kept_at(first).await?;

        let target = (first + 1) % 3;
        let asked = story.hand_over(first, target).await?;
        story.taken_over(asked, OUTAGE_TIMEOUT).await?;
        crate::service::whole(&story).await?;
        kept_at(target).await?;
        let struck = story.strike(Fault::Kill(target, FaultTarget::Mysqld)).await?;
        story.taken_over(struck.at, OUTAGE_TIMEOUT).await?;
        let now = story.cluster.wait_for_leader(ADDRESS_TIMEOUT).await?.value;
        ensure!(now != target, "no other node leads");
        kept_at(now).await?;
        drop(keepalived);
        story.end_with_returned(target).await?;
        Ok(())
    })
}

/// The terminal that the leader's agent was started on is closed.
#[tokio::test(flavor = "multi_thread")]
async fn sighup_stops_agent_and_runs_hook() -> Result<()> {
    // Below nohup the agents would inherit that it is ignored; a handler here they do not inherit.
    let _handled = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup())?;
    let mut options = xenon_tests::options_of_any_family(3)?;
    hooks::give(&mut options, "leader-start-command", RECORDING_HOOK);
    hooks::give(&mut options, "leader-stop-command", RECORDING_HOOK);
    let (story, first) = Story::begin_with(options, xenon_tests::COMES_UP).await?;
    hooks::started(&story, first, 1).await?;
    let agent = story.cluster.node(first)?.agent().context("the agent")?;
    story.taken_over(xenon_tests::strike(agent, xenon_testkit::Signal::HUP)?, HEALS).await?;
    let ended =
        story.cluster.wait_until(HEALS, "the agent ends", async || story.cluster.agent_exit(first)).await?;
    ensure!(ended.value == "exit status: 0", "{}", ended.value);
    ensure!(hooks::told(&story, first).last().is_some_and(|run| run["XENON_EVENT"] == "stop"));
    story.cluster.start_agent(first)?;
    story.end(2, Vec::new()).await.map(drop)
}
