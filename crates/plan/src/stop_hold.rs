//! T6: decides which stopping voters keep running, because a working cluster would lose its quorum without them.
//!
//! A StatefulSet deletes its last pod without looking at the others, and a smaller `replicas` deletes several at once. Only
//! the leader sees all stops, so it decides.

/// What a voter contributes to the quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// The voter works, and is not stopping.
    Staying,
    /// The voter works and is stopping, but can still be held.
    Waiting,
    /// The voter does not work, or stops in any case.
    Gone,
}

/// Returns the voters to hold. As few as possible are held, and earlier ones first, so that the others can restart meanwhile.
///
/// `anybody_stays` is false when every node that answers is stopping. The whole cluster is then being shut down.
pub fn held<Id: Clone>(voters: &[(Id, Presence)], anybody_stays: bool) -> Vec<Id> {
    let with = |presence| voters.iter().filter(move |(_, it)| *it == presence).map(|(id, _)| id.clone());
    let majority = voters.len() / 2 + 1;
    let missing = majority.saturating_sub(with(Presence::Staying).count());
    // C5: one or two voters have no spare vote at any time, so every one of their rollouts would wait in vain.
    let has_spare_vote = voters.len() > majority;
    let can_keep_quorum = with(Presence::Waiting).count() >= missing;
    if !anybody_stays || !has_spare_vote || !can_keep_quorum {
        return Vec::new();
    }
    with(Presence::Waiting).take(missing).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_voters_that_keep_a_quorum_are_held() {
        // A voter is staying, waiting or gone.
        let cases: [(&str, bool, &[usize]); 11] = [
            ("ssw", true, &[]),
            ("gsw", true, &[2]),
            ("sww", true, &[1]),
            ("www", false, &[]),
            ("gww", false, &[]),
            // The first node answers and is being rebuilt, or a learner stays.
            ("gww", true, &[1, 2]),
            ("ggw", true, &[]),
            ("sw", true, &[]),
            ("gsssw", true, &[]),
            ("ggssw", true, &[4]),
            ("swwww", true, &[1, 2]),
        ];
        for (letters, anybody_stays, expected) in cases {
            let presence = |letter| match letter {
                's' => Presence::Staying,
                'w' => Presence::Waiting,
                _ => Presence::Gone,
            };
            let voters: Vec<_> = letters.chars().map(presence).enumerate().collect();
            assert_eq!(held(&voters, anybody_stays), expected, "{letters}");
        }
    }
}
