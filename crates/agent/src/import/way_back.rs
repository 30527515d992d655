//! M5, M6: after the cutover, the leader keeps the source closed and replicating, and can hand the writes back to it.

use super::source::{start_tasks, tasks_of};
use super::{CHANNEL_TIMEOUT, Import, TIMEOUT, ask_node, is_due, local_failure};
use crate::io::Context;
use std::time::{Duration, Instant};
use xenon_api::{EventKind, Refusal};
use xenon_election::{ImportStage, Request as Ask};
use xenon_gtid::GtidSet;
use xenon_mysql::{Applied, PeerTls};
use xenon_node::ImportView;
use xenon_plan::import::{SourceState, StrayWatch, describe_stray, may_take_over, reaches};
use xenon_plan::observation::SourceAddress;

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
#[derive(Default)]
pub(super) struct Leader {
    term: Option<u64>,
    share_at: Option<Instant>,
    restart_at: Option<Instant>,
    relay_wait_ends: Option<Instant>,
    strays: StrayWatch,
    /// The primary's position at the last turn.
    position: Option<GtidSet>,
    pub(super) divergence: Option<String>,
    pub(super) is_source_current: bool,
}

impl Import {
    pub(super) async fn lead(&mut self, cx: &Context, view: &ImportView) -> Result<(), Refusal> {
        if self.leader.term != view.leads_in {
            self.leader = Leader { term: view.leads_in, ..Leader::default() };
        }
        // A deposed leader must not act on a stage that its successor has changed.
        if !view.is_settled {
            return Ok(());
        }
        let result = match view.stage {
            Some(ImportStage::CutOver) => self.watch_source(cx, view).await,
            Some(ImportStage::Closing) => self.decide_revert(cx, view).await,
            Some(ImportStage::Reverting) => self.hand_back(cx, view).await,
            Some(ImportStage::Reverted) | None => return Ok(()),
        };
        if is_due(self.leader.share_at) {
            self.leader.share_at = Some(Instant::now() + SHARE_INTERVAL);
            // A member that does not answer is reported elsewhere, and is asked again.
            let _ = self.share_plan(cx, &view.members).await;
        }
        result
    }

    /// M3: starts the source's scheduled events, once.
    async fn start_events(&mut self, cx: &Context) -> Result<(), Refusal> {
        let Some(tasks) = &self.record.plan.tasks else { return Ok(()) };
        if !cx.mysql_client.observe(TIMEOUT).await.map_err(local_failure)?.is_writable() {
            return Ok(());
        }
        start_tasks(cx, &cx.mysql_client, tasks).await.map_err(local_failure)?;
        self.leader.share_at = None;
        self.update(cx, |record| record.plan.tasks = None).await
    }

    async fn watch_source(&mut self, cx: &Context, view: &ImportView) -> Result<(), Refusal> {
        self.leader.is_source_current = false;
        self.start_events(cx).await?;
        let source =
            self.source.state().await.map_err(|refusal| Refusal { hint: FINISH.to_owned(), ..refusal })?;
        let primary = cx.mysql_client.observe(TIMEOUT).await.map_err(local_failure)?;
        // The primary's waiting commits are not executed yet, but may have reached the source.
        let foreign = source.executed.without_uuid(&primary.server_uuid);
        let stray = self.leader.strays.observe(&foreign, &primary.executed);
        self.note_divergence(cx, &source, &stray);
        if self.record.plan.is_controllable && !(source.is_closed && self.source.is_fully_closed().await?) {
            self.source.close(CLOSE_TIMEOUT).await?;
            cx.events.push(
                EventKind::Warning,
                format!("import: {} accepted writes, and is closed again", self.source),
            );
        }
        if !self.record.plan.has_way_back || !stray.is_empty() {
            return Ok(());
        }
        let position = cx.mysql_client.executed(TIMEOUT).await.map_err(local_failure)?;
        let before = self.leader.position.replace(position);
        self.leader.is_source_current = before.is_some_and(|before| reaches(&source.executed, &before));
        self.point_source(cx, view, &source).await
    }

    fn note_divergence(&mut self, cx: &Context, source: &SourceState, stray: &GtidSet) {
        let divergence = if !stray.is_empty() {
            Some(format!(
                "{}, the source of the import, has transactions that the cluster lacks: {}. A client may still write \
                 there. Read them in its binary log; the import cannot be reverted",
                self.source,
                describe_stray(stray)
            ))
        } else if !source.is_closed {
            Some(format!("{}, the source of the import, accepts writes; set read_only there", self.source))
        } else {
            None
        };
        if let Some(text) = divergence.as_ref().filter(|_| self.leader.divergence.is_none()) {
            cx.events.push(EventKind::Warning, text.clone());
        }
        self.leader.divergence = divergence;
    }

    /// M5: makes the source replicate from the relay, or from the primary. Fails while its channel has an error.
    async fn point_source(
        &mut self,
        cx: &Context,
        view: &ImportView,
        source: &SourceState,
    ) -> Result<(), Refusal> {
        let own = SourceAddress { host: cx.config.replication_host().to_owned(), port: cx.config.mysql.port };
        if view.relay.is_some() || view.members.is_empty() || view.stage != Some(ImportStage::CutOver) {
            self.leader.relay_wait_ends = None;
        } else if *self.leader.relay_wait_ends.get_or_insert(Instant::now() + RELAY_WAIT) > Instant::now() {
            return Ok(());
        }
        let wanted = view.relay.clone().unwrap_or(own);
        let channel = source.channel.as_ref().filter(|channel| channel.from == wanted);
        if channel.is_some_and(|channel| channel.runs) {
            return Ok(());
        }
        if channel.is_none() || is_due(self.leader.restart_at) {
            self.leader.restart_at = Some(Instant::now() + RESTART_INTERVAL);
            // The CA file of the members is not on the source's host.
            let tls = if cx.replication_tls.is_on() { PeerTls::Unverified } else { PeerTls::Off };
            let password = cx.replication_password();
            let mut control = self.source.control().await?;
            let pointed = control.follow_asynchronously(
                &wanted,
                &cx.replication_user,
                &password,
                &tls,
                CHANNEL_TIMEOUT,
            );
            pointed.await.map_err(|error| self.source.failure(error))?;
        }
        match channel.filter(|channel| !channel.error.is_empty()) {
            Some(channel) => Err(Refusal::new(
                format!("{} does not replicate from the cluster: {}", self.source, channel.error),
                FINISH,
            )),
            None => Ok(()),
        }
    }

    /// Begins a revert, and runs it to its end unless this node stops leading.
    pub(super) async fn revert(&mut self, cx: &Context) -> Result<String, Refusal> {
        let mut view = settled(cx).await?;
        if view.stage == Some(ImportStage::CutOver) {
            self.check_way_back(cx).await?;
            let tasks = tasks_of(&cx.mysql_client).await.map_err(local_failure)?;
            self.update(cx, |record| record.plan.tasks = Some(tasks)).await?;
            // A successor without the list reports that. A silent member is no reason to refuse.
            let _ = self.share_plan(cx, &view.members).await;
            view = self.set_stage(cx, ImportStage::Closing).await?;
        }
        if view.stage == Some(ImportStage::Closing) {
            self.decide_revert(cx, &view).await?;
            view = settled(cx).await?;
        }
        if view.stage == Some(ImportStage::Reverting) {
            self.hand_back(cx, &view).await?;
        }
        let mut message =
            format!("{} has all transactions and accepts writes; this cluster stays closed", self.source);
        if self.record.plan.tasks.is_none() {
            message += &format!("\nWarning: {EVENTS_UNKNOWN}");
        }
        Ok(message)
    }

    /// Refuses a revert that would fail, before clients notice it.
    async fn check_way_back(&mut self, cx: &Context) -> Result<(), Refusal> {
        if !self.record.plan.has_way_back {
            let what =
                format!("{} does not replicate from the cluster, so there is no way back", self.source);
            return Err(Refusal::new(what, "xenoncli import finish"));
        }
        // A stray transaction counts at its second sighting.
        for _ in 0..2 {
            self.watch_source(cx, &settled(cx).await?).await?;
        }
        if let Some(divergence) = &self.leader.divergence {
            return Err(Refusal::new(
                divergence,
                "copy what you need from there, and run: xenoncli import finish",
            ));
        }
        let position = cx.mysql_client.executed(TIMEOUT).await.map_err(local_failure)?;
        self.await_source(&position, CLOSE_TIMEOUT).await
    }

    async fn await_source(&self, position: &GtidSet, timeout: Duration) -> Result<(), Refusal> {
        let reached = self.source.control().await?.reach(position, timeout).await;
        match reached.map_err(|error| self.source.failure(error))? {
            Applied::Applied => Ok(()),
            Applied::TimedOut => Err(Refusal::transient(
                format!("{} is behind the cluster", self.source),
                "wait until it has caught up",
            )),
        }
    }

    /// M6: closes the primary, and decides for the revert if the source gets the final set. Otherwise the cluster opens.
    async fn decide_revert(&mut self, cx: &Context, view: &ImportView) -> Result<(), Refusal> {
        let Err(refusal) = self.close_and_drain(cx, view).await else {
            return self.set_stage(cx, ImportStage::Reverting).await.map(drop);
        };
        self.set_stage(cx, ImportStage::CutOver).await?;
        let what = format!("the revert was given up, and the cluster accepts writes again: {}", refusal.what);
        Err(Refusal::new(what, refusal.hint))
    }

    async fn close_and_drain(&mut self, cx: &Context, view: &ImportView) -> Result<(), Refusal> {
        let mut control = cx.mysql_client.control(TIMEOUT).await.map_err(local_failure)?;
        if let Err(why) = control.close_for_handover(CLOSE_TIMEOUT).await.map_err(local_failure)? {
            return Err(Refusal::new(
                format!("the primary cannot be closed: {why}"),
                "end that work, and repeat the command",
            ));
        }
        drop(control);
        self.require_source_complete(cx, view).await
    }

    async fn require_source_complete(&mut self, cx: &Context, view: &ImportView) -> Result<(), Refusal> {
        let last = cx.mysql_client.executed(TIMEOUT).await.map_err(local_failure)?;
        let source = self.source.state().await?;
        if !may_take_over(&source, &last) {
            self.point_source(cx, view, &source).await?;
            self.await_source(&last, REACH_TIMEOUT).await?;
        }
        if may_take_over(&self.source.state().await?, &last) {
            return Ok(());
        }
        Err(Refusal::new(
            format!("{} is writable, or has transactions that the cluster lacks", self.source),
            "see xenoncli status",
        ))
    }

    /// M6: opens the source. Its channel is removed first, so a source without one has passed the check already.
    async fn hand_back(&mut self, cx: &Context, view: &ImportView) -> Result<(), Refusal> {
        // The source may have lost its last transactions in a crash since the decision.
        if self.source.state().await?.channel.is_some() {
            self.require_source_complete(cx, view).await?;
            let removed = self.source.control().await?.remove_channel(CHANNEL_TIMEOUT).await;
            removed.map_err(|error| self.source.failure(error))?;
        }
        self.source.open(cx, self.record.plan.tasks.as_ref()).await?;
        if self.record.plan.tasks.is_none() {
            cx.events.push(EventKind::Warning, format!("import: {EVENTS_UNKNOWN}"));
        }
        self.set_stage(cx, ImportStage::Reverted).await?;
        // Clients that stay connected would go on reading old data.
        let mut control = cx.mysql_client.control(TIMEOUT).await.map_err(local_failure)?;
        control.kill_sessions(TIMEOUT).await.map(drop).map_err(local_failure)
    }

    /// Changes the stage, and waits until a majority has it.
    async fn set_stage(&mut self, cx: &Context, stage: ImportStage) -> Result<ImportView, Refusal> {
        self.stage = ask_node(cx, Some(Ask::Import(Some(stage)))).await?.stage;
        cx.importer.publish(Some(self));
        if self.stage != Some(stage) {
            return Err(leader_is_changing());
        }
        let view = settled(cx).await?;
        // Another leader may have changed the stage, and this node been elected again.
        if view.stage == Some(stage) { Ok(view) } else { Err(leader_is_changing()) }
    }
}

fn leader_is_changing() -> Refusal {
    Refusal::transient(
        "this node does not lead, or its last change is not complete",
        "see xenoncli status, and repeat the command",
    )
}

/// Waits until this node leads a cluster with an import, and a majority has its config.
async fn settled(cx: &Context) -> Result<ImportView, Refusal> {
    let until = Instant::now() + SETTLE_TIMEOUT;
    loop {
        let view = ask_node(cx, None).await?;
        if view.is_settled {
            return Ok(view);
        }
        if view.cluster.is_none() {
            return Err(Refusal::new("there was no cutover", "to give the import up: xenoncli import abort"));
        }
        if view.leads_in.is_none() || view.stage.is_none() || Instant::now() >= until {
            return Err(leader_is_changing());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Ends the import. The source stays closed.
pub(super) async fn finish(cx: &Context, mut import: Option<&mut Import>) -> Result<String, Refusal> {
    let view = ask_node(cx, None).await?;
    if view.cluster.is_some() && view.stage.is_none() {
        return Ok("no import is open".to_owned());
    }
    if settled(cx).await?.stage != Some(ImportStage::CutOver) {
        return Err(super::reverted());
    }
    if let Some(import) = &mut import {
        import.start_events(cx).await?;
    }
    if ask_node(cx, Some(Ask::Import(None))).await?.stage.is_some() {
        return Err(leader_is_changing());
    }
    let Some(import) = import else { return Ok("the import is finished".to_owned()) };
    let source = &import.source;
    let mut message =
        format!("the import is finished. Shut {source} down: it no longer gets the cluster's commits");
    if import.record.plan.has_way_back {
        let removed = async { source.client.control(TIMEOUT).await?.remove_channel(CHANNEL_TIMEOUT).await };
        if let Err(error) = removed.await {
            message = format!(
                "the import is finished, but the replication of {source} is not removed: {}",
                source.failure(error).what
            );
        }
    }
    if let Some(divergence) = &import.leader.divergence {
        message += &format!("\nWarning: {divergence}");
    }
    Ok(message)
}
