//! Performs the IO of the cutover and the revert, whose steps are in `xenon_node::import`.

use super::check::{candidate, require_accepted, status_of, unexpected};
use super::source::{Source, start_tasks, tasks_of};
use super::{CHANNEL_TIMEOUT, Import, TIMEOUT, ask_node, ask_others, local_failure};
use crate::io::Context;
use std::time::{Duration, Instant};
use xenon_api::{EventKind, ImportPlan, ImportRequest, Refusal, Response};
use xenon_election::{NodeId, Request};
use xenon_gtid::GtidSet;
use xenon_mysql::{Applied, PeerTls};
use xenon_node::import::{ImportHost, ImportSource, ImportView, OwnServer, WayBack};
use xenon_plan::import::SourceState;
use xenon_plan::import::write_paths::Writers;
use xenon_plan::observation::SourceAddress;
use xenon_plan::primary_tasks::PrimaryTasks;

/// A waiting cutover is repeated several times a second, which must not flood the source with checks.
const SETTINGS_VALID_FOR: Duration = Duration::from_secs(60);

pub(super) struct AgentHost<'a> {
    cx: &'a Context,
    import: &'a mut Import,
}

impl Import {
    pub(super) fn host<'a>(&'a mut self, cx: &'a Context) -> AgentHost<'a> {
        AgentHost { cx, import: self }
    }
}

impl AgentHost<'_> {
    fn source(&self) -> &Source {
        &self.import.source
    }
}

impl ImportSource for AgentHost<'_> {
    async fn source_state(&self) -> Result<SourceState, Refusal> {
        self.source().state().await
    }

    async fn source_writers(&self) -> Result<Writers, Refusal> {
        self.source().writers().await
    }

    async fn source_tasks(&self) -> Result<PrimaryTasks, Refusal> {
        tasks_of(&self.source().client).await.map_err(|error| self.source().failure(error))
    }

    async fn can_source_commit_xa(&self) -> Result<bool, Refusal> {
        let failure = |error| self.source().failure(error);
        let client = &self.source().client;
        if !client.server_dialect(TIMEOUT).await.map_err(failure)?.commits_xa_while_read_only() {
            return Ok(false);
        }
        Ok(!client.prepared_xa(TIMEOUT).await.map_err(failure)?.is_empty())
    }

    async fn close_source(&self, bound: Duration) -> Result<(), Refusal> {
        self.source().close(bound).await
    }

    async fn is_source_fully_closed(&self) -> Result<bool, Refusal> {
        self.source().control().await?.is_fully_closed().await.map_err(|error| self.source().failure(error))
    }

    async fn open_source(&self, tasks: Option<&PrimaryTasks>) -> Result<(), Refusal> {
        self.source().open(self.cx, tasks).await
    }

    async fn point_source(&self, from: &SourceAddress) -> Result<(), Refusal> {
        // The CA file of the members is not on the source's host.
        let tls = if self.cx.replication_tls.is_on() { PeerTls::Unverified } else { PeerTls::Off };
        let password = self.cx.replication_password();
        let mut control = self.source().control().await?;
        let pointed =
            control.follow_asynchronously(from, &self.cx.replication_user, &password, &tls, CHANNEL_TIMEOUT);
        pointed.await.map_err(|error| self.source().failure(error))
    }

    async fn source_reaches(&self, position: &GtidSet, timeout: Duration) -> Result<bool, Refusal> {
        let reached = self.source().control().await?.reach(position, timeout).await;
        Ok(reached.map_err(|error| self.source().failure(error))? == Applied::Applied)
    }

    async fn remove_source_channel(&self) -> Result<(), Refusal> {
        let removed = self.source().control().await?.remove_channel(CHANNEL_TIMEOUT).await;
        removed.map_err(|error| self.source().failure(error))
    }
}

impl ImportHost for AgentHost<'_> {
    fn me(&self) -> &NodeId {
        &self.cx.me
    }

    fn own_address(&self) -> SourceAddress {
        SourceAddress { host: self.cx.config.replication_host().to_owned(), port: self.cx.config.mysql.port }
    }

    fn now(&self) -> Instant {
        Instant::now()
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }

    fn log(&self, kind: EventKind, text: String) {
        self.cx.events.push(kind, text);
    }

    fn plan(&self) -> &ImportPlan {
        &self.import.record.plan
    }

    async fn save_tasks(&mut self, tasks: Option<PrimaryTasks>) -> Result<(), Refusal> {
        self.import.update(self.cx, |record| record.plan.tasks = tasks).await
    }

    fn closes_source(&self) -> bool {
        self.import.record.closes_source
    }

    async fn save_closes_source(&mut self, closes_source: bool) -> Result<(), Refusal> {
        self.import.update(self.cx, |record| record.closes_source = closes_source).await
    }

    fn way_back(&mut self) -> &mut WayBack {
        &mut self.import.leader
    }

    async fn ask_node(&mut self, request: Option<Request>) -> Result<ImportView, Refusal> {
        let view = ask_node(self.cx, request).await?;
        if self.import.stage != view.stage {
            self.import.stage = view.stage;
            self.cx.importer.publish(Some(self.import));
        }
        Ok(view)
    }

    async fn share_plan(&self, nodes: &[NodeId]) -> Result<(), Refusal> {
        let request = ImportRequest::Join { plan: Box::new(self.plan().clone()), may_begin: false };
        let answers = ask_others(self.cx, nodes, request, TIMEOUT).await;
        answers.into_iter().try_for_each(|(_, answer)| answer.map(drop))
    }

    async fn require_candidate(&self, node: &NodeId) -> Result<(), Refusal> {
        candidate(self.cx, node).await.map(drop)
    }

    async fn require_accepted_settings(&mut self) -> Result<(), Refusal> {
        let is_recent = self.import.settings_checked_at.is_some_and(|at| at.elapsed() < SETTINGS_VALID_FOR);
        // An import that was stored before 0.4.0 has compared no settings at its start, and must be able to end.
        let Some(accepted) = &self.plan().accepted else { return Ok(()) };
        if !is_recent {
            Box::pin(require_accepted(self.cx, self.plan(), accepted)).await?;
            self.import.settings_checked_at = Some(Instant::now());
        }
        Ok(())
    }

    async fn has_any_cluster(&self, timeout: Duration) -> bool {
        let mut questions = Vec::new();
        for node in &self.plan().nodes {
            questions.push(tokio::time::timeout(timeout, status_of(self.cx, node)));
        }
        let answers = futures_util::future::join_all(questions).await;
        answers.into_iter().flatten().flatten().any(|status| status.cluster.is_some())
    }

    async fn reach_everywhere(
        &mut self,
        set: &GtidSet,
        is_final: bool,
    ) -> Result<Vec<(String, GtidSet)>, Refusal> {
        let cx = self.cx;
        let nodes = self.plan().nodes.clone();
        let request = ImportRequest::Reach { id: self.plan().id, set: set.clone(), is_final };
        let (own, others) =
            tokio::join!(self.import.reach(cx, set, is_final), ask_others(cx, &nodes, request, TIMEOUT));
        let own =
            own.map_err(|refusal| Refusal { what: format!("{}: {}", cx.me, refusal.what), ..refusal })?;
        let mut positions = vec![(cx.me.to_string(), own)];
        for (node, answer) in others {
            let Response::ImportPosition { executed } = answer? else { return Err(unexpected(&node)) };
            positions.push((node.to_string(), executed));
        }
        Ok(positions)
    }

    async fn resume_following(&mut self) {
        self.import.follower.resume();
        ask_others(self.cx, &self.plan().nodes, ImportRequest::Resume, TIMEOUT).await;
    }

    async fn own_server(&self) -> Result<OwnServer, Refusal> {
        let server = self.cx.mysql_client.observe(TIMEOUT).await.map_err(local_failure)?;
        Ok(OwnServer {
            server_uuid: server.server_uuid,
            is_writable: server.is_writable(),
            executed: server.executed,
        })
    }

    async fn own_position(&self) -> Result<GtidSet, Refusal> {
        self.cx.mysql_client.executed(TIMEOUT).await.map_err(local_failure)
    }

    async fn own_tasks(&self) -> Result<PrimaryTasks, Refusal> {
        tasks_of(&self.cx.mysql_client).await.map_err(local_failure)
    }

    async fn start_own_tasks(&self, tasks: &PrimaryTasks) -> Result<(), Refusal> {
        start_tasks(self.cx, &self.cx.mysql_client, tasks).await.map_err(local_failure)
    }

    async fn close_own_server(&self, bound: Duration) -> Result<(), Refusal> {
        let mut control = self.cx.mysql_client.control(TIMEOUT).await.map_err(local_failure)?;
        let closed = control.close_for_handover(bound).await.map_err(local_failure)?;
        closed.map(drop).map_err(|why| {
            Refusal::new(
                format!("the primary cannot be closed: {why}"),
                "end that work, and repeat the command",
            )
        })
    }

    async fn end_own_sessions(&self) -> Result<(), Refusal> {
        let mut control = self.cx.mysql_client.control(TIMEOUT).await.map_err(local_failure)?;
        control.kill_sessions(TIMEOUT).await.map(drop).map_err(local_failure)
    }
}
