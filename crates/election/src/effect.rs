//! What the core asks for. Whoever runs the core carries effects out in order.

use crate::event::Timer;
use crate::ids::{NodeId, Term, Ticket};
use crate::message::{LeaderInfo, Message};
use crate::record::Record;
use xenon_gtid::{GtidSet, Uuid};

/// One thing that the core wants done.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Effect {
    /// S1: put `record` on disk; only when it is there do `then`. If it cannot be saved, drop `then` and
    /// report [`crate::Event::SaveFailed`]. That an answer waits for the disk is data here, not a habit of
    /// the agent. No other event is stepped before the save has ended: a repeated vote request, say, would be
    /// answered at once out of memory that the disk does not have yet.
    Save {
        /// The whole durable state.
        record: Record,
        /// The effects that depend on it.
        then: Vec<Effect>,
    },
    /// Report [`crate::Event::Saved`] to the core: follows an [`Effect::Save`] that repeats a failed one.
    ReportSaved,
    /// Send to a member, one-way, may be lost.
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
        /// V3: a receiver that replicates from this very server goes on: it is the candidate's, and what comes from
        /// there is acknowledged to nobody else. Any other receiver is stopped.
        spare: Option<Uuid>,
    },
    /// T1: stop writes on the primary within a bound, or undo and say why; answer
    /// [`crate::Event::Quiesced`].
    Quiesce {
        /// Comes back with the answer.
        ticket: Ticket,
    },
    /// T1: wait, bounded, until exactly this has been applied; answer [`crate::Event::CaughtUp`].
    CatchUp {
        /// Comes back with the answer.
        ticket: Ticket,
        /// What must be applied.
        set: GtidSet,
    },
    /// W2: fetch from a member whose mysqld is dead what its binlog has and this server lacks, and apply it, bounded
    /// in time and size; answer [`crate::Event::Rescued`]. A freeze ends it, and so does any directive but
    /// [`Directive::Hold`] and [`Directive::Fence`].
    Rescue {
        /// Comes back with the answer.
        ticket: Ticket,
        /// The member whose mysqld is dead.
        from: NodeId,
        /// What is known to be missing here, without the markers.
        lacks: GtidSet,
    },
    /// What the local mysqld is to be from now on; holds until the next one.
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
    /// Something to log.
    Note(Note),
}

/// An operator's request that is refused: what, and what to try.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Refused {
    /// What is refused and why.
    pub what: String,
    /// What to try.
    pub hint: String,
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
    /// At once: a node that may take its own leadership up again, or forms a group of one.
    Now,
    /// The heartbeat interval.
    Heartbeat,
    /// The lease, counted from the *first* sending of this heartbeat round of this term: between two rounds the last
    /// one is sent again when something has changed.
    LeaseFrom {
        /// The round.
        round: u64,
    },
    /// T1: some commits' time, for the clients that have waited for a handover.
    ClientsFirst,
    /// The bound of a planned handover.
    HandOver,
}

/// What the local mysqld is to be.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Directive {
    /// No member of any cluster: leave it alone.
    Unmanaged,
    /// Change nothing (leadership is being taken up again, or nothing is known yet).
    Hold,
    /// L2: be the primary of `term`, commits waiting for `acknowledgements` replicas (L4).
    Lead {
        /// The leader's term: goes into the marker.
        term: Term,
        /// How many acknowledgements a commit waits for (W).
        acknowledgements: u32,
        /// C5: a commit goes on without them while no replica is connected: nobody is elected without this node.
        only_while_connected: bool,
        /// T1: writes are closed for a handover.
        closed: bool,
        /// T1: everything is applied, and who the local server still replicates from has closed for good and voted for
        /// this node: nothing more can come, so replication is stopped after opening.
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
        /// What the leader lacks.
        errant: GtidSet,
    },
    /// Let go by the cluster: read-only, no replication, no acknowledgements (L4).
    Removed,
    /// Taking no part: leave mysqld alone.
    Stopped,
}

/// What is reported to the log, the events and the counters.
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
        /// Its leadership was taken up again after a restart, not won (T3).
        resumed: bool,
    },
    /// D4: this node has lost its lease and serves nobody until it hears a majority, or of a newer term.
    Suspended {
        /// The term of the leader.
        term: Term,
        /// Why it has lost its lease.
        why: String,
    },
    /// This node leads no more.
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
    /// W2: what a dead server has is being fetched, for without that node's vote there is no majority.
    Rescuing {
        /// The member whose mysqld is dead.
        from: NodeId,
        /// How many transactions are fetched.
        transactions: u64,
    },
    /// W2: how that ended; an error is its reason.
    Rescued {
        /// The member whose mysqld is dead.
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
        /// What the leader lacks; empty when there is nothing left of it.
        errant: GtidSet,
    },
    /// The config changed.
    Config {
        /// What has changed, in words.
        what: String,
    },
    /// A planned handover goes on.
    HandOver {
        /// What happened, in words.
        what: String,
        /// The handover was given up, and this node leads on.
        given_up: bool,
    },
    /// Something is wrong that an operator should know.
    Warning {
        /// What is wrong, in words.
        what: String,
    },
    /// What a warning was about is over.
    Over {
        /// What was wrong, in words.
        what: String,
    },
}

/// The leader of the current term, as its heartbeats describe it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct KnownLeader {
    /// The node that leads.
    pub id: NodeId,
    /// Where its mysqld is, and what it has.
    pub info: LeaderInfo,
}
