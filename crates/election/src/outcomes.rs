//! L9: decides when a leader may tell a client port whether a commit of an earlier term has happened.

use crate::core::{Election, Role};
use crate::ids::Term;
use crate::rules::{Rule, Rules};
use serde::{Deserialize, Serialize};
use xenon_gtid::{GtidSet, Uuid};

/// A port's knowledge of the log before it sends a commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitStamp {
    /// The cluster.
    pub cluster: Uuid,
    /// Transactions that existed already, so that the commit is none of them.
    pub preceding: GtidSet,
}

/// A leader's log, in which the part before its term can no longer change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FinalHistory {
    /// The cluster.
    pub cluster: Uuid,
    /// The leader's term.
    pub term: Term,
    forced_in: Option<Term>,
    /// The only voter with data leads even after it has lost the end of its log, and kept those rows (S3).
    is_only_copy: bool,
    rules: Rules,
}

/// Whether a leader's log decides the outcome of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Finality {
    /// The commit has happened exactly if the log has it.
    Final,
    /// The commit may still be written or lost.
    NotYet,
    /// The log may lack a commit that has happened, as after an operator has begun another history.
    Never,
}

impl FinalHistory {
    /// Judges a commit that was sent to the primary of `term` in this cluster.
    pub fn decides(&self, cluster: Uuid, term: Term) -> Finality {
        if cluster != self.cluster || self.forced_in > Some(term) || self.is_only_copy {
            Finality::Never
        } else if term < self.term || !self.rules.keep(Rule::AnswerInLaterTerm) {
            Finality::Final
        } else {
            Finality::NotYet
        }
    }
}

impl Election {
    /// Returns the history of this leader once its marker is acknowledged.
    pub fn final_history(&self) -> Option<FinalHistory> {
        let (Role::Leader(leader), Some(config)) = (&self.role, self.config()) else { return None };
        let term = self.record.term;
        // T1.19: a server that has opened before its marker shows that marker only when it is acknowledged.
        let shows_marker =
            || self.received().is_some_and(|set| set.last_number(&config.cluster) == Some(term));
        let is_acknowledged = leader.open && (!leader.opens_at_once || shows_marker());
        let history = FinalHistory {
            cluster: config.cluster,
            term,
            forced_in: config.forced_in(),
            is_only_copy: self.has_the_only_data() && self.rules.keep(Rule::OnlyCopyGivesNoAnswer),
            rules: self.rules,
        };
        (is_acknowledged || !self.rules.keep(Rule::AnswerAfterMarker)).then_some(history)
    }

    /// Returns the stamp for new commits, while this node knows an open primary.
    pub fn commit_stamp(&self) -> Option<CommitStamp> {
        let preceding = match self.followed() {
            _ if self.is_open_leader() => self.received()?,
            Some((_, leader)) if leader.open => &leader.received,
            _ => return None,
        };
        Some(CommitStamp { cluster: self.cluster()?, preceding: preceding.clone() })
    }
}
