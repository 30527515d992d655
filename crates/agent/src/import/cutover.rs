//! M2 to M4: the founder closes the source, and founds the cluster on its final set.
//!
//! Saving the first config is the decision. A founder that has closed the source and has no config opens it again.

use super::check::{candidate, status_of, unexpected};
use super::source::tasks_of;
use super::{Import, SEE_STATUS, TIMEOUT, ask_node, ask_others};
use crate::io::Context;
use std::time::{Duration, Instant};
use xenon_api::{EventKind, ImportRequest, Refusal, Response};
use xenon_election::Request as Ask;
use xenon_gtid::GtidSet;
use xenon_plan::brief;
use xenon_plan::import::write_paths::Closing;
use xenon_plan::import::{NotFinal, check_final, check_still};

/// Clients wait while running statements delay the closing, so it is given up after this.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// A source that an operator has closed must commit nothing for this long.
const STILL_FOR: Duration = Duration::from_millis(700);

impl Import {
    pub(super) async fn cut_over(&mut self, cx: &Context, dry_run: bool) -> Result<String, Refusal> {
        if ask_node(cx, None).await?.cluster.is_some() {
            return Ok("the cutover is over".to_owned());
        }
        let founder = &self.record.plan.founder;
        if *founder != cx.me {
            let refusal = Refusal::new("another node has started the import", format!("ask {founder}"));
            return Err(Refusal { ask: Some(founder.clone()), ..refusal });
        }
        self.reopen_after_failed_cutover(cx).await?;
        let is_closed = self.preflight(cx).await?;
        let variable = self.require_no_write_paths(is_closed).await?;
        if dry_run {
            return Ok(self.preview(&variable));
        }
        if !self.record.plan.is_controllable && !is_closed {
            let what = format!("{} accepts writes, and the agent cannot close it", self.source);
            return Err(Refusal::transient(
                what,
                format!("set {variable} there now, on a Galera cluster on this node last"),
            ));
        }
        let tasks = tasks_of(&self.source.client).await.map_err(|error| self.source.failure(error))?;
        self.update(cx, |record| record.plan.tasks = Some(tasks)).await?;
        self.share_plan(cx, &self.record.plan.nodes).await?;
        // A source that somebody else has closed is not opened after a failure.
        self.update(cx, |record| record.closes_source = !is_closed).await?;
        match self.close_and_found(cx).await {
            Ok(()) => Ok(format!(
                "{} is closed, and the cluster is founded on all of its transactions",
                self.source
            )),
            Err(refusal) => Err(self.give_up(cx, refusal).await),
        }
    }

    /// Checks that a cutover would be short. Returns whether the source is closed already.
    async fn preflight(&mut self, cx: &Context) -> Result<bool, Refusal> {
        for node in &self.record.plan.nodes {
            candidate(cx, node).await?;
        }
        let before = self.source.state().await?;
        let nodes = self.reach_everywhere(cx, &before.executed, false).await;
        let source = self.source.state().await?;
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
    async fn require_no_write_paths(&self, is_closed: bool) -> Result<String, Refusal> {
        let writers = self.source.writers().await?;
        let paths = writers.paths_after(Closing::of_source(self.record.plan.is_controllable));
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

    fn preview(&self, variable: &str) -> String {
        let plan = &self.record.plan;
        let source = &self.source;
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

    async fn close_and_found(&mut self, cx: &Context) -> Result<(), Refusal> {
        let is_controllable = self.record.plan.is_controllable;
        if is_controllable {
            self.source.close(CLOSE_TIMEOUT).await?;
        }
        let last = self.source.state().await?.executed;
        let still_until = Instant::now() + STILL_FOR;
        let nodes = self.reach_everywhere(cx, &last, true).await?;
        if !is_controllable {
            tokio::time::sleep_until(still_until.into()).await;
            self.require_no_prepared_xa().await?;
        }
        check_final(&last, &nodes, &self.source.state().await?).map_err(not_final)?;
        let plan = &self.record.plan;
        let others = plan.nodes.iter().chain(&plan.witnesses).filter(|id| !plan.voters.contains(id));
        let ask = Ask::CutOver {
            cluster: plan.id,
            voters: plan.voters.clone(),
            joining: others.cloned().collect(),
        };
        let view = ask_node(cx, Some(ask)).await?;
        self.stage = view.stage;
        if view.cluster.is_none() {
            return Err(Refusal::new("the cluster could not be founded", "see xenoncli events"));
        }
        cx.events.push(EventKind::Config, format!("import: {} is closed at {}", self.source, brief(&last)));
        Ok(())
    }

    /// MySQL commits a prepared XA transaction in spite of `read_only`.
    async fn require_no_prepared_xa(&self) -> Result<(), Refusal> {
        let failure = |error| self.source.failure(error);
        let client = &self.source.client;
        if !client.server_dialect(TIMEOUT).await.map_err(failure)?.commits_xa_while_read_only()
            || client.prepared_xa(TIMEOUT).await.map_err(failure)?.is_empty()
        {
            return Ok(());
        }
        Err(Refusal::transient(
            "XA transactions are prepared on the source",
            "commit them, or roll them back",
        ))
    }

    /// Returns each node's position once it has reached `set`.
    async fn reach_everywhere(
        &mut self,
        cx: &Context,
        set: &GtidSet,
        is_final: bool,
    ) -> Result<Vec<(String, GtidSet)>, Refusal> {
        let nodes = self.record.plan.nodes.clone();
        let request = ImportRequest::Reach { id: self.record.plan.id, set: set.clone(), is_final };
        let (own, others) =
            tokio::join!(self.reach(cx, set, is_final), ask_others(cx, &nodes, request, TIMEOUT));
        let own =
            own.map_err(|refusal| Refusal { what: format!("{}: {}", cx.me, refusal.what), ..refusal })?;
        let mut positions = vec![(cx.me.to_string(), own)];
        for (node, answer) in others {
            let Response::ImportPosition { executed } = answer? else { return Err(unexpected(&node)) };
            positions.push((node.to_string(), executed));
        }
        Ok(positions)
    }

    /// Undoes a cutover that has failed, and adds the state of the source to its reason.
    async fn give_up(&mut self, cx: &Context, refusal: Refusal) -> Refusal {
        let has_closed = self.record.closes_source;
        let state = match self.reopen_after_failed_cutover(cx).await {
            Ok(()) if has_closed => "The source accepts writes again".to_owned(),
            Ok(()) => "The source is still read-only".to_owned(),
            Err(failure) => {
                format!("The source may still be closed, and the agent keeps trying: {}", failure.what)
            }
        };
        self.follower.resume();
        ask_others(cx, &self.record.plan.nodes, ImportRequest::Resume, TIMEOUT).await;
        // Each attempt costs the clients a pause, so only the operator repeats one.
        let transient = refusal.transient && !has_closed;
        Refusal { what: format!("the cutover was given up: {}. {state}", refusal.what), transient, ..refusal }
    }

    /// M4: opens the source if this node may have closed it, and has founded nothing.
    pub(super) async fn reopen_after_failed_cutover(&mut self, cx: &Context) -> Result<(), Refusal> {
        if !self.record.closes_source || ask_node(cx, None).await?.cluster.is_some() {
            return Ok(());
        }
        // The others may have given this node up, and imported again.
        let is_member = async |node| {
            let status = tokio::time::timeout(STILL_FOR, status_of(cx, node)).await;
            status.is_ok_and(|status| status.is_ok_and(|status| status.cluster.is_some()))
        };
        let mut answers = Vec::new();
        for node in &self.record.plan.nodes {
            answers.push(is_member(node));
        }
        if futures_util::future::join_all(answers).await.contains(&true) {
            return Err(Refusal::new(
                "the source stays closed, because other nodes have formed a cluster",
                SEE_STATUS,
            ));
        }
        self.source.open(cx, self.record.plan.tasks.as_ref()).await?;
        self.update(cx, |record| record.closes_source = false).await
    }
}

/// The refusal is not transient, because a repeated attempt could succeed between two commits of the same writer.
fn not_final(error: NotFinal) -> Refusal {
    Refusal::new(error.to_string(), "find what still writes to the source, and repeat the command")
}
