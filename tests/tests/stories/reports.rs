//! Reports of failovers, switchovers and outages are available on every node and survive restarts.

use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use xenon_api::{EventKind, Explanation, Report, ReportHead, ReportKind, ReportOutcome};
use xenon_testkit::Signal;
use xenon_tests::{
    COMES_UP, HEALS, STATEMENT_TIMEOUT, Story, http, options_of_any_family, strike, wait_for_report,
    with_slow_elections, xenoncli,
};

fn last(story: &Story, node: usize) -> Result<Report> {
    Ok(serde_json::from_str(&xenoncli(&story.cluster, node, &["failover", "show", "-o", "json"])?)?)
}

/// What a node's metrics say of its last promotion.
async fn last_promotion(story: &Story, node: usize) -> Result<Vec<String>> {
    let got = http::ask(&story.cluster.node(node)?, None, "GET", "/metrics", "", STATEMENT_TIMEOUT).await?;
    let lines = got.text.lines().filter(|line| line.starts_with("xenon_last_promotion"));
    Ok(lines.map(str::to_owned).collect())
}

fn sums_up(report: &Report) -> bool {
    let sum: f64 = report.phases.iter().map(|phase| phase.took_ms).sum();
    report.phases.len() >= 3 && (sum - report.head.took_ms).abs() < 1.0
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_failover_and_switchover() -> Result<()> {
    let mut options = with_slow_elections(options_of_any_family(3)?);
    options.agent_keys.push(("server".to_owned(), "enable-apis".to_owned(), true.into()));
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    let (target, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let names: Vec<_> = story.cluster.nodes().iter().map(|node| node.id()).collect();

    // Somebody asks for a switchover, on a node that has to pass it on.
    xenoncli(&story.cluster, third, &["switchover", names[target].as_str(), "--wait", "20"])?;
    let what = "the switchover is told of";
    let told = async || last(&story, leader).ok().filter(|report| report.head.kind == ReportKind::Switchover);
    let report = story.cluster.wait_until(HEALS, what, told).await?.value;
    ensure!(
        report.head.node == names[target] && report.head.old_primary.as_ref() == Some(&names[leader]),
        "{report:?}"
    );
    ensure!(
        report.head.by.as_ref().is_some_and(|by| by.contains('@') && by.contains("127.0.0.1")),
        "{report:?}"
    );
    ensure!(report.head.cause.contains("hands over: switchover to"), "{report:?}");
    ensure!(sums_up(&report), "{report:?}");
    let events = story.events(leader).await?;
    let asked = |words: &str| {
        events.iter().any(|event| event.kind == EventKind::Operator && event.text.contains(words))
    };
    ensure!(asked("asked by") && asked("done: handing over to"), "{events:?}");
    story.cluster.wait_all_following(2, HEALS).await?;

    // Handed back: what was asked of its first leadership explains nothing of its second.
    xenoncli(&story.cluster, third, &["switchover", names[leader].as_str(), "--wait", "20"])?;
    story.cluster.wait_all_following(2, HEALS).await?;
    let target = leader;

    // The new primary dies with a client writing.
    let fault = strike(story.cluster.mysqld(target)?, Signal::KILL)?;
    story.taken_over(fault, HEALS).await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    let what = "the old primary is back in the report";
    let whole = async || {
        let report = last(&story, target).ok()?;
        let after = report.follow_up.join("\n");
        (after.contains("had ended: ") && after.contains("follows this node again")).then_some(report)
    };
    let report = story.cluster.wait_until(HEALS, what, whole).await?.value;
    println!("{}", xenoncli(&story.cluster, target, &["failover", "show"])?);
    println!("{}", xenoncli(&story.cluster, target, &["failover", "list"])?);
    ensure!(
        report.head.kind == ReportKind::Failover && report.head.outcome == ReportOutcome::Promoted,
        "{report:?}"
    );
    ensure!(
        report.head.node == names[now] && report.head.old_primary.as_ref() == Some(&names[target]),
        "{report:?}"
    );
    ensure!(report.head.cause.ends_with("mysqld has died") && report.head.by.is_none(), "{report:?}");
    ensure!(sums_up(&report), "{report:?}");
    ensure!(report.head.outage_at_most_ms.is_some_and(|ms| ms >= report.head.took_ms), "{report:?}");
    let positions = report.votes.iter().filter(|vote| vote.granted && vote.received.is_some()).count();
    ensure!(positions >= 2, "{report:?}");
    ensure!(report.todo.iter().all(|todo| !todo.contains("is away")), "{report:?}");

    // Everybody says the same of who leads.
    let names_a_successor = async || {
        xenoncli(&story.cluster, target, &["explain", "-o", "json"])
            .ok()
            .filter(|it| it.contains("would be elected"))
    };
    let explained =
        story.cluster.wait_until(HEALS, "explain names a successor", names_a_successor).await?.value;
    let explained: Explanation = serde_json::from_str(&explained)?;
    println!("{}", xenoncli(&story.cluster, target, &["explain"])?);
    let of = |node: usize| explained.nodes.iter().find(|one| one.node == names[node]).context("a member");
    ensure!(of(now)?.leads && !of(target)?.leads, "{explained:?}");
    ensure!(explained.next.as_ref().is_some_and(|next| next.contains("would be elected")), "{explained:?}");

    // An agent that is started anew has both, and counts on.
    let before = story.events(now).await?;
    let measured = last_promotion(&story, now).await?;
    let phases = measured.iter().filter(|line| line.contains("phase=")).count();
    // A promotion that waits for the read leases is planned twice. The metric has one series for a step that it repeats.
    let distinct: BTreeSet<_> = report.phases.iter().map(|phase| &phase.name).collect();
    ensure!(phases == distinct.len(), "{measured:?}\n{report:?}");
    story.cluster.kill_agent(now)?;
    story.cluster.start_agent(now)?;
    let what = "its agent has what it had";
    let back = async || {
        let events = story.events(now).await.ok()?;
        (events.len() > before.len()).then_some(events)
    };
    let after = story.cluster.wait_until(HEALS, what, back).await?.value;
    let known: Vec<_> = before.iter().map(|event| (event.seq, &event.text)).collect();
    let kept: Vec<_> = after.iter().map(|event| (event.seq, &event.text)).take(known.len()).collect();
    // The last lines before a SIGKILL may be lost.
    let same = known.iter().zip(&kept).take_while(|(a, b)| a == b).count();
    ensure!(same + 5 >= known.len(), "{same} of {} are the same", known.len());
    ensure!(after.windows(2).all(|pair| pair[0].seq < pair[1].seq), "the numbers go on");
    story.cluster.wait_all_following(2, HEALS).await?;
    let again = last_promotion(&story, now).await?;
    ensure!(again == measured, "{measured:?}\n{again:?}");
    let kept = xenoncli(&story.cluster, third, &["failover", "show", &report.head.id, "-o", "json"])?;
    let kept: Report = serde_json::from_str(&kept)?;
    ensure!(kept.votes == report.votes && kept.follow_up.starts_with(&report.follow_up), "{kept:?}");
    let log = xenoncli(
        &story.cluster,
        third,
        &["cluster", "log", "--grep", "open for writes as the primary of term"],
    )?;
    ensure!(log.lines().count() >= 3, "{log}");
    Ok(())
}

/// Both other agents are gone for some seconds: the primary sends its clients away, and goes on without an election.
#[tokio::test(flavor = "multi_thread")]
async fn reports_outage_without_election() -> Result<()> {
    let (story, leader) = Story::begin_with(options_of_any_family(3)?, COMES_UP).await?;
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let name = story.cluster.node(leader)?.id();
    let before = story.cluster.status(leader).await?;
    ensure!(before.outage.is_none(), "{before:?}");

    for other in others {
        story.cluster.kill_agent(other)?;
    }
    let clock =
        async || story.cluster.status(leader).await.ok()?.outage.filter(|outage| outage.for_ms > 1_500);
    let outage = story.cluster.wait_until(HEALS, "the clock runs", clock).await?.value;
    ensure!(!outage.at_least && outage.old_primary.as_ref() == Some(&name), "{outage:?}");
    let status = xenoncli(&story.cluster, leader, &["status"])?;
    ensure!(status.starts_with("NO PRIMARY is seen from here for "), "{status}");

    for other in others {
        story.cluster.start_agent(other)?;
    }
    let over = async || {
        let status = story.cluster.status(leader).await.ok()?;
        (status.mysql.writable && status.outage.is_none()).then_some(status)
    };
    story.cluster.wait_until(HEALS, "clients can write again", over).await?;
    let report = wait_for_report(&story.cluster, leader, |it| it.head.cause.contains("no majority")).await?;
    // The server can be writable just before the agent completes the report.
    let status = story.cluster.status(leader).await?;
    println!("{}", xenoncli(&story.cluster, leader, &["failover", "show"])?);
    let ReportHead { kind, old_primary, outage_at_most_ms, cause, .. } = &report.head;
    ensure!(*kind == ReportKind::Start && old_primary.as_ref() == Some(&name), "{report:?}");
    ensure!(outage_at_most_ms.is_some_and(|ms| ms > 1_500.0) && cause.contains("no majority"), "{report:?}");
    let mut expected = before.last_promotion;
    expected.iter_mut().for_each(|promotion| promotion.outage_ms = *outage_at_most_ms);
    ensure!(status.last_promotion == expected, "not the same promotion with the latest outage: {status:?}");
    Ok(())
}
