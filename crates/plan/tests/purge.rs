//! The choice of the binary logs that may be purged.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use xenon_gtid::GtidSet;
use xenon_plan::purge::{
    FILES_KEPT, FileSearch, PurgeAnswer, PurgeRole, PurgeRound, PurgeVerdict, PurgeWatch,
};

const INTERVAL: u64 = 1_000;
const LIMIT: u64 = 10_000;

fn set(last: u64) -> GtidSet {
    match last {
        0 => GtidSet::new(),
        last => format!("aaaaaaaa-0000-0000-0000-000000000001:1-{last}").parse().unwrap(),
    }
}

fn has(last: u64) -> PurgeAnswer {
    PurgeAnswer {
        agrees: true,
        backup: None,
        archived: None,
        applies: false,
        executed: Some(set(last)),
        hold: None,
    }
}

/// The members b and c of a node that leads, and has 1-100.
struct Group {
    watch: PurgeWatch,
    now_ms: u64,
    role: PurgeRole,
    purged: GtidSet,
}

impl Group {
    fn new() -> Group {
        Group {
            watch: PurgeWatch::new(INTERVAL, LIMIT),
            now_ms: 5_000_000,
            role: PurgeRole::Leads,
            purged: GtidSet::new(),
        }
    }

    fn round(&mut self, answers: &[(&str, PurgeAnswer)]) -> PurgeVerdict {
        self.now_ms += INTERVAL;
        self.watch.round(PurgeRound {
            now_ms: self.now_ms,
            role: self.role.clone(),
            members: BTreeSet::from(["b".to_owned(), "c".to_owned()]),
            answers: answers.iter().map(|(id, answer)| ((*id).to_owned(), answer.clone())).collect(),
            own_hold: None,
            executed: set(100),
            purged: self.purged.clone(),
        })
    }
}

fn why(verdict: PurgeVerdict) -> String {
    match verdict {
        PurgeVerdict::Nothing(why) => why,
        PurgeVerdict::Within(set) => panic!("{set} may go"),
    }
}

fn within(last: u64) -> PurgeVerdict {
    PurgeVerdict::Within(set(last))
}

#[test]
fn purges_only_what_all_executed_a_round_ago() {
    let mut group = Group::new();
    assert!(
        why(group.round(&[("b", has(50)), ("c", has(40))]))
            .contains("not reported its GTID set for long enough")
    );
    assert_eq!(group.round(&[("b", has(90)), ("c", has(80))]), within(40), "as of the round before");
    assert_eq!(group.round(&[("b", has(90)), ("c", has(80))]), within(80));
    // A position that a crash has moved back takes effect at once.
    assert_eq!(group.round(&[("b", has(30)), ("c", has(80))]), within(30));
    assert_eq!(group.round(&[("b", has(95)), ("c", has(80))]), within(30));
}

#[test]
fn absent_member_blocks_purge_until_limit_with_warning() {
    let mut group = Group::new();
    for _ in 0..2 {
        group.round(&[("b", has(50)), ("c", has(50))]);
    }
    let mut warned = None;
    for second in 1..=10 {
        assert_eq!(group.round(&[("b", has(90))]), within(50), "held for {second} s");
        if warned.is_none() && !group.watch.warnings().is_empty() {
            warned = Some((second, group.watch.warnings()));
        }
    }
    let (second, warnings) = warned.expect("a warning");
    assert_eq!(second, 6, "half the limit is left");
    assert!(warnings[0].text.contains("c has not reported its GTID set for 6 s"), "{warnings:?}");
    assert_eq!(group.round(&[("b", has(90))]), within(90), "let go");
    assert!(group.watch.warnings()[0].text.contains("will need a rebuild"));
    group.purged = set(90);
    // The member returns, but the logs that it needs are gone.
    assert_eq!(group.round(&[("b", has(95)), ("c", has(50))]), within(90));
    assert!(group.watch.warnings()[0].text.contains("c lacks transactions whose binlogs are purged here"));
    // The member returns after a rebuild.
    group.round(&[("b", has(95)), ("c", has(93))]);
    assert_eq!(group.round(&[("b", has(95)), ("c", has(94))]), within(93));
    assert_eq!(group.watch.warnings(), []);
}

#[test]
fn never_seen_member_blocks_purge_until_limit() {
    let mut group = Group::new();
    why(group.round(&[("b", has(50))]));
    for last in 51..=60 {
        assert!(why(group.round(&[("b", has(last))])).contains("c holds them"));
    }
    assert_eq!(group.round(&[("b", has(61))]), within(60));
}

#[test]
fn one_whose_server_is_dead_is_gone_too() {
    let mut group = Group::new();
    let dead = PurgeAnswer {
        agrees: true,
        backup: None,
        archived: None,
        applies: false,
        executed: None,
        hold: None,
    };
    for _ in 0..2 {
        group.round(&[("b", has(50)), ("c", has(50))]);
    }
    for _ in 0..10 {
        assert_eq!(group.round(&[("b", has(90)), ("c", dead.clone())]), within(50));
    }
    assert_eq!(group.round(&[("b", has(90)), ("c", dead)]), within(90));
}

#[test]
fn suspended_agent_does_not_expire_members() {
    let mut group = Group::new();
    for _ in 0..2 {
        group.round(&[("b", has(50)), ("c", has(50))]);
    }
    group.now_ms += 100 * LIMIT;
    assert_eq!(group.round(&[("b", has(90))]), within(50), "c may have gone just now");
}

#[test]
fn rebuild_blocks_purge_even_while_agent_is_unreachable() {
    let mut group = Group::new();
    for _ in 0..2 {
        group.round(&[("b", has(50)), ("c", has(50))]);
    }
    let rebuilt = PurgeAnswer {
        agrees: true,
        backup: None,
        archived: None,
        applies: false,
        executed: None,
        hold: Some("it is rebuilt from b".to_owned()),
    };
    assert!(why(group.round(&[("b", has(90)), ("c", rebuilt)])).contains("it is rebuilt from b"));
    for _ in 0..3 {
        assert!(
            why(group.round(&[("b", has(90))])).contains("it is rebuilt from b"),
            "its agent is restarted"
        );
    }
    // The member's server is starting, so it reports neither a job nor a position.
    let starts = PurgeAnswer {
        agrees: true,
        backup: None,
        archived: None,
        applies: false,
        executed: None,
        hold: None,
    };
    assert!(why(group.round(&[("b", has(90)), ("c", starts)])).contains("it is rebuilt from b"));
    group.round(&[("b", has(90)), ("c", has(70))]);
    assert_eq!(group.round(&[("b", has(90)), ("c", has(70))]), within(70));
}

#[test]
fn a_rebuild_without_an_end_holds_until_the_limit() {
    let mut group = Group::new();
    let busy = PurgeAnswer {
        agrees: true,
        backup: None,
        archived: None,
        applies: false,
        executed: Some(set(70)),
        hold: Some("a backup is taken".to_owned()),
    };
    for _ in 0..=10 {
        why(group.round(&[("b", has(90)), ("c", busy.clone())]));
    }
    assert_eq!(group.round(&[("b", has(90)), ("c", busy)]), within(70), "what it has executed counts still");
}

#[test]
fn a_follower_purges_nothing_without_its_leader() {
    let mut group = Group::new();
    group.role = PurgeRole::Follows("b".to_owned());
    for _ in 0..2 {
        group.round(&[("b", has(50)), ("c", has(50))]);
    }
    assert_eq!(group.round(&[("b", has(90)), ("c", has(50))]), within(50));
    for _ in 0..50 {
        assert!(why(group.round(&[])).contains("b, does not answer"), "cut off");
    }
    assert_eq!(group.round(&[("b", has(90))]), within(50), "c's silence was this node's own");
    // This node was removed by b, or has purged what b never had.
    group.purged = set(95);
    assert!(why(group.round(&[("b", has(90)), ("c", has(97))])).contains("lacks what is purged here"));
    group.role = PurgeRole::Neither;
    assert!(why(group.round(&[("b", has(99)), ("c", has(99))])).contains("no leader"));
}

#[test]
fn purges_nothing_during_membership_change() {
    let mut group = Group::new();
    for _ in 0..2 {
        group.round(&[("b", has(50)), ("c", has(50))]);
    }
    let other = PurgeAnswer { agrees: false, ..has(50) };
    let told = why(group.round(&[("b", has(50)), ("c", other.clone())]));
    assert!(told.contains("c holds them: its member list differs"), "{told}");

    // A disabled node never learns of config changes.
    let disabled = |last| PurgeAnswer { agrees: false, ..has(last) };
    for last in 51..=59 {
        assert!(why(group.round(&[("b", has(last)), ("c", disabled(last))])).contains("c holds them"));
    }
    assert_eq!(group.round(&[("b", has(62)), ("c", disabled(60))]), within(59), "not for ever");
    let warnings = group.watch.warnings();
    assert!(
        warnings[0].text.contains("c has had a different member list for 11 s, and binlogs are purged"),
        "{warnings:?}"
    );

    // If it is the leader, it is this node that is behind.
    group.role = PurgeRole::Follows("c".to_owned());
    assert!(why(group.round(&[("b", has(63)), ("c", other)])).contains("c, the leader, holds them"));
}

#[test]
fn stalled_member_blocks_purge_as_long_as_absent_member() {
    let mut group = Group::new();
    for last in 50..=59 {
        group.round(&[("b", has(last)), ("c", has(40))]);
    }
    let warnings = group.watch.warnings();
    assert!(warnings[0].text.starts_with("c answers, lacks transactions, and has executed nothing new for"));
    assert_eq!(group.round(&[("b", has(60)), ("c", has(40))]), within(40), "at the limit");
    assert_eq!(group.round(&[("b", has(61)), ("c", has(40))]), within(60), "let go");
    // The member makes progress with the remaining logs.
    assert_eq!(group.round(&[("b", has(63)), ("c", has(41))]), within(40));
    assert_eq!(group.watch.warnings(), []);

    // A delayed or busy replica may have to fetch its received transactions again (S3).
    let applies = PurgeAnswer { applies: true, ..has(41) };
    for last in 64..=80 {
        group.round(&[("b", has(last)), ("c", applies.clone())]);
    }
    assert_eq!(group.round(&[("b", has(81)), ("c", applies)]), within(41));

    // A member with all transactions is not behind, however long the cluster is idle.
    for _ in 0..20 {
        group.round(&[("b", has(100)), ("c", has(100))]);
    }
    assert_eq!(group.watch.warnings(), []);
}

#[test]
fn reports_holders_with_reason_and_duration() {
    let mut group = Group::new();
    for _ in 0..2 {
        group.round(&[("b", has(90)), ("c", has(50))]);
    }
    let now = group.now_ms;
    assert!(group.watch.holders(now, None).is_empty(), "nothing is held");
    let blocked = set(60);
    let holders = group.watch.holders(now, Some(&blocked));
    assert_eq!(holders.len(), 1);
    assert_eq!((holders[0].node.as_str(), holders[0].for_ms), ("c", 0));
    assert!(holders[0].why.contains(":51-60"), "{holders:?}");
    group.round(&[("b", has(90))]);
    let holders = group.watch.holders(group.now_ms, Some(&blocked));
    assert!(holders[0].why.starts_with("it is gone") && holders[0].for_ms == INTERVAL, "{holders:?}");
}

/// Returns the search result and the number of queries.
fn search(mut files: FileSearch, may_go: usize) -> (usize, u32) {
    let mut asked = 0;
    while let Some(file) = files.wants() {
        asked += 1;
        files.record(file <= may_go);
    }
    (files.found(), asked)
}

proptest! {
    /// No binlog that a member may need is purged, for any sequence of reports.
    #[test]
    fn keeps_binlogs_for_responsive_members(
        rounds in prop::collection::vec((0u64..100, 0u64..100, any::<bool>(), any::<bool>()), 1..40)
    ) {
        let mut group = Group::new();
        let mut seen: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        let mut silent: BTreeMap<&str, u64> = BTreeMap::new();
        for (b, c, b_answers, c_answers) in rounds {
            let mut answers = Vec::new();
            for (id, last, answers_now) in [("b", b, b_answers), ("c", c, c_answers)] {
                if answers_now {
                    answers.push((id, has(last)));
                    seen.entry(id).or_default().push(last);
                    silent.insert(id, 0);
                } else {
                    *silent.entry(id).or_default() += INTERVAL;
                }
            }
            if let PurgeVerdict::Within(may_go) = group.round(&answers) {
                for id in ["b", "c"] {
                    // The first round has nothing to count from.
                    if silent[id] <= LIMIT {
                        let last_two = seen[id].iter().rev().take(2).min().unwrap();
                        prop_assert!(set(*last_two).contains_set(&may_go), "{id} {may_go}");
                    }
                }
            }
        }
    }

    #[test]
    fn files_are_found_with_few_questions(files in 0usize..5_000, may_go in 0usize..5_000) {
        match FileSearch::new(files) {
            None => prop_assert!(files <= FILES_KEPT),
            Some(search_) => {
                let (found, asked) = search(search_, may_go);
                prop_assert_eq!(found, may_go.min(files - FILES_KEPT));
                prop_assert!(asked <= 13);
            }
        }
    }
}
