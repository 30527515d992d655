//! M5, M6: after the cutover, the leader keeps the source closed and replicating, and can hand the writes back to it.

use super::{ImportHost, ImportRule, ImportView, source_of};
use std::time::{Duration, Instant};
use xenon_api::{EventKind, Refusal};
use xenon_election::{ImportStage, Request as Ask};
use xenon_gtid::GtidSet;
use xenon_plan::import::{SourceState, StrayWatch, describe_stray, may_take_over, reaches};

/// Members that have joined or lost their files get the plan within this.
const SHARE_INTERVAL: Duration = Duration::from_secs(10);
/// A new leader has a relay within this. Without one, the source could get commits that the next primary lacks (G6).
const RELAY_WAIT: Duration = Duration::from_secs(3);
const RESTART_INTERVAL: Duration = Duration::from_secs(2);
/// The limits for closing the primary, and for the source to get its last transaction. Clients wait during both.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
const REACH_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for a majority to get a new stage.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const FINISH: &str = "repair that; or give up the way back: xenoncli import finish";
const EVENTS_UNKNOWN: &str = "the leader changed during the revert, and this node does not know which scheduled events \
                              ran; enable them on the source with ALTER EVENT";

/// A leader's knowledge of the source during one term.
#[derive(Debug, Default)]
pub struct WayBack {
    term: Option<u64>,
    share_at: Option<Instant>,
    restart_at: Option<Instant>,
    relay_wait_ends: Option<Instant>,
    strays: StrayWatch,
    /// The primary's position at the last turn.
    position: Option<GtidSet>,
    /// The reason why the source and the cluster may differ.
    pub divergence: Option<String>,
    /// The source has the commits of the last turn.
    pub is_source_current: bool,
}

pub(super) async fn lead(host: &mut impl ImportHost, view: &ImportView) -> Result<(), Refusal> {
    if host.way_back().term != view.leads_in {
        *host.way_back() = WayBack { term: view.leads_in, ..WayBack::default() };
    }
    // A deposed leader must not act on a stage that its successor has changed.
    if !view.is_settled {
        return Ok(());
    }
    let result = match view.stage {
        Some(ImportStage::CutOver) => watch_source(host, view).await,
        Some(ImportStage::Closing) => decide_revert(host, view).await,
        Some(ImportStage::Reverting) => hand_back(host, view).await,
        Some(ImportStage::Reverted) | None => return Ok(()),
    };
    if is_due(host.now(), host.way_back().share_at) {
        host.way_back().share_at = Some(host.now() + SHARE_INTERVAL);
        // A member that does not answer is reported elsewhere, and is asked again.
        let _ = host.share_plan(&view.members).await;
    }
    result
}

/// M3: starts the source's scheduled events, once.
async fn start_events(host: &mut impl ImportHost) -> Result<(), Refusal> {
    let Some(tasks) = &host.plan().tasks else { return Ok(()) };
    if !host.own_server().await?.is_writable {
        return Ok(());
    }
    host.start_own_tasks(tasks).await?;
    host.way_back().share_at = None;
    host.save_tasks(None).await
}

async fn watch_source(host: &mut impl ImportHost, view: &ImportView) -> Result<(), Refusal> {
    host.way_back().is_source_current = false;
    start_events(host).await?;
    let source =
        host.source_state().await.map_err(|refusal| Refusal { hint: FINISH.to_owned(), ..refusal })?;
    let primary = host.own_server().await?;
    // The primary's waiting commits are not executed yet, but may have reached the source.
    let foreign = source.executed.without_uuid(&primary.server_uuid);
    let stray = host.way_back().strays.observe(&foreign, &primary.executed);
    note_divergence(host, &source, &stray);
    if host.plan().is_controllable && !(source.is_closed && host.is_source_fully_closed().await?) {
        host.close_source(CLOSE_TIMEOUT).await?;
        host.log(
            EventKind::Warning,
            format!("import: {} accepted writes, and is closed again", source_of(host)),
        );
    }
    if !host.plan().has_way_back || !stray.is_empty() {
        return Ok(());
    }
    let position = host.own_position().await?;
    let before = host.way_back().position.replace(position);
    host.way_back().is_source_current = before.is_some_and(|before| reaches(&source.executed, &before));
    point_source(host, view, &source).await
}

fn note_divergence(host: &mut impl ImportHost, source: &SourceState, stray: &GtidSet) {
    let divergence = if !stray.is_empty() {
        Some(format!(
            "{}, the source of the import, has transactions that the cluster lacks: {}. A client may still write \
             there. Read them in its binary log; the import cannot be reverted",
            source_of(host),
            describe_stray(stray)
        ))
    } else if !source.is_closed {
        Some(format!("{}, the source of the import, accepts writes; set read_only there", source_of(host)))
    } else {
        None
    };
    if let Some(text) = divergence.as_ref().filter(|_| host.way_back().divergence.is_none()) {
        host.log(EventKind::Warning, text.clone());
    }
    host.way_back().divergence = divergence;
}

/// M5: makes the source replicate from the relay, or from the primary. Fails while its channel has an error.
async fn point_source(
    host: &mut impl ImportHost,
    view: &ImportView,
    source: &SourceState,
) -> Result<(), Refusal> {
    let now = host.now();
    if view.relay.is_some() || view.members.is_empty() || view.stage != Some(ImportStage::CutOver) {
        host.way_back().relay_wait_ends = None;
    } else if *host.way_back().relay_wait_ends.get_or_insert(now + RELAY_WAIT) > now {
        return Ok(());
    }
    let wanted = view.relay.clone().unwrap_or_else(|| host.own_address());
    let channel = source.channel.as_ref().filter(|channel| channel.from == wanted);
    if channel.is_some_and(|channel| channel.runs) {
        return Ok(());
    }
    if channel.is_none() || is_due(now, host.way_back().restart_at) {
        host.way_back().restart_at = Some(host.now() + RESTART_INTERVAL);
        host.point_source(&wanted).await?;
    }
    match channel.filter(|channel| !channel.error.is_empty()) {
        Some(channel) => Err(Refusal::new(
            format!("{} does not replicate from the cluster: {}", source_of(host), channel.error),
            FINISH,
        )),
        None => Ok(()),
    }
}

/// Waits until this leader may end the import, and starts the events that are still due. Returns the stage.
pub async fn prepare_finish(host: &mut impl ImportHost) -> Result<Option<ImportStage>, Refusal> {
    let stage = settled(host).await?.stage;
    if stage == Some(ImportStage::CutOver) {
        start_events(host).await?;
    }
    Ok(stage)
}

/// Begins a revert, and runs it to its end unless this node stops leading.
pub async fn revert(host: &mut impl ImportHost) -> Result<String, Refusal> {
    let mut view = settled(host).await?;
    if view.stage == Some(ImportStage::CutOver) {
        check_way_back(host).await?;
        let tasks = host.own_tasks().await?;
        host.save_tasks(Some(tasks)).await?;
        // A successor without the list reports that. A silent member is no reason to refuse.
        let _ = host.share_plan(&view.members).await;
        view = set_stage(host, ImportStage::Closing).await?;
    }
    if view.stage == Some(ImportStage::Closing) {
        decide_revert(host, &view).await?;
        view = settled(host).await?;
    }
    if view.stage == Some(ImportStage::Reverting) {
        hand_back(host, &view).await?;
    }
    let mut message =
        format!("{} has all transactions and accepts writes; this cluster stays closed", source_of(host));
    if host.plan().tasks.is_none() {
        message += &format!("\nWarning: {EVENTS_UNKNOWN}");
    }
    Ok(message)
}

/// Refuses a revert that would fail, before clients notice it.
async fn check_way_back(host: &mut impl ImportHost) -> Result<(), Refusal> {
    if !host.plan().has_way_back {
        let what =
            format!("{} does not replicate from the cluster, so there is no way back", source_of(host));
        return Err(Refusal::new(what, "xenoncli import finish"));
    }
    // A stray transaction counts at its second sighting.
    for _ in 0..2 {
        let view = settled(host).await?;
        watch_source(host, &view).await?;
    }
    if let Some(divergence) = &host.way_back().divergence {
        return Err(Refusal::new(
            divergence,
            "copy what you need from there, and run: xenoncli import finish",
        ));
    }
    let position = host.own_position().await?;
    await_source(host, &position, CLOSE_TIMEOUT).await
}

async fn await_source(host: &impl ImportHost, position: &GtidSet, timeout: Duration) -> Result<(), Refusal> {
    if host.source_reaches(position, timeout).await? {
        return Ok(());
    }
    Err(Refusal::transient(
        format!("{} is behind the cluster", source_of(host)),
        "wait until it has caught up",
    ))
}

/// M6: closes the primary, and decides for the revert if the source gets the final set. Otherwise the cluster opens.
async fn decide_revert(host: &mut impl ImportHost, view: &ImportView) -> Result<(), Refusal> {
    let Err(refusal) = close_and_drain(host, view).await else {
        return set_stage(host, ImportStage::Reverting).await.map(drop);
    };
    set_stage(host, ImportStage::CutOver).await?;
    let what = format!("the revert was given up, and the cluster accepts writes again: {}", refusal.what);
    Err(Refusal::new(what, refusal.hint))
}

async fn close_and_drain(host: &mut impl ImportHost, view: &ImportView) -> Result<(), Refusal> {
    host.close_own_server(CLOSE_TIMEOUT).await?;
    require_source_complete(host, view).await
}

async fn require_source_complete(host: &mut impl ImportHost, view: &ImportView) -> Result<(), Refusal> {
    if !host.keeps(ImportRule::DrainBeforeRevert) {
        return Ok(());
    }
    let last = host.own_position().await?;
    let source = host.source_state().await?;
    if !may_take_over(&source, &last) {
        point_source(host, view, &source).await?;
        await_source(host, &last, REACH_TIMEOUT).await?;
    }
    if may_take_over(&host.source_state().await?, &last) {
        return Ok(());
    }
    Err(Refusal::new(
        format!("{} is writable, or has transactions that the cluster lacks", source_of(host)),
        "see xenoncli status",
    ))
}

/// M6: opens the source. Its channel is removed first, so a source without one has passed the check already.
async fn hand_back(host: &mut impl ImportHost, view: &ImportView) -> Result<(), Refusal> {
    // The source may have lost its last transactions in a crash since the decision.
    if host.source_state().await?.channel.is_some() {
        require_source_complete(host, view).await?;
        host.remove_source_channel().await?;
    }
    host.open_source(host.plan().tasks.as_ref()).await?;
    if host.plan().tasks.is_none() {
        host.log(EventKind::Warning, format!("import: {EVENTS_UNKNOWN}"));
    }
    set_stage(host, ImportStage::Reverted).await?;
    // Clients that stay connected would go on reading old data.
    host.end_own_sessions().await
}

/// Changes the stage, and waits until a majority has it.
async fn set_stage(host: &mut impl ImportHost, stage: ImportStage) -> Result<ImportView, Refusal> {
    if host.ask_node(Some(Ask::Import(Some(stage)))).await?.stage != Some(stage) {
        return Err(leader_is_changing());
    }
    let view = settled(host).await?;
    // Another leader may have changed the stage, and this node been elected again.
    if view.stage == Some(stage) { Ok(view) } else { Err(leader_is_changing()) }
}

/// Returns the refusal of a step that only a settled leader can take.
pub fn leader_is_changing() -> Refusal {
    Refusal::transient(
        "this node does not lead, or its last change is not complete",
        "see xenoncli status, and repeat the command",
    )
}

/// Waits until this node leads a cluster with an import, and a majority has its config.
async fn settled(host: &mut impl ImportHost) -> Result<ImportView, Refusal> {
    let until = host.now() + SETTLE_TIMEOUT;
    loop {
        let view = host.ask_node(None).await?;
        if view.is_settled {
            return Ok(view);
        }
        if view.cluster.is_none() {
            return Err(Refusal::new("there was no cutover", "to give the import up: xenoncli import abort"));
        }
        if view.leads_in.is_none() || view.stage.is_none() || host.now() >= until {
            return Err(leader_is_changing());
        }
        host.sleep(POLL_INTERVAL).await;
    }
}

fn is_due(now: Instant, at: Option<Instant>) -> bool {
    at.is_none_or(|at| at <= now)
}
