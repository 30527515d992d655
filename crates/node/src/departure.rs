//! T6: takes a stopping node out of service. The node gives notice, waits while the quorum depends on it, closes its client
//! ports, hands leadership over (`switchover/stop.rs`), and stays while its leader needs it.
//!
//! This only spares clients errors and pauses. Safety does not depend on it, so every wait has a bound.

use crate::archive::Archive;
use crate::switchover::drain::reachable_ports;
use crate::{Action, Context, Out};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::{Code, Envelope, EventKind, Reply, StopNotice, Warning};
use xenon_election::{Message, NodeId, Report, Standing, State};
use xenon_plan::stop_hold::{self, Presence};

/// The shortest notice of a node that stops its server. Nodes that stop together learn of each other in this time.
const NOTICE_HEARTBEATS: u64 = 3;
/// How long a node stays for a leader that needs it.
const NEEDED_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the last leader waits for the client ports of other stopping members: the limit of `client.drain`.
const OTHER_PORTS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a leader waits for the archive to get its last commits.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a former leader stays to vote for a successor, in election timeouts.
const SUCCESSOR_ELECTIONS: u32 = 3;
/// How long a hold outlasts the leader that has ordered it, in election timeouts. A cluster that has no leader for longer
/// has no quorum to lose.
const HOLD_ELECTIONS: u32 = 5;
/// How long a forced rollout suspends the hold. The agents of a release whose pods were not replaced then hold again.
const SKIP_HOLD_TIMEOUT: Duration = Duration::from_secs(3600);

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Phase {
    #[default]
    Serving,
    /// The node reports that it is not ready, but still accepts clients.
    Notice { until: Instant },
    /// The cluster would lose its quorum, so the node keeps running, at most until this time.
    Held { until: Instant },
    /// Sessions at the client ports finish their transactions.
    ClosingPorts,
    /// A leader without a successor stays open for transactions at the ports of other stopping members.
    AwaitingOtherPorts { until: Instant },
    /// A leader archives its last commits, because the other members may be stopping too.
    Archiving { until: Instant },
    /// A leader hands over. A node that is needed stays, at most until this time.
    Leaving { until: Instant },
}

/// This node's stop, and its knowledge of the other members that are stopping.
#[derive(Default)]
pub(crate) struct Departure {
    phase: Phase,
    is_unfit: bool,
    /// The cluster needs this node's vote or acknowledgements until then, unless a heartbeat says otherwise.
    needed_until: Option<Instant>,
    /// The leader holds this node until then, unless a heartbeat says otherwise.
    held_until: Option<Instant>,
    /// An operator has accepted the loss of the quorum until then.
    hold_skipped_until: Option<Instant>,
    stopping_members: BTreeMap<NodeId, StopNotice>,
}

impl Departure {
    /// Handles a stop signal, and returns whether the handover gets it. A repeated signal ends the current wait.
    #[must_use]
    pub(crate) fn on_stop(&mut self, cx: &Context, out: &mut Out, archive: &mut Archive) -> bool {
        let notice = notice(cx);
        match &mut self.phase {
            Phase::Serving if !notice.is_zero() => {
                out.log(
                    EventKind::Agent,
                    format!("stopping in {} ms: this node is no longer ready", notice.as_millis()),
                );
                self.phase = Phase::Notice { until: cx.now + notice };
            }
            Phase::Notice { until } | Phase::Held { until } => {
                *until = cx.now;
                self.hold_skipped_until = Some(cx.now + SKIP_HOLD_TIMEOUT);
            }
            Phase::Serving | Phase::AwaitingOtherPorts { .. } if archive.begin_flush(cx, out) => {
                self.phase = Phase::Archiving { until: cx.now + ARCHIVE_TIMEOUT };
            }
            Phase::Serving
            | Phase::ClosingPorts
            | Phase::AwaitingOtherPorts { .. }
            | Phase::Archiving { .. } => self.phase = Phase::Leaving { until: cx.now + NEEDED_TIMEOUT },
            Phase::Leaving { .. } => {}
        }
        matches!(self.phase, Phase::Leaving { .. })
    }

    /// Lets a forced rollout stop this node although that costs the quorum.
    pub(crate) fn skip_hold(&mut self, now: Instant) -> Reply {
        self.hold_skipped_until = Some(now + SKIP_HOLD_TIMEOUT);
        Reply::done("for the next hour, this node stops even if that costs the quorum")
    }

    pub(crate) fn on_ports_closed(&mut self, now: Instant) {
        if self.phase == Phase::ClosingPorts {
            self.phase = Phase::AwaitingOtherPorts { until: now + OTHER_PORTS_TIMEOUT };
        }
    }

    /// Runs in every turn. Returns whether the handover begins now.
    #[must_use]
    pub(crate) fn begin_leaving(&mut self, cx: &Context, out: &mut Out, archive: &mut Archive) -> bool {
        if let Phase::Archiving { until } = self.phase {
            let waits = cx.now < until && archive.is_flushing(cx);
            return !waits && self.on_stop(cx, out, archive);
        }
        let Phase::AwaitingOtherPorts { until } = self.phase else { return false };
        let has_clients =
            |id: &NodeId| self.stopping_members.get(id).is_some_and(|notice| notice.has_clients);
        let is_last_leader = cx.core.is_open_leader() && !cx.core.has_successor();
        let waits = is_last_leader && cx.now < until && reachable_ports(cx).iter().any(has_clients);
        !waits && self.on_stop(cx, out, archive)
    }

    /// Runs in every turn. Returns whether the election core needs a new view.
    #[must_use]
    pub(crate) fn check(&mut self, cx: &Context, out: &mut Out) -> bool {
        if cx.core.is_confirmed_leader() {
            self.note_hold(cx, self.holds(cx, cx.core.id()));
        }
        match self.phase {
            Phase::Serving => return false,
            Phase::Notice { until } if until <= cx.now && self.is_held(cx) => {
                self.phase =
                    Phase::Held { until: cx.now + Duration::from_millis(cx.config.mysql.stop_hold_ms) };
                out.log_warning(
                    "this node keeps running, because the cluster would lose its quorum without it",
                );
            }
            Phase::Notice { until } if until <= cx.now => self.close_ports(out),
            Phase::Held { .. } if !self.is_held(cx) => {
                out.log(EventKind::Agent, "the stop continues");
                self.close_ports(out);
            }
            Phase::Held { until } if until <= cx.now => {
                out.log_warning("mysql.stop-hold is over, so this node stops although the quorum needs it");
                self.close_ports(out);
            }
            _ => {}
        }
        if cx.core.state() == State::Leader {
            self.needed_until =
                cx.core.has_successor().then(|| cx.now + cx.clock.election() * SUCCESSOR_ELECTIONS);
        }
        // If the leader is lost during the notice, this node may be the only one with the last transactions.
        let is_unfit = match self.phase {
            Phase::Leaving { .. } => cx.config.mysql.stop_with_agent,
            // A hold can last for minutes, in which the cluster may need a successor or a donor.
            Phase::Held { .. } => false,
            _ => cx.core.followed().is_some(),
        };
        std::mem::replace(&mut self.is_unfit, is_unfit) != is_unfit
    }

    fn close_ports(&mut self, out: &mut Out) {
        self.phase = Phase::ClosingPorts;
        out.act(Action::ClosePorts);
    }

    fn can_be_held(&self, cx: &Context) -> bool {
        matches!(self.phase, Phase::Notice { .. } | Phase::Held { .. })
            && cx.config.mysql.stop_with_agent
            && cx.config.mysql.stop_hold_ms > 0
            && self.hold_skipped_until.is_none_or(|until| until <= cx.now)
    }

    fn is_held(&self, cx: &Context) -> bool {
        self.can_be_held(cx) && self.held_until.is_some_and(|until| cx.now < until)
    }

    /// Records the leader's decision. A release takes an election timeout, because a new leader has yet to hear its members.
    fn note_hold(&mut self, cx: &Context, is_held: bool) {
        let election = cx.clock.election();
        self.held_until = if is_held {
            Some(cx.now + election * HOLD_ELECTIONS)
        } else {
            self.held_until.map(|until| until.min(cx.now + election))
        };
    }

    /// Returns whether this leader holds a stopping member, which may be itself.
    pub(crate) fn holds(&self, cx: &Context, member: &NodeId) -> bool {
        let own = cx.core.id();
        let notice = |id: &NodeId| {
            if id == own { self.announcement(cx) } else { self.stopping_members.get(id).copied() }
        };
        let Some(config) = cx.core.config() else { return false };
        if !cx.leads() || notice(member).is_none() {
            return false;
        }
        let report =
            |id: &NodeId| cx.core.report_of(id).filter(|(_, is_heard)| *is_heard).map(|(report, _)| report);
        // A replica that is changing its source acknowledges again in a moment, and must not be released meanwhile.
        let runs = |id: &NodeId| {
            id == own || report(id).is_some_and(|it| it.position.is_some() || config.is_witness(id))
        };
        let presence = |id: &NodeId| match notice(id) {
            None if id == own || cx.core.supports_quorum(id) => Presence::Staying,
            Some(StopNotice { can_be_held: true, .. }) if runs(id) => Presence::Waiting,
            _ => Presence::Gone,
        };
        let mut voters: Vec<_> = config.voters().map(|id| (id, presence(id))).collect();
        // Holding the leader in place of a replica saves a switchover.
        voters.sort_by_key(|(id, _)| *id != own);
        let stays = |id: &NodeId| {
            let answers = id == own || report(id).is_some();
            answers && notice(id).is_none() && config.standing(id) != Some(Standing::Idle)
        };
        stop_hold::held(&voters, config.members.keys().any(stays)).contains(&member)
    }

    pub(crate) fn warning(&self, now: Instant) -> Option<Warning> {
        let Phase::Held { until } = self.phase else { return None };
        let minutes = until.saturating_duration_since(now).as_secs().div_ceil(60);
        Some(Code::StopHeld.warning(format!(
            "was asked to stop, and keeps running for up to {minutes} min because the cluster would lose its quorum; \
             bring the other voters back, or remove those that are gone: xenoncli cluster remove NODE"
        )))
    }

    pub(crate) fn wake_at(&self, now: Instant) -> Option<Instant> {
        match self.phase {
            Phase::Held { until } => self.held_until.filter(|at| *at > now).into_iter().chain([until]).min(),
            Phase::Notice { until } | Phase::AwaitingOtherPorts { until } | Phase::Archiving { until } => {
                Some(until)
            }
            _ => self.stays_until(now),
        }
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.phase != Phase::Serving
    }

    pub(crate) fn unfit_reason(&self) -> Option<String> {
        self.is_unfit.then(|| "its agent is stopping".to_owned())
    }

    /// Returns the end of the wait, while a node that is ready to leave stays for the cluster.
    pub(crate) fn stays_until(&self, now: Instant) -> Option<Instant> {
        let Phase::Leaving { until } = self.phase else { return None };
        Some(self.needed_until?.min(until)).filter(|at| *at > now)
    }

    /// Returns whether this node's server is about to shut down.
    pub(crate) fn stops_server(&self, cx: &Context) -> bool {
        self.has_begun() && cx.config.mysql.stop_with_agent
    }

    /// Returns the notice that accompanies this node's messages.
    pub(crate) fn announcement(&self, cx: &Context) -> Option<StopNotice> {
        let has_clients =
            matches!(self.phase, Phase::Notice { .. } | Phase::Held { .. } | Phase::ClosingPorts);
        self.stops_server(cx).then_some(StopNotice { has_clients, can_be_held: self.can_be_held(cx) })
    }

    pub(crate) fn on_message(&mut self, cx: &Context, envelope: &Envelope) {
        if let Some(notice) = envelope.stopping
            && cx.core.has_member(&envelope.from)
        {
            self.stopping_members.insert(envelope.from.clone(), notice);
        } else {
            self.stopping_members.remove(&envelope.from);
        }
        if matches!(envelope.message, Message::Heartbeat { term, .. } if term >= cx.core.record().term) {
            self.needed_until = envelope.needed.then(|| cx.now + cx.clock.election());
            self.note_hold(cx, envelope.held);
        }
    }

    /// Returns the reports of the members that this leader hears, except those that are stopping.
    pub(crate) fn staying_members<'a>(&self, cx: &Context<'a>) -> impl Iterator<Item = &'a Report> + use<'a> {
        let core = cx.core;
        let stopping: Vec<_> = self.stopping_members.keys().filter_map(|id| core.server_of(id)).collect();
        core.heard_reports()
            .filter(move |report| !stopping.contains(&(&*report.source_host, report.source_port)))
    }

    /// Returns whether this leader asks a stopping member to stay, because commits would wait without it.
    pub(crate) fn needs(&self, cx: &Context, member: &NodeId) -> bool {
        let Some(config) = cx.core.config() else { return false };
        // A new leader has yet to learn which members are stopping.
        let may_be_stopping =
            self.stopping_members.contains_key(member) || cx.core.server_of(member).is_none();
        if !may_be_stopping || !config.is_voter(member) || !cx.leads() {
            return false;
        }
        if self.stops_server(cx) || cx.core.is_handing_over() || !cx.core.is_open_leader() {
            return true;
        }
        let own = cx.server.observed().map(|server| server.server_uuid);
        let acknowledges =
            |it: &&Report| it.acknowledging && it.receives_from == own && !it.stuck && !it.history_pending;
        let required = config.acknowledgements() as usize;
        // C5: the only replica has no replacement to wait for, and commits continue without it.
        let is_replaceable = config.data_voters().count() > required + 1;
        is_replaceable && self.staying_members(cx).filter(acknowledges).count() < required
    }
}

fn notice(cx: &Context) -> Duration {
    let heartbeats = if cx.config.mysql.stop_with_agent { NOTICE_HEARTBEATS } else { 0 };
    Duration::from_millis(cx.config.client.stop_delay_ms.max(heartbeats * cx.config.timers().heartbeat_ms))
}
