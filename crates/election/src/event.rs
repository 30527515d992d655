//! What the core takes in.

use crate::group::{Rejoin, Standing};
use crate::ids::{NodeId, Term, Ticket};
use crate::message::{Message, Wish};
use crate::position::Position;
use crate::series::Series;
use crate::yielding::Backlog;
use std::fmt;
use xenon_gtid::{GtidSet, Uuid};

/// Everything that can happen to a node, as the core sees it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Event {
    /// A timer that was armed has run out.
    Timer(Timer),
    /// A message of a member (the channel has proved who sent it).
    Message {
        /// The member that sent it.
        from: NodeId,
        /// The cluster it was sent in.
        cluster: Uuid,
        /// The message.
        message: Message,
    },
    /// The record could not be saved: nothing that depended on it has left (S1).
    SaveFailed {
        /// What went wrong.
        reason: String,
    },
    /// The record is on disk again after [`Event::SaveFailed`].
    Saved,
    /// The answer to [`crate::Effect::Freeze`].
    Frozen {
        /// The request answered.
        ticket: Ticket,
        /// The position, read after the server could accept nothing more; or why not.
        result: Result<GtidSet, String>,
    },
    /// The local mysqld was observed. The observation began after the last [`crate::Directive::Fence`] (F2: the GTID
    /// set may have grown until the fence was up) or [`crate::Directive::Lead`] (C1: its W is in force) had been
    /// carried out; an older one is not passed on.
    Observed(Box<LocalView>),
    /// L2 is through: marker acknowledged, server open.
    Promoted {
        /// The term of the leader.
        term: Term,
    },
    /// T5: the promotion is delayed by this backlog, or no longer is.
    Applying(Option<Backlog>),
    /// L6: the primary cannot serve (dead, hung, a step of L2 failed).
    CannotServe {
        /// The term of the leader; an event of an older term is ignored.
        term: Term,
        /// What was observed.
        reason: String,
    },
    /// T1: the answer to [`crate::Effect::Quiesce`].
    Quiesced {
        /// The request answered.
        ticket: Ticket,
        /// The final set; or why the server stays open.
        result: Result<GtidSet, String>,
    },
    /// T1: the answer to [`crate::Effect::CatchUp`].
    CaughtUp {
        /// The request answered.
        ticket: Ticket,
        /// The reason when it failed.
        result: Result<(), String>,
    },
    /// W2: the answer to [`crate::Effect::Rescue`]: all of it is executed here; or why not. Part of it may be executed
    /// in either case, in the order in which it was written and never part of a transaction.
    Rescued {
        /// The request answered.
        ticket: Ticket,
        /// The reason when it failed.
        result: Result<(), String>,
    },
    /// W1, W4: the data folder of the local mysqld, which is dead, is about to hold other data, by this agent's own
    /// doing. Nothing is changed there before the record that follows from this is on disk.
    DataReplaced {
        /// What the data folder is about to hold.
        by: Replaced,
        /// Why the data is replaced, in words: becomes the reason of the possible loss (S3).
        reason: String,
    },
    /// W4: a server runs on the copy that has taken the data's place, and the data before it will not come back.
    CopyProved,
    /// An operator's request.
    Request(Request),
}

/// What takes the place of a data folder.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Replaced {
    /// W1: the same data without a tail that nobody acknowledged. What was missing before is missing still.
    Rewound {
        /// The server goes on under this `server_uuid`.
        server_uuid: Uuid,
    },
    /// W4: a whole and consistent copy of another member's data, or a backup of it: as it was at some moment, without
    /// holes.
    Copied,
}

/// What an operator may ask of the core. Answers come as [`crate::Effect::Answer`].
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Request {
    /// C4: form a cluster of these voters (this node among them) and idle nodes.
    Form {
        /// The new cluster's UUID; the agent draws it.
        cluster: Uuid,
        /// Its voters.
        voters: Vec<NodeId>,
        /// Nodes that join it when it leads: they bring data that the voters lack (F2).
        joining: Vec<NodeId>,
        /// Its idle nodes.
        idle: Vec<NodeId>,
        /// The newest term that one of them has been in.
        after: Term,
    },
    /// C4: forget a cluster that has never had a leader, so that its nodes can form another one.
    Disband {
        /// The cluster to forget.
        cluster: Uuid,
    },
    /// C1: take nodes in.
    Add {
        /// The new members.
        nodes: Vec<NodeId>,
        /// They are idle nodes for ever.
        idle: bool,
    },
    /// C1: let nodes go.
    Remove {
        /// The members to remove.
        nodes: Vec<NodeId>,
    },
    /// T1: hand over to this node, or to the best one.
    HandOver {
        /// The wanted successor.
        target: Option<NodeId>,
    },
    /// T4: nobody campaigns, and nobody steps down for a lost lease, until [`Request::Resume`].
    Pause,
    /// T4: elections again. On a node that hears no leader: this node may campaign although its config says pause.
    Resume,
    /// W4: what becomes of a node that cannot come back as it is.
    Rejoin(Rejoin),
    /// V8: a preference that overrides the node's own config file; `None` = what that file says.
    Prefer {
        /// The member whose priority is set.
        node: NodeId,
        /// 0 = never leads.
        priority: Option<u32>,
    },
    /// F2: lead with what only this node has, for every other that could is gone.
    LeadWithErrant,
    /// C6: a majority is gone for good, and those that are left go on without it, this node first.
    ForceMajority {
        /// The members that are given up.
        lost: Vec<NodeId>,
        /// Later than any term that they can have reached.
        term: Term,
        /// The server is unfit only because of conflicts in its data, which it repairs as the leader.
        repair: bool,
    },
    /// Take no part any more (state STOPPED).
    Disable,
    /// Take part again.
    Enable,
}

/// What was observed of the local mysqld, as far as it matters to who leads.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct LocalView {
    /// `None` while mysqld does not answer.
    pub server: Option<ServerView>,
    /// Why this node may not campaign; `None` when it may.
    pub unfit: Option<String>,
    /// Where the others reach this mysqld: host.
    pub source_host: String,
    /// Where the others reach this mysqld: port.
    pub source_port: u16,
    /// What this node's own configuration asks for.
    pub wish: Option<Box<Wish>>,
    /// mysqld runs and does not answer (it hangs): connected, but nothing is to be expected of it.
    pub stuck: bool,
    /// How often mysqld died or hung lately; such a node is not preferred.
    pub failures: u32,
    /// F2: transactions here that were found to change no rows, whoever has them besides. Known of a dead mysqld, too.
    pub harmless: GtidSet,
}

/// A mysqld that answers.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct ServerView {
    /// The error number of the receiver; 0 when it has none.
    pub receiver_errno: u32,
    /// `server_uuid`.
    pub server_uuid: Uuid,
    /// The mark of its data folder, where `server_uuid` does not tell folders apart; all zeros when none can be written.
    pub folder: Option<Uuid>,
    /// received(n) of the protocol.
    pub received: GtidSet,
    /// The part of it that its binary logs do not have: it was purged, or came with a copy.
    pub purged: GtidSet,
    /// Transactions received and not yet applied.
    pub unapplied: u64,
    /// The age of the oldest of them, milliseconds; 0 when there is none or it is not known.
    pub behind_ms: u64,
    /// W2: the applier has stopped on an error or is delayed on purpose, so waiting for it does not help.
    pub cannot_apply: bool,
    /// C3: the server has not executed everything that its leader reported before this observation.
    pub history_pending: bool,
    /// The server acknowledges to its source.
    pub acknowledging: bool,
    /// Replicas that acknowledge to it.
    pub acknowledging_clients: u32,
    /// Commits that wait for an acknowledgement now.
    pub waiting_commits: u32,
    /// L4: the number of members that its commits wait for; `None` where that cannot be set.
    pub waits_for: Option<u32>,
    /// L4: a commit can wait for one acknowledgement only, so that no more than one may be needed.
    pub waits_for_one: bool,
    /// Its commits wait for acknowledgements now: switched on, and not fallen back to going on without (C5).
    pub semi_sync_on: bool,
    /// Identifies this start of the server; `None` = not known.
    pub start: Option<String>,
    /// S3: it throws relay logs away when it starts (`relay_log_recovery`).
    pub drops_relay_logs: bool,
    /// The `server_uuid` that its receiver is connected to; `None` when it is not.
    pub receives_from: Option<Uuid>,
    /// S3: before this start it synced binlog, relay log and redo log with every transaction: a loss of power has
    /// taken nothing.
    pub synced: bool,
    /// S3: why its tables may lack what its GTID set has: it did not sync every commit, and has not ended in order
    /// before this start. No replication brings that back.
    pub lost_rows: Option<String>,
    /// Its family and series; `None` = not known.
    pub series: Option<Series>,
}

/// Timers the core arms; the node knows how long they run (protocol.md section 11).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// No leader heard for the election timeout.
    Election,
    /// T after the last heartbeat heard: the leader is not fresh any more (V1).
    LeaderFresh,
    /// Time to send heartbeats.
    Heartbeat,
    /// The lease ran out (L1).
    Lease,
    /// A planned handover took too long (T1).
    HandOver,
    /// Try again to save the record (S1).
    SaveRetry,
    /// Offer the new config again (C4).
    Offer,
    /// W2: other votes were waited for long enough.
    Rescue,
}

/// How an operator sees a node (protocol.md section 1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum State {
    /// The elected agent.
    Leader,
    /// Asks for votes.
    Candidate,
    /// Follows, or waits for whom to follow.
    Follower,
    /// Is being built, repaired or let go.
    Learner,
    /// Follows for ever.
    Idle,
    /// Errant: votes, never campaigns.
    Invalid,
    /// Takes no part.
    Stopped,
}

impl State {
    /// The word that tables show.
    pub fn word(self) -> &'static str {
        match self {
            State::Leader => "LEADER",
            State::Candidate => "CANDIDATE",
            State::Follower => "FOLLOWER",
            State::Learner => "LEARNER",
            State::Idle => "IDLE",
            State::Invalid => "INVALID",
            State::Stopped => "STOPPED",
        }
    }

    /// The state of a member that neither leads nor campaigns.
    pub(crate) fn of_follower(standing: Option<Standing>, errant: bool) -> State {
        match standing {
            Some(Standing::Leaving) => State::Learner,
            Some(Standing::Idle) => State::Idle,
            _ if errant => State::Invalid,
            Some(Standing::Joining) => State::Learner,
            _ => State::Follower,
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

impl LocalView {
    /// The position that this view amounts to.
    pub fn position(&self, cluster: &Uuid, errant: &GtidSet) -> Option<Position> {
        let position = |server: &ServerView| Position::of(&server.received, cluster, errant);
        self.server.as_ref().map(|server| position(server).with_harmless(&self.harmless))
    }
}
