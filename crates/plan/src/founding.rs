//! C7: decides whether the nodes of `raft.members` may found a cluster.

/// A listed node's answer in one survey.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Answer {
    /// The node has a config, even one that has removed it.
    pub has_record: bool,
    /// The node's `raft.members` differs from that of the asking node.
    pub lists_others: bool,
    /// The node is not the asking one, and claims to be the founder.
    pub is_rival: bool,
    /// The agent may have started after the survey began. It may have passed a config to a node that had already
    /// answered, and then lost its own.
    pub just_started: bool,
}

/// A reason not to found a cluster. The most important one comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    /// A cluster exists.
    Record,
    /// The member lists differ.
    OtherList,
    /// A node does not answer, and may hold a cluster's only remaining data.
    Silent,
    /// Another node is founding the cluster.
    Rival,
    /// An answer may be inconsistent with the earlier ones.
    JustStarted,
}

impl Obstacle {
    /// Returns the obstacle in one node's answer. `None` stands for a node that did not answer.
    pub fn of(answer: Option<Answer>) -> Option<Obstacle> {
        match answer {
            None => Some(Obstacle::Silent),
            Some(Answer { has_record: true, .. }) => Some(Obstacle::Record),
            Some(Answer { lists_others: true, .. }) => Some(Obstacle::OtherList),
            Some(Answer { is_rival: true, .. }) => Some(Obstacle::Rival),
            Some(Answer { just_started: true, .. }) => Some(Obstacle::JustStarted),
            Some(_) => None,
        }
    }

    /// Returns the most important obstacle in the answers of all listed nodes.
    pub fn among(answers: impl IntoIterator<Item = Option<Answer>>) -> Option<Obstacle> {
        answers.into_iter().filter_map(Obstacle::of).min()
    }
}

/// The founder starts in at least this term, so that it sends its config only as a leader. A config without a leader's
/// term would be accepted by a voter that has lost its volume (S4).
pub const FIRST_TERM: u64 = 1;
