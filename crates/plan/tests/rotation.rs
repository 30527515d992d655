//! Explores every order in which members get a new credential, act, lose contact and restart.

use std::collections::BTreeSet;
use xenon_plan::rotation::{Next, Stage, next};

/// Returns the stages that member `me` can reach in one step. Each subset of the others may be silent.
fn successors(stages: &[Stage], me: usize, leader: usize) -> BTreeSet<Stage> {
    let mut found = BTreeSet::new();
    match stages[me] {
        Stage::Unknown => found.extend([Stage::Known]),
        Stage::Switched => found.extend([Stage::Applied]),
        // A restarted agent checks its server again.
        Stage::Applied | Stage::Settled => found.extend([Stage::Switched]),
        _ => {}
    }
    for silent in 0..1_usize << stages.len() {
        let answer = |id: usize| (id, (silent >> id & 1 == 0).then_some(stages[id]));
        let others: Vec<_> = (0..stages.len()).filter(|id| *id != me).map(answer).collect();
        found.extend(match next(&me, stages[me], &others, Some(&leader)) {
            Next::Wait(_) => None,
            Next::Switch => Some(Stage::Switched),
            Next::RenewChannel => Some(Stage::Settled),
            Next::Forget => Some(Stage::Complete),
        });
    }
    found
}

/// The last member leads.
fn reachable(start: &[Stage]) -> BTreeSet<Vec<Stage>> {
    let mut seen = BTreeSet::from([start.to_vec()]);
    let mut open = vec![start.to_vec()];
    while let Some(stages) = open.pop() {
        for me in 0..stages.len() {
            for stage in successors(&stages, me, stages.len() - 1) {
                let mut later = stages.clone();
                later[me] = stage;
                if seen.insert(later.clone()) {
                    open.push(later);
                }
            }
        }
    }
    seen
}

#[test]
fn every_member_accepts_the_value_that_another_uses() {
    for members in 1..=4 {
        let states = reachable(&vec![Stage::Unknown; members]);
        for stages in &states {
            let has = |range: std::ops::RangeInclusive<Stage>| stages.iter().any(|it| range.contains(it));
            let uses_new = has(Stage::Switched..=Stage::Complete);
            assert!(!uses_new || !stages.contains(&Stage::Unknown), "{stages:?}");
            let uses_old = has(Stage::Unknown..=Stage::Known);
            assert!(!uses_old || !stages.contains(&Stage::Complete), "{stages:?}");
        }
        assert!(states.contains(&vec![Stage::Complete; members]));
    }
}

#[test]
fn the_change_can_complete_from_every_state() {
    for stages in reachable(&[Stage::Unknown; 3]) {
        assert!(reachable(&stages).contains([Stage::Complete; 3].as_slice()), "{stages:?}");
    }
}

#[test]
fn a_new_node_with_the_new_value_makes_nobody_switch_early() {
    for stages in reachable(&[Stage::Complete, Stage::Unknown, Stage::Unknown]) {
        let has_switched = stages[1..].iter().any(|stage| *stage >= Stage::Switched);
        assert!(!has_switched || !stages.contains(&Stage::Unknown), "{stages:?}");
    }
}

#[test]
fn decides_from_the_answers() {
    use Stage::{Applied, Complete, Conflicting, Known, Settled, Unknown};
    for (own, others, expected) in [
        (Known, vec![Some(Known), Some(Conflicting)], Next::Wait(vec![2])),
        (Known, vec![None, Some(Known)], Next::Wait(vec![0])),
        (Known, vec![Some(Complete), Some(Complete), Some(Complete), None], Next::Switch),
        (Applied, vec![Some(Applied), Some(Applied)], Next::Wait(vec![0])),
        (Applied, vec![Some(Settled), Some(Applied)], Next::RenewChannel),
        (Settled, vec![Some(Unknown), Some(Complete)], Next::Forget),
    ] {
        let others: Vec<_> = [0, 2, 3, 4].into_iter().zip(others).collect();
        assert_eq!(next(&1, own, &others, None), expected, "{own:?} with {others:?}");
    }
}

#[test]
fn a_member_that_missed_the_change_follows_only_the_leader() {
    // One of four members has only the new value, and the third does not answer.
    let others = [(0, Some(Stage::Complete)), (2, None), (3, Some(Stage::Unknown))];
    assert_eq!(next(&1, Stage::Known, &others, Some(&0)), Next::Switch);
    for leader in [None, Some(&2), Some(&3)] {
        assert_eq!(next(&1, Stage::Known, &others, leader), Next::Wait(vec![2, 3]));
    }
}
