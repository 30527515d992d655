//! What an agent rebuilds by itself, and when it may.

use crate::faults::Folder;
use crate::follow::{has_diverged, lacks_purged};
use crate::observation::ServerState;
use crate::step::brief;
use std::fmt;
use xenon_gtid::GtidSet;

/// Pauses before the tries, seconds. After the last one an operator is asked.
const PAUSES_S: [u64; 6] = [0, 5, 20, 60, 300, 900];
/// What an operator has asked for is tried so often, while he waits.
const TRIES_BY_HAND: u32 = 3;
/// Room beyond the donor's data, bytes and part: it grows while it is copied.
const ROOM_LEAST: u64 = 128 << 20;
const ROOM_PART: u64 = 20;

/// Why a node cannot come back as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Need {
    /// F2: it has what the leader lacks.
    Invalid {
        /// The errant transactions.
        errant: GtidSet,
    },
    /// The data folder is empty, or nothing in it outlives the process.
    DataLost {
        /// How that shows.
        why: String,
    },
    /// S3: its tables may lack what its GTID set has.
    RowsLost {
        /// What has happened to them.
        why: String,
    },
    /// It has all GTIDs, and lacks databases or tables that the primary has.
    Unlogged {
        /// Their names.
        names: String,
    },
    /// The leader's binary log does not go on from what it has.
    CannotFollow {
        /// The error that its receiver has stopped with.
        error: String,
    },
}

impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Need::Invalid { errant } => {
                write!(f, "it has {} transaction(s) that the leader lacks: {}", errant.count(), brief(errant))
            }
            Need::DataLost { why } => f.write_str(why),
            Need::RowsLost { why } => write!(f, "its tables may lack rows: {why}"),
            Need::Unlogged { names } => {
                write!(f, "it lacks what was imported into the primary without GTIDs, in {names}")
            }
            Need::CannotFollow { error } => {
                write!(f, "the leader's binary log does not go on from what it has: {error}")
            }
        }
    }
}

impl Need {
    /// What this node needs, by what was observed. `lost_rows`: why its tables may lack what its GTID set has.
    pub fn of(
        folder: &Folder,
        server: Option<&ServerState>,
        errant: &GtidSet,
        lost_rows: Option<&str>,
    ) -> Option<Need> {
        match folder {
            Folder::Deleted => {
                return Some(Need::DataLost { why: "its data folder was deleted".to_owned() });
            }
            Folder::Missing => {
                return Some(Need::DataLost { why: "its data folder holds no data".to_owned() });
            }
            // It exists, and whoever has moved it may bring it back.
            Folder::Moved(_) => return None,
            Folder::Unknown | Folder::Right => {}
        }
        if !errant.is_empty() {
            return Some(Need::Invalid { errant: errant.clone() });
        }
        if let Some(why) = server.and_then(|server| crate::xa::undecided_reason(&server.undecided_xa)) {
            return Some(Need::RowsLost { why });
        }
        if let Some(why) = lost_rows {
            return Some(Need::RowsLost { why: why.to_owned() });
        }
        let error = &server?.replication.as_ref()?.receiver_error;
        // Error 1236 has many causes; these do not go away.
        let stays = lacks_purged(error) || has_diverged(error);
        stays.then(|| Need::CannotFollow { error: error.clone() })
    }

    /// So long it must last before something is done, seconds: a disk may be mounted late, and a node that has what
    /// the leader lacks may be repaired by less than a rebuild (W1).
    pub fn patience_s(&self) -> u64 {
        match self {
            Need::Invalid { .. } => 10,
            Need::DataLost { .. } => 15,
            Need::CannotFollow { .. } | Need::RowsLost { .. } => 5,
            Need::Unlogged { .. } => 0,
        }
    }
}

/// What a node sees of its cluster before it gives up its data.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterSeen {
    /// An elected leader answers. Its server is open for writes, or waits for a replica to acknowledge.
    pub leader_serves: bool,
    /// T4: the cluster is paused.
    pub paused: bool,
    /// Voters with data, this node included if it is one.
    pub data_voters: usize,
    /// This node is one of the voters with data.
    pub is_voter: bool,
    /// It follows, and its acknowledgements are counted on: an operator may want a node rebuilt that is well.
    pub acknowledges: bool,
    /// The node's receiver cannot run until a repair, and its position is known. The node acknowledges nothing new.
    pub cannot_receive: bool,
    /// The number of other voters that are healthy, or are seen to hold every transaction of this damaged node.
    pub healthy_others: usize,
}

/// The reason why a node's data may be replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Permit {
    /// Enough other voters hold every acknowledged transaction (L4).
    Redundant,
    /// The copy must contain everything that the node has received. Then no transaction loses a copy.
    IfCopyIsComplete,
}

/// The reason why a node's data may not be replaced now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    /// T4: nothing is replaced during a pause.
    #[error("the cluster is paused")]
    Paused,
    /// Only an elected leader is known to have every acknowledged transaction (I2).
    #[error("no leader with a running server answers")]
    NoLeader,
    /// The primary needs this node's acknowledgements.
    #[error(
        "only {healthy} other voter(s) with data are healthy, {needed} are needed: commits would wait while this node \
         is down"
    )]
    CommitsWouldWait {
        /// The number of healthy other voters.
        healthy: usize,
        /// The required number.
        needed: usize,
    },
    /// This node may be the only replica that has an acknowledged transaction.
    #[error(
        "only {healthy} other voter(s) with data are healthy, {needed} are needed, so that this node's old data cannot \
         be the last copy of anything"
    )]
    TooFewCopies {
        /// The number of healthy other voters.
        healthy: usize,
        /// The required number.
        needed: usize,
    },
}

/// Decides whether a node may be rebuilt. Damaged voters never wait for each other: those that still receive count
/// for each other, and one that cannot receive needs only the leader.
///
/// # Errors
/// The reason why the node has to wait.
pub fn permit(seen: &ClusterSeen) -> Result<Permit, Denial> {
    if seen.paused {
        return Err(Denial::Paused);
    }
    if !seen.leader_serves {
        return Err(Denial::NoLeader);
    }
    let (healthy, majority) = (seen.healthy_others, seen.data_voters / 2 + 1);
    // A majority without this node; of two, the primary, which is in every majority (C5).
    let needed = if seen.is_voter { seen.data_voters.div_ceil(2) } else { majority };
    if seen.acknowledges && seen.data_voters > 2 && (needed..majority).contains(&healthy) {
        Err(Denial::CommitsWouldWait { healthy, needed: majority })
    } else if healthy >= needed {
        Ok(Permit::Redundant)
    } else if seen.is_voter && seen.cannot_receive {
        Ok(Permit::IfCopyIsComplete)
    } else {
        Err(Denial::TooFewCopies { healthy, needed })
    }
}

/// Seconds to wait before the try with this number, counted from 1; `None`: no more tries.
pub fn pause_before_try_s(number: u32, automatic: bool) -> Option<u64> {
    if !automatic && number > TRIES_BY_HAND {
        return None;
    }
    PAUSES_S.get(usize::try_from(number.checked_sub(1)?).ok()?).copied()
}

/// Bytes that must be free for a copy of so much data.
pub fn room_needed(data_bytes: u64) -> u64 {
    data_bytes.saturating_add((data_bytes / ROOM_PART).max(ROOM_LEAST))
}
