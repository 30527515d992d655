//! T6: takes a stopping node out of service. The node gives notice, closes its client ports, hands leadership over
//! (`switchover/stop.rs`), and stays while its leader needs it.
//!
//! This only spares clients errors and pauses. Safety does not depend on it, so every wait has a bound.

use crate::archive::Archive;
use crate::switchover::drain::reachable_ports;
use crate::{Action, Context, Out};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::{Envelope, EventKind, StopNotice};
use xenon_election::{Message, NodeId, Report, State};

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

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Phase {
    #[default]
    Serving,
    /// The node reports that it is not ready, but still accepts clients.
    Notice { until: Instant },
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
            Phase::Notice { until } => *until = cx.now,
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
        match self.phase {
            Phase::Serving => return false,
            Phase::Notice { until } if until <= cx.now => {
                self.phase = Phase::ClosingPorts;
                out.act(Action::ClosePorts);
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
            _ => cx.core.followed().is_some(),
        };
        std::mem::replace(&mut self.is_unfit, is_unfit) != is_unfit
    }

    pub(crate) fn wake_at(&self, now: Instant) -> Option<Instant> {
        match self.phase {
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
        let has_clients = matches!(self.phase, Phase::Notice { .. } | Phase::ClosingPorts);
        self.stops_server(cx).then_some(StopNotice { has_clients })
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
