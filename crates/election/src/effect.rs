//! The outputs of the election core. The caller carries effects out in order.

use crate::event::Timer;
use crate::ids::{NodeId, Term, Ticket};
use crate::message::{LeaderInfo, Message};
use crate::record::Record;
use xenon_gtid::{GtidSet, Uuid};

/// An action that the core requests.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Effect {
    /// S1: save `record` durably, and only then carry out `then`. If the save fails, drop `then` and report
    /// [`crate::Event::SaveFailed`].
    ///
    /// The caller must not process another event during the save. A repeated vote request, for example, would be
    /// answered from state that is not on disk yet.
    Save {
        /// The whole durable state.
        record: Record,
        /// The effects that depend on it.
        then: Vec<Effect>,
    },
    /// Report [`crate::Event::Saved`] to the core: follows an [`Effect::Save`] that repeats a failed one.
    ReportSaved,
    /// Send a one-way message, which may be lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// V2, V3, V5: make the local mysqld unable to accept anything more from an older leader and to
    /// acknowledge anything more to a client; *then* read its position; answer [`crate::Event::Frozen`].
    Freeze {
        /// Comes back with the answer.
        ticket: Ticket,
        /// V3: the candidate's server. A receiver connected to it keeps running, because it acknowledges only to the
        /// candidate. Any other receiver is stopped.
        spare: Option<Uuid>,
    },
    /// T1: stop writes on the primary, or undo that after a timeout; answer [`crate::Event::Quiesced`].
    Quiesce {
        /// Comes back with the answer.
        ticket: Ticket,
    },
    /// T1: wait, with a timeout, until exactly `set` is applied; answer [`crate::Event::CaughtUp`].
    CatchUp {
        /// Comes back with the answer.
        ticket: Ticket,
        /// The old primary's final GTID set.
        set: GtidSet,
    },
    /// W2: fetch missing transactions from a member's log files and apply them, within time and size limits; answer
    /// [`crate::Event::Rescued`]. A freeze cancels the rescue, as does any directive except [`Directive::Hold`] and
    /// [`Directive::Fence`].
    Rescue {
        /// Comes back with the answer.
        ticket: Ticket,
        /// The member that has the transactions.
        from: NodeId,
        /// The transactions known to be missing, without markers.
        lacks: GtidSet,
    },
    /// Set the role of the local mysqld, until the next directive.
    Direct(Directive),
    /// (Re)start a timer.
    Arm {
        /// The timer.
        timer: Timer,
        /// How long it runs, in terms of the configured times.
        delay: Delay,
    },
    /// Stop a timer.
    Disarm(Timer),
    /// Answer an operator's request.
    Answer(Result<String, Refused>),
    /// Log an event.
    Note(Note),
}

/// The refusal of an operator's request.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Refused {
    /// The reason for the refusal.
    pub what: String,
    /// The suggested next step.
    pub hint: String,
    /// The same request may succeed in a moment.
    pub transient: bool,
}

impl Refused {
    pub(crate) fn new(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { what: what.into(), hint: hint.into(), transient: false }
    }

    pub(crate) fn transient(what: impl Into<String>, hint: &str) -> Self {
        Self { transient: true, ..Self::new(what, hint) }
    }
}

/// How long a timer runs, in the units of protocol.md section 11.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Delay {
    /// Random in [T, 2T) (V1); a low rank draws from the early part (V8).
    Election {
        /// 0 campaigns first.
        rank: u8,
    },
    /// The election timeout T.
    ElectionBase,
    /// No delay, as for a node that may resume its leadership or is the only voter.
    Now,
    /// The heartbeat interval.
    Heartbeat,
    /// V1: two to three heartbeat intervals, in which a reachable leader makes itself heard.
    LeaderContact,
    /// The lease, counted from the *first* time that this term's heartbeat round was sent. A round is resent when
    /// something changes.
    LeaseFrom {
        /// The round.
        round: u64,
    },
    /// T1: a short delay that lets clients commit first after a handover.
    ClientsFirst,
    /// The timeout of a planned handover.
    HandOver,
}

/// The required role of the local mysqld.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Directive {
    /// The node belongs to no cluster: leave mysqld alone.
    Unmanaged,
    /// Change nothing: leadership is being resumed, or no leader is known yet.
    Hold,
    /// L2: be the primary of `term`, commits waiting for `acknowledgements` replicas (L4).
    Lead {
        /// The leader's term: goes into the marker.
        term: Term,
        /// How many acknowledgements a commit waits for (W).
        acknowledgements: u32,
        /// C5: commits do not wait while no replica is connected, because every election needs this node.
        only_while_connected: bool,
        /// Writes are closed, for a handover (T1) or a revert (M6).
        closed: bool,
        /// T1: everything is applied, and the source has closed and voted for this node. Nothing more can arrive, so
        /// replication is stopped after opening.
        handed_over: bool,
    },
    /// D4: the lease is lost, the term is not: serve no client, and keep mysqld with its waiting commits as it is.
    Suspend {
        /// Why the leader is suspended.
        reason: String,
    },
    /// D: accept no writes, and no replication either until a leader is known.
    Fence {
        /// Why the server is fenced.
        reason: String,
    },
    /// F1: replicate from `leader`.
    Follow {
        /// The leader's term.
        term: Term,
        /// The leader.
        leader: NodeId,
        /// The host of the leader's mysqld.
        source_host: String,
        /// The port of the leader's mysqld.
        source_port: u16,
        /// Semi-sync replica side on (L4: voters only).
        acknowledge: bool,
    },
    /// F2: errant; stay read-only, do not follow.
    Invalid {
        /// The transactions that the leader lacks.
        errant: GtidSet,
    },
    /// Removed from the cluster: read-only, no replication, no acknowledgements (L4).
    Removed,
    /// Disabled by an operator: leave mysqld alone.
    Stopped,
}

/// An entry for the log, the event history and the counters.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Note {
    /// The other voters were asked for pre-votes.
    AskingPreVotes {
        /// The term that the election is for.
        term: Term,
        /// Why an election is held.
        why: String,
    },
    /// This node campaigns.
    Standing {
        /// The term of the campaign.
        term: Term,
        /// Why this node campaigns.
        why: String,
    },
    /// A vote came in.
    VoteReceived {
        /// The voter.
        from: NodeId,
        /// The term of the vote.
        term: Term,
        /// The number of votes with this one.
        votes: usize,
        /// The number of votes that elect a leader.
        needed: usize,
    },
    /// A vote was refused to this node.
    VoteRefused {
        /// The voter.
        from: NodeId,
        /// The term of the vote.
        term: Term,
        /// Why the voter refused.
        why: String,
    },
    /// This node gave its vote.
    VoteGranted {
        /// The candidate.
        to: NodeId,
        /// The term of the vote.
        term: Term,
    },
    /// This node refused its vote.
    VoteDenied {
        /// The candidate.
        to: NodeId,
        /// The term of the vote.
        term: Term,
        /// Why the vote was denied.
        why: String,
    },
    /// This node leads.
    Leading {
        /// The leader's term.
        term: Term,
        /// Leadership was resumed without an election (T3).
        resumed: bool,
    },
    /// D4: this node has lost its lease and serves no clients until it hears a majority, or of a newer term.
    Suspended {
        /// The term of the leader.
        term: Term,
        /// Why it has lost its lease.
        why: String,
    },
    /// This node has stepped down.
    SteppedDown {
        /// The term in which it led.
        term: Term,
        /// Why it steps down.
        why: String,
    },
    /// A leader was recognised.
    Following {
        /// The leader.
        leader: NodeId,
        /// The term of the leader.
        term: Term,
    },
    /// No leader is known any more.
    LeaderLost {
        /// The node that led.
        leader: NodeId,
        /// The term in which it led.
        term: Term,
    },
    /// W2: this node is fetching missing transactions from a member whose vote it needs.
    Rescuing {
        /// The member that has the transactions.
        from: NodeId,
        /// How many transactions are fetched.
        transactions: xenon_gtid::Count,
    },
    /// W2: the rescue has ended.
    Rescued {
        /// The member that had the transactions.
        from: NodeId,
        /// The reason when it failed.
        result: Result<(), String>,
    },
    /// This node would campaign, but may not.
    MayNotCampaign {
        /// Why this node may not campaign.
        why: String,
    },
    /// Errant transactions were found here, or are gone.
    Errant {
        /// The transactions that the leader lacks; empty when they are gone.
        errant: GtidSet,
    },
    /// The config changed.
    Config {
        /// A description of the change.
        what: String,
    },
    /// The progress of a handover.
    HandOver {
        /// A description of the step.
        what: String,
        /// The handover was aborted, and this node remains the leader.
        aborted: bool,
    },
    /// Something is wrong that an operator should know.
    Warning {
        /// A description of the problem.
        what: String,
        /// The name of a lasting problem, which its [`Note::Over`] repeats.
        topic: Option<&'static str>,
    },
    /// An earlier warning is resolved.
    Over {
        /// A description of the resolved problem.
        what: String,
        /// The name of the problem.
        topic: &'static str,
    },
}

/// The leader of the current term, as its heartbeats describe it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct KnownLeader {
    /// The node that leads.
    pub id: NodeId,
    /// The address and state of its mysqld.
    pub info: LeaderInfo,
}
