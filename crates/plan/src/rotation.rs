//! Orders the change of a credential that all members share.
//!
//! A member uses a new value only when the others accept it, and forgets the old one only when nobody uses it. Each member
//! decides alone from the others' answers, so a change needs no leader and continues after any restart. A member
//! that has missed a change follows the leader.

use serde::{Deserialize, Serialize};

/// A member's progress towards one value of a credential.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// The member has not been given a new value.
    Unknown,
    /// The member has been given a different new value.
    Conflicting,
    /// The member accepts the value, and still uses the old one.
    Known,
    /// The member uses the value, but its server may have the old one.
    Switched,
    /// The server's accounts have the value, but its replication channel may have the old one.
    Applied,
    /// The member needs the old value no longer, and still accepts it.
    Settled,
    /// The member has only this value.
    Complete,
}

/// A member's next action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next<Id> {
    /// Wait for these members.
    Wait(Vec<Id>),
    /// Begin to use the new value.
    Switch,
    /// Reconnect the receiver with the new password.
    RenewChannel,
    /// Stop accepting the old value.
    Forget,
}

/// Returns the next action of the member `me`. A member that does not answer has no stage.
pub fn next<Id: Ord + Clone>(
    me: &Id,
    own: Stage,
    others: &[(Id, Option<Stage>)],
    leader: Option<&Id>,
) -> Next<Id> {
    // The old value is of no use once the leader refuses it.
    let is_left_behind =
        others.iter().any(|(id, stage)| Some(id) == leader && *stage == Some(Stage::Complete));
    let unless = |holds_back: &dyn Fn(&Id, Option<Stage>) -> bool, action| {
        let awaited = others.iter().filter(|(id, stage)| holds_back(id, *stage));
        let awaited: Vec<Id> = awaited.map(|(id, _)| id.clone()).collect();
        if awaited.is_empty() { action } else { Next::Wait(awaited) }
    };
    match own {
        Stage::Known if is_left_behind || has_begun(others) => Next::Switch,
        Stage::Known => unless(&|_, stage| stage < Some(Stage::Known), Next::Switch),
        // The receivers reconnect one at a time, so that another replica acknowledges commits meanwhile.
        Stage::Applied => {
            let needed = |id: &Id| if id < me { Stage::Settled } else { Stage::Applied };
            unless(&|id, stage| has_yet_to_reach(stage, needed(id)), Next::RenewChannel)
        }
        Stage::Settled => unless(&|_, stage| has_yet_to_reach(stage, Stage::Settled), Next::Forget),
        Stage::Unknown | Stage::Conflicting | Stage::Switched | Stage::Complete => Next::Wait(Vec::new()),
    }
}

/// Returns whether a member has seen all others accept the value, or a majority uses it anyway. A single complete member
/// proves nothing, because it may be a new node that has never had the old value.
fn has_begun<Id>(others: &[(Id, Option<Stage>)]) -> bool {
    let stages = || others.iter().filter_map(|(_, stage)| *stage);
    let has_switched = stages().any(|stage| (Stage::Switched..Stage::Complete).contains(&stage));
    let complete = stages().filter(|stage| *stage == Stage::Complete).count();
    has_switched || 2 * complete > others.len() + 1
}

/// A member that does not know the value takes no part in this change, so nobody waits for it after the switch.
fn has_yet_to_reach(stage: Option<Stage>, needed: Stage) -> bool {
    stage.is_none_or(|stage| (Stage::Known..needed).contains(&stage))
}
