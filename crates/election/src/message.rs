//! The election messages between agents. All are one-way: a reply is a separate message.

use crate::group::{ConfigId, GroupConfig};
use crate::ids::{NodeId, Term};
use crate::position::Position;
use crate::series::Series;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use xenon_gtid::{GtidSet, Uuid};

/// The address and state of the leader's mysqld, as followers need them.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LeaderInfo {
    /// The host to replicate from: the leader's, the relay's (G6), or the target's while a handover is prepared (T1).
    pub source_host: String,
    /// The port of that mysqld.
    pub source_port: u16,
    /// The `server_uuid` of the leader's mysqld: left out of the comparison for errant transactions (F2).
    pub server_uuid: Option<Uuid>,
    /// received(leader) in the last observation of its mysqld.
    pub received: GtidSet,
    /// The number of that observation. Followers confirm errant transactions against a later one.
    #[serde(rename = "look")]
    pub observation: u64,
    /// The leader's mysqld accepts writes (L2).
    pub open: bool,
    /// D4: the leader has lost its lease and is only probing. This heartbeat does not delay an election.
    #[serde(default)]
    pub suspended: bool,
    /// S4: the leader is resuming or paused, and no majority has confirmed its term lately.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unconfirmed: bool,
    /// F2: the nodes that must acknowledge in addition to the healthy voters.
    #[serde(default)]
    pub reserves: Reserves,
    /// S3: that observation showed commits waiting for acknowledgements, or none has shown the server since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub commits_wait: bool,
    /// T1: the recipient is the target of a handover.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hands_over_here: bool,
    /// Host and port of the leader's mysqld, while the source is another server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<Box<(String, u16)>>,
    /// T1: the `server_uuid` of the target, while a handover to another node is prepared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<Uuid>,
    /// T1: the transactions from handover targets that the recipient has reported. They were written before this leader
    /// voted for any target, so they may be errant.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub of_targets: Box<GtidSet>,
    /// MariaDB: the transactions that every other member with data is known to have received (W6). Only agents of
    /// 0.4 read it, which delete their binary logs to remove a local `FLUSH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub received_by_all: Option<Box<GtidSet>>,
    /// T5: the leader's promotion is delayed by its applier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applying: Option<Applying>,
    /// L7: the other voters that the recipient should check.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub voters: Voters,
}

/// L7: voters that the leader hears, each with the host and port of its server if the leader can log in there.
pub type Voters = BTreeMap<NodeId, Option<(String, u16)>>;

impl LeaderInfo {
    /// Host and port of the leader's own mysqld.
    pub fn server(&self) -> (&str, u16) {
        self.primary.as_deref().map_or((&self.source_host, self.source_port), |(host, port)| (host, *port))
    }
}

/// T5: a leader's notice that it would yield to a voter that has executed its backlog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Applying {
    /// The backlog came from the server of the node that gets this notice.
    pub from_recipient: bool,
}

/// The nodes that must acknowledge when too few voters without errant transactions can (L4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Reserves {
    /// No reserve is needed, because the other voters are enough.
    #[default]
    Rest,
    /// INVALID voters.
    Invalid,
    /// INVALID voters, and voters that would otherwise delay starting mysqld until this leader is open (W1).
    All,
}

/// A message between agents.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Message {
    /// C4: an invitation to a cluster. Also delivers a config that the recipient has missed (C2).
    Offer {
        /// The config to take.
        config: GroupConfig,
    },
    /// V1: "would you vote for me?"; changes nothing on the receiver.
    PreVote {
        /// The term that the sender would campaign in.
        term: Term,
        /// The sender's config.
        config: ConfigId,
    },
    /// Answer to [`Message::PreVote`].
    PreVoteReply {
        /// The answering node's own term.
        term: Term,
        /// The term that was asked about.
        asked: Term,
        /// Why the pre-vote is refused; `None` when it is granted.
        refusal: Option<Refusal>,
    },
    /// V2: "vote for me".
    Vote {
        /// The term that the sender campaigns in.
        term: Term,
        /// The sender's config.
        config: ConfigId,
        /// The sender's position, read after its receiver had stopped.
        position: Position,
        /// The campaign was requested (T1, T2, V7), so a live leader is no reason to refuse.
        #[serde(default)]
        #[serde(rename = "told")]
        nominated: bool,
        /// The sender's `server_uuid`: a receiver that replicates from it need not stop for the vote (V3).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        server_uuid: Option<Uuid>,
        /// The sender is still stopping its receiver and has no position. The recipient stops its own receiver, and
        /// replies only to the next request.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        only_freeze: bool,
    },
    /// Answer to [`Message::Vote`].
    VoteReply {
        /// The answering node's term.
        term: Term,
        /// Why the vote is refused; `None` when it is granted.
        refusal: Option<Refusal>,
    },
    /// Asserts leadership and carries everything needed to follow.
    Heartbeat {
        /// The leader's term.
        term: Term,
        /// Counts the leader's heartbeats of this term: the lease is measured from its sending.
        round: u64,
        /// The leader's config.
        config: ConfigId,
        /// The config itself, when the receiver is not known to have it.
        members: Option<GroupConfig>,
        /// The leader's mysqld.
        info: LeaderInfo,
        /// The receiver's place in the order of succession (V8); 0 = first.
        rank: u8,
    },
    /// Answer to [`Message::Heartbeat`].
    HeartbeatReply {
        /// The answering node's term.
        term: Term,
        /// The round answered.
        round: u64,
        /// The answering node's config.
        config: ConfigId,
        /// The state of the answering node.
        report: Report,
    },
    /// T1, T2, V7: "campaign at once, without pre-vote".
    #[serde(rename = "stand")]
    TimeoutNow {
        /// The sender's term.
        term: Term,
        /// The transactions that the recipient must apply first (T1).
        after: Option<FinalSet>,
    },
    /// The receiver of a [`Message::TimeoutNow`] does not campaign.
    #[serde(rename = "stand_refused")]
    TimeoutNowRefused {
        /// The answering node's term.
        term: Term,
        /// Why the receiver does not campaign.
        reason: String,
        /// [`FinalSet::attempt`] of the refused handover; 0 when there was none.
        #[serde(default)]
        attempt: u64,
    },
    /// G5: a restarted voter asks a member of another site whether it knows a newer config.
    SiteCheck {
        /// The sender's config.
        config: ConfigId,
    },
    /// G5: the sender knows of no promotion of another site.
    SiteConfirmed {
        /// An operator has said so, for all sites.
        by_operator: bool,
    },
    /// L8: carries a [`crate::LeaseNote`] that cannot wait for the next message.
    Lease,
}

/// T1: the old primary's state after it has closed writes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FinalSet {
    /// All of the old primary's transactions, which it has executed.
    pub set: GtidSet,
    /// Identifies the handover attempt. Requests are repeated, and a late one must not start a campaign after the
    /// target has refused and the old primary has reopened.
    pub attempt: u64,
    /// The target may open before writing its marker: see [`crate::Election::target_may_open_early`]. If the field is
    /// absent, the target waits for its marker.
    #[serde(rename = "writes_on", default, skip_serializing_if = "std::ops::Not::not")]
    pub served: bool,
}

/// The largest accepted term or config version. Marker numbers end at 2^63 - 2, which counting never reaches from here.
const COUNT_MAX: u64 = 1 << 62;

impl Message {
    /// Returns whether a term or config version is so large that adopting it could exhaust the counter.
    pub(crate) fn is_out_of_range(&self) -> bool {
        let beyond = |id: &ConfigId| id.term.max(id.version) > COUNT_MAX;
        let config = match self {
            Message::Offer { config } => beyond(&config.id),
            Message::Heartbeat { config, members, .. } => {
                beyond(config) || members.as_ref().is_some_and(|members| beyond(&members.id))
            }
            _ => false,
        };
        config || self.term().is_some_and(|term| term > COUNT_MAX)
    }

    /// Returns the term that the recipient must adopt if it is newer. Pre-votes (V1), offers, leases and site checks have none.
    pub fn term(&self) -> Option<Term> {
        match self {
            Message::Offer { .. }
            | Message::Lease
            | Message::PreVote { .. }
            | Message::SiteCheck { .. }
            | Message::SiteConfirmed { .. } => None,
            Message::PreVoteReply { term, .. }
            | Message::Vote { term, .. }
            | Message::VoteReply { term, .. }
            | Message::Heartbeat { term, .. }
            | Message::HeartbeatReply { term, .. }
            | Message::TimeoutNow { term, .. }
            | Message::TimeoutNowRefused { term, .. } => Some(*term),
        }
    }

    /// The name of the message, for logs.
    pub fn name(&self) -> &'static str {
        match self {
            Message::Offer { .. } => "Offer",
            Message::PreVote { .. } => "PreVote",
            Message::PreVoteReply { .. } => "PreVoteReply",
            Message::Vote { .. } => "Vote",
            Message::VoteReply { .. } => "VoteReply",
            Message::Heartbeat { .. } => "Heartbeat",
            Message::HeartbeatReply { .. } => "HeartbeatReply",
            Message::TimeoutNow { .. } => "TimeoutNow",
            Message::TimeoutNowRefused { .. } => "TimeoutNowRefused",
            Message::SiteCheck { .. } => "SiteCheck",
            Message::SiteConfirmed { .. } => "SiteConfirmed",
            Message::Lease => "Lease",
        }
    }
}

/// A follower's state, sent with every heartbeat reply.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Report {
    /// The node's position in its last observation; `None` while its mysqld does not answer.
    pub position: Option<Position>,
    /// Transactions received and not yet applied.
    pub unapplied: u64,
    /// The age of the oldest of them, milliseconds, by the clocks of both hosts; 0 when it is not known.
    #[serde(default)]
    pub behind_ms: u64,
    /// C3: the node has yet to apply the leader's history.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub history_pending: bool,
    /// The node's mysqld may acknowledge: semi-sync is enabled, or disabling it has not taken effect yet.
    pub acknowledging: bool,
    /// Why the node may not campaign; `None` when it may.
    pub unfit: Option<String>,
    /// The membership settings in the node's config file, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wish: Option<Box<Wish>>,
    /// The node's mysqld hangs.
    #[serde(default)]
    pub stuck: bool,
    /// How often the node's mysqld died or hung lately.
    #[serde(default)]
    pub failures: u32,
    /// The host at which the others reach the node's mysqld. Before a handover they are pointed there (T1).
    #[serde(default)]
    pub source_host: Box<str>,
    /// The port of the node's mysqld.
    #[serde(default)]
    pub source_port: u16,
    /// The `server_uuid` of the node's mysqld.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_uuid: Option<Uuid>,
    /// The `server_uuid` that its receiver is connected to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receives_from: Option<Uuid>,
    /// The error number that its receiver fails with; 0 when it does not fail.
    #[serde(default)]
    pub receiver_errno: u32,
    /// The transactions missing from its binary logs.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub purged: Box<GtidSet>,
    /// Family and series of its mysqld.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub series: Option<Series>,
    /// T1: [`crate::Record::targets`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub targets: BTreeSet<Uuid>,
    /// T5: the node is not in doubt (S3). It says so only to a leader that is applying.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trusted: bool,
    /// T5: the node is the old primary, and is unfit only because of its unacknowledged tail.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub offers_tail: bool,
    /// L7: the leader's server accepts no new connections from this node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub primary_closed: bool,
    /// L7: the other voters to whose servers this node cannot connect.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub failing_logins: BTreeSet<NodeId>,
    /// C10, G2, G6: the node has complete data, and applies what it receives. It says so only where a rule needs it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sound: bool,
    /// S3.19, W6: the node cannot follow a new leader before its rebuild.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_copy: bool,
}

/// The membership settings in a node's config file. The leader copies them into the cluster config.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Wish {
    /// Preference among equally recent nodes (V8); 0 leads only as a last resort.
    pub priority: u32,
    /// The node replicates, but never votes or leads.
    pub idle: bool,
    /// C5: the node has no mysqld; it only votes.
    #[serde(default)]
    pub witness: bool,
    /// The node's short name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Box<str>>,
    /// Always `true`, or a leader of 0.4.0 would ignore `site` and `zone`.
    #[serde(default)]
    pub knows_sites: bool,
    /// Always `true`, or a leader of 0.4.0 would replace voters without an exchange (C10).
    #[serde(default)]
    pub knows_exchanges: bool,
    /// G1: the node's site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<Box<str>>,
    /// The node's zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<Box<str>>,
}

/// Why a vote was refused.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "why", rename_all = "snake_case")]
pub enum Refusal {
    /// The candidate's term is outdated.
    OldTerm,
    /// The candidate's config is outdated.
    OldConfig {
        /// The voter's config.
        mine: ConfigId,
    },
    /// A leader was heard within T.
    LeaderAlive {
        /// The leader that was heard.
        leader: NodeId,
    },
    /// The voter has already voted in this term.
    AlreadyVoted {
        /// The node that has the vote.
        to: NodeId,
    },
    /// The voter has transactions that the candidate lacks.
    Behind {
        /// The answering node's position.
        mine: Position,
        /// The answering node may campaign itself.
        #[serde(rename = "can_stand")]
        can_campaign: bool,
        /// W2: its mysqld is dead, and its position was read from its files.
        #[serde(default)]
        dead: bool,
        /// W2: its mysqld runs but cannot apply its relay log, and the candidate may fetch the missing transactions.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        offers_logs: bool,
    },
    /// The answering node does not vote.
    NotVoter,
    /// S3: the vote is granted, but counts only if all voters vote.
    Doubtful {
        /// Why the answering node may have lost what it had acknowledged.
        reason: String,
        /// See [`crate::PossibleLoss::lost_data`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        lost_data: bool,
    },
    /// The answering node could not stop its receiver or read its position.
    Unreadable {
        /// Why that failed.
        reason: String,
    },
    /// G5: the answering node has restarted, and does not know yet whether another site was promoted.
    SiteUnconfirmed,
}

impl Refusal {
    /// The kinds of refusals, for counters.
    pub const WORDS: [&'static str; 9] = [
        "old-term",
        "old-config",
        "leader-alive",
        "already-voted",
        "behind",
        "not-voter",
        "doubtful",
        "unreadable",
        "site-unconfirmed",
    ];

    /// One of [`Refusal::WORDS`].
    pub fn word(&self) -> &'static str {
        match self {
            Refusal::OldTerm => "old-term",
            Refusal::OldConfig { .. } => "old-config",
            Refusal::LeaderAlive { .. } => "leader-alive",
            Refusal::AlreadyVoted { .. } => "already-voted",
            Refusal::Behind { .. } => "behind",
            Refusal::NotVoter => "not-voter",
            Refusal::Doubtful { .. } => "doubtful",
            Refusal::Unreadable { .. } => "unreadable",
            Refusal::SiteUnconfirmed => "site-unconfirmed",
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::OldTerm => write!(f, "the term is over"),
            Refusal::OldConfig { mine } => {
                write!(f, "the candidate's config is older than the voter's ({mine})")
            }
            Refusal::LeaderAlive { leader } => write!(f, "leader {leader} is still heard"),
            Refusal::AlreadyVoted { to } => write!(f, "already voted for {to}"),
            Refusal::Behind { mine, dead: true, .. } => {
                write!(f, "the candidate is behind the voter's dead mysqld: {mine}")
            }
            Refusal::Behind { mine, can_campaign: true, .. } => {
                write!(f, "the candidate is behind the voter: {mine}")
            }
            Refusal::Behind { mine, can_campaign: false, .. } => {
                write!(f, "the candidate is behind the voter, which may not lead (see its status): {mine}")
            }
            Refusal::NotVoter => write!(f, "not a voter"),
            Refusal::Doubtful { reason, .. } => {
                write!(f, "granted, but it counts only if all voters vote: {reason}")
            }
            Refusal::Unreadable { reason } => write!(f, "the voter's GTID set cannot be read: {reason}"),
            Refusal::SiteUnconfirmed => write!(f, "the voter waits for an answer from the standby site"),
        }
    }
}
