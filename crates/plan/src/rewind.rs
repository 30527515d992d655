//! W1: decides whether to truncate a crashed primary's binary log before it restarts.
//!
//! Crash recovery would commit the log's tail, acknowledged or not. The agent therefore waits for
//! a newer leader's GTID set. It then cuts off the tail that this leader lacks, or starts the server unchanged and
//! reports why.

use crate::HostError;
use std::fmt;

use serde::{Deserialize, Serialize};
use xenon_gtid::{Gtid, GtidSet, Uuid};

use crate::crash_loss::lost_rows;
use crate::observation::CommitSync;

/// The start delay if an election seems to need this node. The others may still elect a leader, and crash recovery
/// would only take CPU from a promotion on the same machine.
pub const NEEDED_START_DELAY_MS: u64 = 300;
/// The longest wait for an election, in election timeouts.
const ELECTION_TIMEOUTS_MAX: u64 = 3;
/// The time for a new leader to open (apply a backlog, or fetch a tail: W2) and observe its server. Afterwards its
/// current GTID set counts as final, or this server starts without it.
pub const LEADER_OPEN_TIMEOUT_MS: u64 = 60_000;

/// Facts recorded while mysqld ran, which its files do not show.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RunHistory {
    /// The last term in which the server was promoted, unless it has followed another since.
    pub primary_in: Option<u64>,
    /// Why some commit since may have succeeded without an acknowledgement, so that recovery does not undo it.
    pub degraded: Option<String>,
    /// The server synced binary log, redo log and relay log with every transaction.
    pub synced: bool,
    /// The durability settings for commits, if they were observed.
    #[serde(default)]
    pub commits: Option<CommitSync>,
    /// The host's boot ID during the run.
    pub boot: Option<String>,
    /// The `server_uuid` of that server.
    #[serde(default)]
    pub server_uuid: Option<Uuid>,
    /// The ID of its data directory. Only MariaDB has one, because its `server_uuid` stays the same in a rebuild.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dir: Option<Uuid>,
    /// The binary log that it wrote last, as far as observed.
    #[serde(default)]
    pub binlog_file: String,
    /// S3.25: a directory whose file system failed, while the server had files on another one too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_disk: Option<String>,
}

/// The state of the wait before a crashed primary restarts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waiting {
    /// Milliseconds for which an election has been possible.
    pub waited_ms: u64,
    /// The election timeout T, milliseconds.
    pub election_ms: u64,
    /// The term in which the server died as the primary. Only a primary can have a tail.
    pub primary_in: Option<u64>,
    /// This node leads, so no other node has newer data.
    pub leads: bool,
    /// The other voters can never elect a leader, or the leader needs this node's acknowledgements.
    pub needed: bool,
    /// The chance of an election, while no leader is heard.
    pub outlook: Outlook,
    /// The leader that is heard, if its term is newer.
    pub leader: Option<NewLeader>,
    /// The outcome of comparing the files with this leader's set, if that was done.
    pub compared: Option<Compared>,
}

impl Waiting {
    /// W1.9: returns whether a start now may commit transactions that an unheard successor lacks.
    pub fn may_have_rejected_tail(&self) -> bool {
        self.primary_in.is_some() && !self.leads && !self.needed && self.compared.is_none()
    }
}

/// Another voter, as a crashed primary finds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoterState {
    /// The voter's agent does not answer.
    Silent,
    /// The voter's mysqld runs, and does not answer yet.
    Starting,
    /// The voter leads, or follows a successor of the crashed primary.
    HearsLeader,
    /// The voter's agent answers, and waits for nothing.
    Present,
}

/// The chance that the start of a crashed primary helps the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outlook {
    /// An election can take place. If none succeeds, it may need this server.
    Election,
    /// This node reaches no majority, or not the leader, so its server could serve nobody.
    CutOff,
    /// The other voters are a majority, and no election can take place before their servers have started.
    OthersStart,
}

impl Outlook {
    /// Judges the other voters.
    pub fn of(others: &[VoterState], majority: usize) -> Outlook {
        let count = |wanted| others.iter().filter(|state| **state == wanted).count();
        let present = count(VoterState::Present);
        let answering = present + count(VoterState::Starting);
        if others.contains(&VoterState::HearsLeader) || answering + 1 < majority {
            Outlook::CutOff
        } else if answering >= majority && present + 1 < majority {
            Outlook::OthersStart
        } else {
            Outlook::Election
        }
    }
}

/// A leader of a newer term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewLeader {
    /// The leader accepts writes.
    pub open: bool,
    /// The leader has observed its server since it opened, so its reported set is complete up to then.
    pub observed: bool,
    /// Milliseconds since the leader was first heard.
    pub heard_ms: u64,
}

/// The result of comparing the binary log with the leader's GTID set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Compared {
    /// The comparison used the leader's final set.
    pub is_final: bool,
    /// The log has transactions that the leader lacks.
    pub outside: bool,
}

/// The next action for a crashed primary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// Start the server unchanged.
    Start {
        /// The reason for not waiting.
        why: String,
    },
    /// Compare the binary log with the leader's GTID set.
    Compare {
        /// The result will be final, because the leader is open or the wait is over.
        is_final: bool,
    },
    /// Go on waiting.
    Wait {
        /// The reason for waiting.
        what: String,
    },
    /// The final comparison is available: call [`decide`].
    Decide,
}

/// Returns the next action for a crashed primary. The caller repeats this after every change.
pub fn next(waiting: &Waiting) -> Next {
    let start = |why: &str| Next::Start { why: why.to_owned() };
    let Some(term) = waiting.primary_in else {
        return start("it was not the primary, so it has nothing that others may lack");
    };
    if waiting.leads {
        return start("this node leads");
    }
    let Some(leader) = waiting.leader else {
        let wait_for = |event: &str| Next::Wait {
            what: format!(
                "mysqld is not started before {event}: crash recovery would commit what only this server has"
            ),
        };
        let (bound_ms, why) = match waiting.outlook {
            _ if waiting.needed => {
                (NEEDED_START_DELAY_MS, "the other voters cannot elect a leader without it")
            }
            Outlook::Election => (ELECTION_TIMEOUTS_MAX * waiting.election_ms, "no other leader was elected"),
            Outlook::CutOff => return wait_for("this node reaches the cluster again"),
            Outlook::OthersStart => return wait_for("the other voters' servers have started"),
        };
        if waiting.waited_ms >= bound_ms {
            return start(why);
        }
        return wait_for(&format!(
            "a leader of a term after {term} reports its GTID set, or {bound_ms} ms have passed"
        ));
    };
    if leader.heard_ms >= 2 * LEADER_OPEN_TIMEOUT_MS && waiting.compared.is_none() {
        return start("the leader does not report its GTID set");
    }
    let timed_out = leader.heard_ms >= LEADER_OPEN_TIMEOUT_MS;
    // An elected leader receives nothing more, so its set is also final if it needs this server in order to open.
    let is_final = (leader.open && leader.observed) || timed_out || waiting.needed;
    match waiting.compared {
        Some(compared) if !compared.outside => start("its binlog ends with nothing that the leader lacks"),
        Some(Compared { is_final: true, .. }) => Next::Decide,
        Some(_) if !is_final => Next::Wait {
            what: "mysqld is not started before the new leader is open: its binlog ends with transactions that the \
                   leader still lacks"
                .to_owned(),
        },
        _ => Next::Compare { is_final },
    }
}

/// The end of a dead server's binary log, as far as the leader lacks it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Tail {
    /// The GTIDs of the tail.
    pub gtids: GtidSet,
    /// The empty transactions, which a leader writes under other members' harmless GTIDs (F2).
    pub empty: GtidSet,
    /// How many transactions the tail has.
    pub count: u64,
    /// A transaction that the leader has, although it follows the start of the tail.
    pub inside_after: Option<Gtid>,
    /// The log's last file was open when the server ended.
    pub in_use: bool,
    /// A data change in a file before the last. It is committed, because the server rotates only after all commits.
    pub in_earlier_file: Option<TransactionLabel>,
    /// The first transaction that crash recovery would not roll back.
    pub not_undone: Option<TransactionLabel>,
    /// The server's version, if that version cannot show what recovery has rolled back.
    pub unverified: Option<String>,
}

/// A transaction's description for messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionLabel {
    /// The GTID, if any.
    pub gtid: Option<Gtid>,
    /// The kind of transaction, such as "a statement such as DDL".
    pub what: String,
}

impl fmt::Display for TransactionLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.gtid {
            Some(gtid) => write!(f, "{gtid} ({})", self.what),
            None => write!(f, "a transaction without GTID ({})", self.what),
        }
    }
}

/// The inputs of the rewind decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    /// The end of the log; the error when it cannot be read.
    pub tail: Result<Tail, HostError>,
    /// The `server_uuid` of the dead server.
    pub server_uuid: Uuid,
    /// UUID of the markers.
    pub markers: Uuid,
    /// The leader's server.
    pub leader_uuid: Uuid,
    /// The leader's term.
    pub leader_term: u64,
    /// The facts recorded while the server ran, if any.
    pub history: Option<RunHistory>,
    /// The server had opened as the primary of its last term.
    pub was_open: bool,
    /// The host's current boot ID.
    pub boot: Option<String>,
}

impl Facts {
    /// W3: returns the tail's commits that are known to have waited for a replica until the server died.
    pub fn unacknowledged(&self) -> GtidSet {
        let (Ok(tail), Some(history)) = (&self.tail, &self.history) else { return GtidSet::new() };
        // A server that has closed its log was shut down, perhaps while no agent could record that.
        if !tail.in_use || history.degraded.is_some() {
            return GtidSet::new();
        }
        tail.gtids.clone()
    }
}

/// The outcome of the rewind decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// Start the server as it is.
    Start {
        /// Why the server may start as it is.
        why: String,
    },
    /// Quarantine the tail, truncate the log, and start the server with a new `server_uuid`.
    Rewind {
        /// Why the tail may be cut off.
        why: String,
    },
    /// Start the server as it is: recovery commits the tail, and the node will be INVALID.
    Refuse {
        /// The condition that is not met.
        condition: String,
        /// The advice for the operator.
        hint: String,
    },
}

/// The advice for a node that cannot be rewound.
pub const HINT: &str = "rebuild this node: xenoncli rebuild. The summary in its quarantine then says whether any \
     transaction needs to be repeated";

/// Checks each condition of W1 for a safe rewind.
pub fn decide(facts: &Facts) -> Decision {
    let refuse = |condition: String| Decision::Refuse { condition, hint: HINT.to_owned() };
    let tail = match &facts.tail {
        Ok(tail) => tail,
        Err(why) => return refuse(format!("its GTID set cannot be read from its files: {why}")),
    };
    if tail.count == 0 {
        return Decision::Start { why: "its binlog ends with nothing that the leader lacks".to_owned() };
    }
    // F2: these transactions came from the leader, which has not marked them executed yet.
    if !tail.gtids.only_uuid(&facts.leader_uuid).is_empty()
        || tail.gtids.last_number(&facts.markers).is_some_and(|term| term >= facts.leader_term)
    {
        return Decision::Start {
            why: "the transactions that the leader has not reported yet originated on that leader".to_owned(),
        };
    }
    let named = tail.gtids.count();
    if named < tail.count {
        return refuse(format!(
            "{} transaction(s) in the tail have no GTID, so it is not known whether the leader has them",
            tail.count - named
        ));
    }
    if let Some(gtid) = &tail.inside_after {
        return refuse(format!(
            "the leader has {gtid}, which comes after what it lacks, so no cut removes only that"
        ));
    }
    let foreign = tail.gtids.without_uuid(&facts.server_uuid).without_uuid(&facts.markers);
    let foreign = foreign.subtract(&tail.empty);
    // Behind the marker of an open primary, they came from a channel of another system and waited like any commit.
    let follows_marker = facts.was_open && tail.gtids.only_uuid(&facts.markers).is_empty();
    if !foreign.is_empty() && !follows_marker {
        return refuse(format!(
            "{} in the tail were not written first by this server",
            crate::brief(&foreign)
        ));
    }
    if !tail.in_use {
        return refuse(
            "mysqld closed its binlog cleanly, so all transactions in it are committed".to_owned(),
        );
    }
    if let Some(named) = &tail.in_earlier_file {
        return refuse(format!(
            "{named} is in a binlog file before the last one, and mysqld begins a new file only when all earlier \
             transactions are committed"
        ));
    }
    if let Some(named) = &tail.not_undone {
        return refuse(format!("{named} is not undone by crash recovery"));
    }
    if let Some(version) = &tail.unverified {
        return refuse(format!("MySQL {version} does not show whether crash recovery has undone it"));
    }
    let Some(history) = &facts.history else {
        return refuse(
            "it is not known whether commits always waited for acknowledgements: nothing was recorded"
                .to_owned(),
        );
    };
    if let Some(why) = &history.degraded {
        return refuse(format!(
            "commits did not always wait for acknowledgements, so the tail may be committed: {why}"
        ));
    }
    // Earlier releases have stored only `synced`.
    let unsure = history.commits.is_none() && !history.synced && history.boot != facts.boot;
    let unsure =
        unsure.then(|| "the host was restarted, and mysqld did not sync with every transaction".to_owned());
    if let Some(why) = lost_rows(history, facts.boot.as_deref()).or(unsure) {
        return refuse(format!("{why}: its tables may lack transactions that are in its binlog"));
    }
    Decision::Rewind {
        why: format!(
            "its binlog ends with {} that nobody acknowledged, and the leader of term {} does not have: {}",
            match tail.count {
                1 => "1 transaction".to_owned(),
                count => format!("{count} transactions"),
            },
            facts.leader_term,
            crate::brief(&tail.gtids)
        ),
    }
}
