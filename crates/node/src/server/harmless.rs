//! F2: finds harmless transactions, which are local transactions that change no rows.
//!
//! Even a read-only replica logs FLUSH and similar statements, which maintenance jobs run on all hosts at once. The
//! node classifies new transactions from the binary log before it reports them to the election core.

use super::Server;
use super::local::Local;
use super::repair::own_writes_since;
use super::xa_decisions::XaDecisions;
use crate::{Action, Out, ScanScope, ServerContext};
use std::time::{Duration, Instant};
use xenon_api::EventKind;
use xenon_election::{Event, Message, NodeId, Position, Refusal, Ticket};
use xenon_gtid::{GtidSet, Uuid, mariadb};
use xenon_plan::observation::ServerState;
use xenon_plan::takeover::{OwnHistory, lets_its_source_lead, may_stay, source};
use xenon_plan::{BinlogPosition, Classification, HostError, LogPaths, Search, brief};

/// The delay before searching again for transactions that may have been only in the relay log.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The limit on GTID intervals in the harmless set, which every report to the leader includes. A server that alternates
/// between real and harmless transactions is accepting client writes and needs an operator.
const INTERVALS_MAX: usize = 1_000;

/// In the first election, replicas wait this long for the agent of the existing primary.
const PRIMARY_FIRST_WINDOW: Duration = Duration::from_secs(10);

/// The classification of local transactions by whether they change rows.
#[derive(Default)]
pub(crate) struct HarmlessTransactions {
    /// Transactions that change no rows.
    found: GtidSet,
    /// Transactions that do change rows.
    others: GtidSet,
    pub(crate) xa_decisions: XaDecisions,
    /// The candidate that asked for a vote last.
    candidate: Option<Candidate>,
    pre_cluster: PreClusterState,
    /// Transactions that wait for a scan, such as those for which a candidate was refused.
    queued: GtidSet,
    /// MariaDB: the transactions that an operation may have removed since the last observation.
    removed: GtidSet,
    /// The refused end of the binary log that was last queued for reading.
    refused_tail: GtidSet,
    own: Option<OwnTransactions>,
    /// The number of pending scans of recent transactions. Reports to the election core wait for them.
    recent_scans: u32,
    /// A scan of the whole binary log is running.
    full_scan_running: bool,
    retry_at: Option<Instant>,
    /// A frozen position that is withheld from the election core until its new transactions are classified.
    frozen: Option<(Ticket, GtidSet)>,
}

struct Candidate {
    id: NodeId,
    position: Position,
    server_uuid: Option<Uuid>,
}

/// The state of a replica that was already replicating before the cluster's first election.
#[derive(Default)]
struct PreClusterState {
    /// The `server_uuid` of its source.
    source: Option<Uuid>,
    /// The server's own transactions from before the first election.
    own: GtidSet,
    /// The transactions that the source lacks.
    lacked: GtidSet,
    /// The transactions that were written to set up the server.
    set_up: GtidSet,
}

/// The server's own transactions at the last observation.
struct OwnTransactions {
    uuid: Uuid,
    gtids: GtidSet,
    /// `super_read_only` was on, so later transactions come from maintenance statements.
    closed: bool,
    /// The binlog end positions at the last two observations, oldest first. The GTID set is read before the position,
    /// so a transaction that is missing from the set may precede that position.
    ends: Option<(BinlogPosition, BinlogPosition)>,
}

impl HarmlessTransactions {
    /// Returns the harmless transactions, or none if they are too many to report.
    pub(super) fn known(&self) -> GtidSet {
        if self.found.intervals().count() > INTERVALS_MAX { GtidSet::new() } else { self.found.clone() }
    }

    /// Returns whether observations must wait for a scan of recent transactions.
    pub(super) fn is_scanning_recent(&self) -> bool {
        self.recent_scans > 0
    }

    /// Notes that an operation is about to remove these transactions from the binary log.
    pub(super) fn expect_removal(&mut self, gtids: &GtidSet) {
        self.removed.union_with(gtids);
    }

    /// Queues the refused end of the binary log for an immediate scan, unless the same set was queued last.
    fn queue_refused_tail(&mut self, tail: GtidSet) {
        if tail != self.refused_tail {
            self.queued.union_with(&tail);
            self.refused_tail = tail;
            self.retry_at = None;
        }
    }

    /// MariaDB gives the number of a removed transaction to the next local write, which may change rows. Drops the
    /// verdicts on such numbers, and returns those that the server has again or still has.
    fn drop_stale_verdicts(&mut self, executed: &GtidSet) -> GtidSet {
        let removed = std::mem::take(&mut self.removed);
        if !removed.is_empty() {
            self.refused_tail = GtidSet::new();
            self.retry_at = None;
        }
        self.found = self.found.intersect(executed).subtract(&removed);
        self.others = self.others.intersect(executed);
        removed.intersect(executed)
    }

    fn unclassified(&self, gtids: &GtidSet) -> GtidSet {
        gtids.subtract(&self.found).subtract(&self.others)
    }

    /// Returns the server's own new transactions in `executed`, and the binlog position to scan from.
    fn new_local_writes(&self, executed: &GtidSet) -> Option<(GtidSet, BinlogPosition)> {
        let own = self.own.as_ref().filter(|own| own.closed)?;
        let new = self.unclassified(&executed.only_uuid(&own.uuid).subtract(&own.gtids));
        let (from, _) = own.ends.clone()?;
        (!new.is_empty()).then_some((new, from))
    }

    fn record_own(&mut self, state: &ServerState) {
        let end = BinlogPosition { file: state.binlog_file.clone(), position: state.binlog_position };
        let previous_ends =
            self.own.take().filter(|own| own.uuid == state.server_uuid).and_then(|own| own.ends);
        // A short observation does not show where the log ends.
        let ends = match previous_ends {
            known if end.file.is_empty() => known,
            Some((_, last)) => Some((last, end)),
            None => Some((end.clone(), end)),
        };
        let gtids = state.executed.only_uuid(&state.server_uuid);
        self.own =
            Some(OwnTransactions { uuid: state.server_uuid, gtids, closed: state.super_read_only, ends });
    }

    /// Returns the harmless set. MariaDB reports only each server's last sequence number, so there a server's
    /// transactions count only if the last one is known to be harmless.
    fn confirmed_harmless(&self, local: &Local) -> GtidSet {
        let known = self.known();
        let Some(server) = local.server().filter(|server| server.has_ordered_gtids) else {
            return known;
        };
        let ends_harmlessly = |uuid: &Uuid| known.last_number(uuid) >= server.executed.last_number(uuid);
        known
            .uuids()
            .filter(ends_harmlessly)
            .fold(GtidSet::new(), |confirmed, uuid| confirmed.union(&known.only_uuid(&uuid)))
    }

    /// Records the server's source and its own transactions, until the cluster's first election.
    pub(crate) fn record_source(&mut self, cx: &ServerContext, state: &ServerState) {
        if cx.core.config().is_none_or(|config| config.id.term == 0) {
            self.pre_cluster.source = source(state).or(self.pre_cluster.source);
            self.pre_cluster.own = state.executed.only_uuid(&state.server_uuid);
        }
    }

    /// Classifies the new local transactions in each raw observation.
    pub(super) fn find_harmless(
        &mut self,
        cx: &ServerContext,
        paths: Option<&LogPaths>,
        out: &mut Out,
        state: &ServerState,
    ) {
        self.record_source(cx, state);
        if state.has_ordered_gtids {
            let reused = self.drop_stale_verdicts(&state.executed);
            if !reused.is_empty() {
                self.read_binlog(paths, out, reused, Search::Everywhere, ScanScope::Recent);
            }
        }
        let new_local_writes =
            if state.super_read_only { self.new_local_writes(&state.executed) } else { None };
        self.record_own(state);
        if let Some((new, from)) = new_local_writes {
            self.read_binlog(paths, out, new, Search::Since(from), ScanScope::Recent);
        }
    }

    /// V2, V3: reports the frozen position once its new transactions are classified. Unclassified, they could veto a
    /// candidate.
    #[must_use]
    pub(super) fn on_position(
        &mut self,
        local: &Local,
        paths: Option<&LogPaths>,
        out: &mut Out,
        ticket: Ticket,
        result: Result<GtidSet, String>,
    ) -> Option<Event> {
        if let Ok(received) = &result {
            // Observations start this scan for a running server, but a dead server has none.
            if local.server.is_none()
                && let Some((new, from)) = self.new_local_writes(received)
            {
                self.read_binlog(paths, out, new, Search::Since(from), ScanScope::Recent);
            }
            if self.is_scanning_recent() {
                self.frozen = Some((ticket, received.clone()));
                return None;
            }
        }
        Some(Event::Frozen { ticket, result })
    }

    /// V3: queues a scan of the transactions that a refused candidate lacks. If they are harmless, they do not block
    /// the next vote.
    pub(crate) fn classify_after_refusal(&mut self, to: &NodeId, message: &Message) {
        let Message::VoteReply { refusal: Some(Refusal::Behind { mine, .. }), .. } = message else { return };
        let Some(candidate) = self.candidate.take_if(|candidate| candidate.id == *to) else { return };
        let lacked = candidate.position.lacks(mine);
        if candidate.server_uuid.is_some() && candidate.server_uuid == self.pre_cluster.source {
            self.pre_cluster.lacked.union_with(&lacked);
        }
        self.queued.union_with(&self.unclassified(&lacked));
        self.retry_at = None;
    }

    /// Queues a scan of the local transactions that a voter lacks which has refused this node. That voter campaigns next.
    pub(super) fn classify_for_voter(&mut self, local: &Local, message: &Message) {
        let Message::VoteReply { refusal: Some(Refusal::Behind { mine: theirs, .. }), .. } = message else {
            return;
        };
        let Some(server) = local.server() else { return };
        let lacked = server.executed.only_uuid(&server.server_uuid).subtract(&theirs.data);
        self.queued.union_with(&self.unclassified(&lacked));
    }

    /// F2: accepts local transactions that predate the cluster and that the original primary never had. This works
    /// under any leader, because this agent may have started last.
    fn accept_own_history(&mut self, cx: &ServerContext, local: &mut Local, out: &mut Out) {
        let pre_cluster = &mut self.pre_cluster;
        if pre_cluster.source.is_some() && cx.core.followed().is_some() {
            pre_cluster.lacked.union_with(&cx.core.unexplained().intersect(&pre_cluster.own));
        }
        let (Some(server), PreClusterState { lacked, set_up, .. }) = (&local.server, &self.pre_cluster)
        else {
            return;
        };
        let history = OwnHistory { uuid: &server.server_uuid, lacked, set_up, purged: &server.purged };
        let accepted = may_stay(history).subtract(&self.found);
        if accepted.is_empty() {
            return;
        }
        self.found.union_with(&accepted);
        local.observe_soon = true;
        out.log(
            EventKind::Config,
            format!(
                "{} transaction(s) from before the cluster stay on this server only: the primary never had them, and \
                 nothing is copied ({})",
                accepted.counted(),
                brief(&accepted)
            ),
        );
    }

    /// Returns the transactions for a scan of the whole binary log. The set is empty if no scan is due.
    fn transactions_to_scan(&self, cx: &ServerContext, local: &Local) -> GtidSet {
        // After an agent restart, local transactions that block the relay log may be unclassified.
        let blocking = if cx.core.followed().is_none() { written_as_replica(local) } else { GtidSet::new() };
        if cx.leads() && blocking.is_empty() {
            return GtidSet::new();
        }
        let unexplained = cx.core.unexplained().union(&blocking);
        let has_nothing_to_scan = unexplained.is_empty() && self.queued.is_empty();
        if has_nothing_to_scan || self.retry_at.is_some_and(|at| at > cx.now) {
            return GtidSet::new();
        }
        let unclassified = self.unclassified(&unexplained.union(&self.queued));
        match local.server() {
            // Unapplied transactions are not in the binary log yet.
            Some(server) => unclassified.intersect(&server.executed),
            None => unclassified,
        }
    }

    fn read_binlog(
        &mut self,
        paths: Option<&LogPaths>,
        out: &mut Out,
        wanted: GtidSet,
        search: Search,
        reading: ScanScope,
    ) {
        let Some(paths) = paths.cloned() else { return };
        match reading {
            ScanScope::Recent => self.recent_scans += 1,
            ScanScope::Full => self.full_scan_running = true,
        }
        out.act(Action::ClassifyTransactions { reading, paths: Box::new(paths), wanted, search });
    }

    /// Records a scan result. Returns whether all scans that the election core waits for have finished.
    #[must_use]
    pub(super) fn on_classified(
        &mut self,
        cx: &ServerContext,
        local: &mut Local,
        out: &mut Out,
        reading: ScanScope,
        classification: Result<Classification, HostError>,
    ) -> bool {
        match reading {
            ScanScope::Recent => self.recent_scans = self.recent_scans.saturating_sub(1),
            ScanScope::Full => self.full_scan_running = false,
        }
        match classification {
            Ok(Classification { harmless: found, others, set_up, xa_decisions }) => {
                self.xa_decisions.add(cx.now, xa_decisions);
                self.found.union_with(&found);
                self.others.union_with(&others);
                self.pre_cluster.set_up.union_with(&set_up);
                self.accept_own_history(cx, local, out);
            }
            // The transactions count as errant then, and the status names them.
            Err(why) => {
                out.warn(format!("the binary log does not show whether transactions change rows: {why}"));
            }
        }
        if reading == ScanScope::Full {
            self.queued = GtidSet::new();
            self.retry_at = Some(cx.now + RETRY_INTERVAL);
        }
        !self.is_scanning_recent()
    }

    /// Returns the frozen position that was withheld during the scan.
    pub(crate) fn take_position(&mut self) -> Option<Event> {
        let (ticket, received) = self.frozen.take()?;
        Some(Event::Frozen { ticket, result: Ok(received) })
    }

    pub(crate) fn record_candidate(&mut self, id: &NodeId, position: &Position, server_uuid: Option<Uuid>) {
        self.candidate = Some(Candidate { id: id.clone(), position: position.clone(), server_uuid });
    }
}

impl Server {
    /// F2: returns the harmless transactions that only this server has.
    pub(super) fn harmless_here(&self, cx: &ServerContext) -> GtidSet {
        if self.is_repairing(cx) {
            // C6: their rows reach the other members with the rebuild.
            return self.writes_in_applied_term().unwrap_or_else(|| written_as_replica(&self.local));
        }
        let known = self.harmless.confirmed_harmless(&self.local);
        if let Some((_, leader)) = cx.core.followed() {
            let lacked = known.subtract(&leader.received);
            // The leader may not have reported its own latest transactions, such as its marker.
            return leader.server_uuid.map(|uuid| lacked.without_uuid(&uuid)).unwrap_or_default();
        }
        known.intersect(&written_as_replica(&self.local))
    }

    /// MariaDB: returns whether a row written here will stop the applier, which may not have run since a restart.
    pub(crate) fn own_write_blocks_relay_log(&self) -> bool {
        !self.harmless.known().contains_set(&written_as_replica(&self.local))
    }

    /// V8: returns why this node does not campaign yet in the cluster's first election.
    pub(super) fn lets_its_source_lead(&self, cx: &ServerContext) -> Option<String> {
        let is_early = cx.now - cx.agent.began < PRIMARY_FIRST_WINDOW && cx.core.has_never_had_a_leader();
        if !is_early {
            return None;
        }
        lets_its_source_lead(self.local.server()?)
    }

    /// Scans unexplained transactions that may be harmless. Runs at the end of every turn.
    pub(crate) fn check_harmless(&mut self, cx: &ServerContext, out: &mut Out) {
        self.harmless.accept_own_history(cx, &mut self.local, out);
        self.harmless.xa_decisions.check(cx, out, self.local.server(), &self.harmless.others);
        self.track_binlog_reset(cx);
        if self.harmless.full_scan_running {
            return;
        }
        if let Some(tail) = self.refused_tail(cx) {
            self.harmless.queue_refused_tail(tail);
        }
        let wanted = self.harmless.transactions_to_scan(cx, &self.local);
        if !wanted.is_empty() {
            self.harmless.read_binlog(self.logs.paths(), out, wanted, Search::Everywhere, ScanScope::Full);
        }
    }
}

/// MariaDB: returns this server's own transactions since the start of its relay log's last unapplied term. Only the
/// leader writes in a term, so the server wrote these as a replica.
fn written_as_replica(local: &Local) -> GtidSet {
    if let Some(server) = local.server()
        && server.has_ordered_gtids
        && let Some(term) = mariadb::last_term(&server.unapplied())
    {
        own_writes_since(server, term)
    } else {
        GtidSet::new()
    }
}
