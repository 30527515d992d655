//! M2 to M4: the founder closes the source, and founds the cluster on its final set.
//!
//! Saving the first config is the decision. A founder that has closed the source and has no config opens it again.

use super::{ImportHost, ImportRule, source_of};
use std::time::Duration;
use xenon_api::{EventKind, Refusal};
use xenon_election::Request as Ask;
use xenon_gtid::GtidSet;
use xenon_plan::brief;
use xenon_plan::import::write_paths::Closing;
use xenon_plan::import::{NotFinal, check_final, check_still};

/// Clients wait while running statements delay the closing, so it is given up after this.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// A source that an operator has closed must commit nothing for this long.
const STILL_FOR: Duration = Duration::from_millis(700);

/// Runs `xenoncli import cutover`, and returns its message.
pub async fn cut_over(host: &mut impl ImportHost, dry_run: bool) -> Result<String, Refusal> {
    if host.ask_node(None).await?.cluster.is_some() {
        return Ok("the cutover is over".to_owned());
    }
    let founder = &host.plan().founder;
    if founder != host.me() {
        let refusal = Refusal::new("another node has started the import", format!("ask {founder}"));
        return Err(Refusal { ask: Some(founder.clone()), ..refusal });
    }
    reopen_after_failed_cutover(host).await?;
    let is_closed = preflight(host).await?;
    host.require_accepted_settings().await?;
    let variable = require_no_write_paths(host, is_closed).await?;
    if dry_run {
        return Ok(preview(host, &variable));
    }
    if !host.plan().is_controllable && !is_closed {
        let what = format!("{} accepts writes, and the agent cannot close it", source_of(host));
        return Err(Refusal::transient(
            what,
            format!("set {variable} there now, on a Galera cluster on this node last"),
        ));
    }
    let tasks = host.source_tasks().await?;
    host.save_tasks(Some(tasks)).await?;
    host.share_plan(&host.plan().nodes).await?;
    // A source that somebody else has closed is not opened after a failure.
    host.save_closes_source(!is_closed).await?;
    match close_and_found(host).await {
        Ok(()) => Ok(format!(
            "{} is closed, and the cluster is founded on all of its transactions",
            source_of(host)
        )),
        Err(refusal) => Err(give_up(host, refusal).await),
    }
}

/// Checks that a cutover would be short. Returns whether the source is closed already.
async fn preflight(host: &mut impl ImportHost) -> Result<bool, Refusal> {
    for node in &host.plan().nodes {
        host.require_candidate(node).await?;
    }
    let before = host.source_state().await?;
    let nodes = host.reach_everywhere(&before.executed, false).await;
    let source = host.source_state().await?;
    check_still(&before, &source).map_err(not_final)?;
    if let Some(channel) = source.channel.as_ref().filter(|channel| channel.runs) {
        let what = format!("the source replicates from {}, which read_only does not stop", channel.from);
        return Err(Refusal::new(what, "stop that replication"));
    }
    for (node, executed) in nodes? {
        let own = executed.subtract(&source.executed);
        if !own.is_empty() {
            let what = format!("{node} has transactions that the source lacks: {}", brief(&own));
            return Err(Refusal::new(what, "find out who wrote there; then: xenoncli import abort"));
        }
    }
    Ok(source.is_closed)
}

/// M2: refuses if something could commit on the closed source. Returns the variable that closes it.
async fn require_no_write_paths(host: &impl ImportHost, is_closed: bool) -> Result<String, Refusal> {
    let writers = host.source_writers().await?;
    let paths = writers.paths_after(Closing::of_source(host.plan().is_controllable));
    let is_passing = paths.lasting.is_empty();
    let obstacles = paths.lasting.into_iter().chain(paths.passing);
    let (whats, mut remedies): (Vec<_>, Vec<_>) = obstacles.map(|it| (it.what, it.remedy)).unzip();
    if whats.is_empty() {
        return Ok("read_only".to_owned());
    }
    let what = whats.join("; ");
    if writers.dialect.has_super_read_only() && !is_closed {
        return Ok(format!("super_read_only ({what})"));
    }
    remedies.dedup();
    let what = format!("the source could still commit after the cutover: {what}. Nothing was changed");
    let refusal = Refusal::new(what, format!("on the source: {}", remedies.join("; ")));
    Err(Refusal { transient: is_passing, ..refusal })
}

fn preview(host: &impl ImportHost, variable: &str) -> String {
    let plan = host.plan();
    let source = source_of(host);
    let close = if plan.is_controllable {
        format!("set read_only on {source}, and end its clients' sessions")
    } else {
        format!("wait until you have set {variable} on {source}, and check that it commits nothing more")
    };
    let afterwards = if plan.has_way_back {
        format!("{source} then replicates from the cluster, so that xenoncli import revert loses nothing")
    } else {
        "There is no way back afterwards".to_owned()
    };
    format!(
        "All nodes have caught up. The cutover would:\n  1. {close}\n  2. wait until all {} node(s) have its last \
         transaction\n  3. form the cluster, open its primary, and start the scheduled events\n{afterwards}. \
         Nothing was changed.",
        plan.nodes.len()
    )
}

async fn close_and_found(host: &mut impl ImportHost) -> Result<(), Refusal> {
    if host.plan().is_controllable {
        host.close_source(CLOSE_TIMEOUT).await?;
    }
    let last = host.source_state().await?.executed;
    if host.keeps(ImportRule::FoundOnFinalSet) {
        require_final(host, &last).await?;
    }
    let plan = host.plan();
    let others = plan.nodes.iter().chain(&plan.witnesses).filter(|id| !plan.voters.contains(id));
    let ask =
        Ask::CutOver { cluster: plan.id, voters: plan.voters.clone(), joining: others.cloned().collect() };
    let view = host.ask_node(Some(ask)).await?;
    if view.cluster.is_none() {
        return Err(Refusal::new("the cluster could not be founded", "see xenoncli events"));
    }
    host.log(EventKind::Config, format!("import: {} is closed at {}", source_of(host), brief(&last)));
    Ok(())
}

/// M3: waits until every node has `last`, and checks that the source has not moved and cannot move.
async fn require_final(host: &mut impl ImportHost, last: &GtidSet) -> Result<(), Refusal> {
    let still_until = host.now() + STILL_FOR;
    let nodes = host.reach_everywhere(last, true).await?;
    if !host.plan().is_controllable {
        host.sleep(still_until.saturating_duration_since(host.now())).await;
        if host.can_source_commit_xa().await? {
            return Err(Refusal::transient(
                "XA transactions are prepared on the source",
                "commit them, or roll them back",
            ));
        }
    }
    check_final(last, &nodes, &host.source_state().await?).map_err(not_final)
}

/// Undoes a cutover that has failed, and adds the state of the source to its reason.
async fn give_up(host: &mut impl ImportHost, refusal: Refusal) -> Refusal {
    let has_closed = host.closes_source();
    let state = match reopen_after_failed_cutover(host).await {
        Ok(()) if has_closed => "The source accepts writes again".to_owned(),
        Ok(()) => "The source is still read-only".to_owned(),
        Err(failure) => {
            format!("The source may still be closed, and the agent keeps trying: {}", failure.what)
        }
    };
    host.resume_following().await;
    // Each attempt costs the clients a pause, so only the operator repeats one.
    let transient = refusal.transient && !has_closed;
    Refusal { what: format!("the cutover was given up: {}. {state}", refusal.what), transient, ..refusal }
}

/// M4: opens the source if this node may have closed it, and has founded nothing.
pub async fn reopen_after_failed_cutover(host: &mut impl ImportHost) -> Result<(), Refusal> {
    if !host.closes_source() {
        return Ok(());
    }
    if host.keeps(ImportRule::ReopenOnlyWithoutCluster) {
        if host.ask_node(None).await?.cluster.is_some() {
            return host.save_closes_source(false).await;
        }
        // The others may have given this node up, and imported again.
        if host.has_any_cluster(STILL_FOR).await {
            return Err(Refusal::new(
                "the source stays closed, because other nodes have formed a cluster",
                "see xenoncli import status",
            ));
        }
    }
    host.open_source(host.plan().tasks.as_ref()).await?;
    host.save_closes_source(false).await
}

/// The refusal is not transient, because a repeated attempt could succeed between two commits of the same writer.
fn not_final(error: NotFinal) -> Refusal {
    Refusal::new(error.to_string(), "find what still writes to the source, and repeat the command")
}
