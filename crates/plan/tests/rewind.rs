//! W1: when a dead primary is started, and what becomes of its tail.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::rewind::{
    Compared, Decision, Facts, LEADER_OPEN_TIMEOUT_MS, NEEDED_START_DELAY_MS, NewLeader, Next, Outlook,
    RunHistory, Tail, TransactionLabel, VoterState, Waiting, decide, next,
};

const OWN: Uuid = Uuid::from_bytes([1; 16]);
const LEADER: Uuid = Uuid::from_bytes([2; 16]);
const MARKERS: Uuid = Uuid::from_bytes([9; 16]);
const FOREIGN: Uuid = Uuid::from_bytes([3; 16]);
const T: u64 = 1000;

fn set(parts: &[(Uuid, u64, u64)]) -> GtidSet {
    let mut set = GtidSet::new();
    for (uuid, first, last) in parts {
        set.insert_range(*uuid, None, *first, *last);
    }
    set
}

fn waiting() -> Waiting {
    Waiting {
        waited_ms: 0,
        election_ms: T,
        primary_in: Some(4),
        leads: false,
        needed: false,
        outlook: Outlook::Election,
        leader: None,
        compared: None,
    }
}

fn tail() -> Tail {
    Tail {
        gtids: set(&[(OWN, 7, 8)]),
        empty: GtidSet::new(),
        count: 2,
        inside_after: None,
        in_use: true,
        in_earlier_file: None,
        not_undone: None,
        unverified: None,
    }
}

fn facts() -> Facts {
    Facts {
        tail: Ok(tail()),
        server_uuid: OWN,
        markers: MARKERS,
        leader_uuid: LEADER,
        leader_term: 5,
        history: Some(RunHistory {
            primary_in: Some(4),
            boot: Some("b".to_owned()),
            ..RunHistory::default()
        }),
        was_open: false,
        boot: Some("b".to_owned()),
    }
}

fn with(change: impl FnOnce(&mut Tail)) -> Facts {
    let mut tail = tail();
    change(&mut tail);
    Facts { tail: Ok(tail), ..facts() }
}

fn refused(facts: &Facts) -> String {
    match decide(facts) {
        Decision::Refuse { condition, hint } => {
            assert!(hint.contains("rebuild"), "{hint}");
            condition
        }
        other => panic!("{other:?}"),
    }
}

fn is_start(next: &Next) -> bool {
    matches!(next, Next::Start { .. })
}

#[test]
fn w1_does_not_wait_if_no_newer_leader_is_possible() {
    assert!(is_start(&next(&Waiting { primary_in: None, ..waiting() })), "it was a replica");
    assert!(is_start(&next(&Waiting { leads: true, ..waiting() })), "T4: a paused leader's server");
    let needed = Waiting { needed: true, ..waiting() };
    assert!(!is_start(&next(&Waiting { waited_ms: NEEDED_START_DELAY_MS - 1, ..needed.clone() })));
    assert!(
        is_start(&next(&Waiting { waited_ms: NEEDED_START_DELAY_MS, ..needed })),
        "two nodes: the other one cannot be elected"
    );
    assert!(!is_start(&next(&Waiting { waited_ms: 3 * T - 1, ..waiting() })));
    assert!(is_start(&next(&Waiting { waited_ms: 3 * T, ..waiting() })), "nobody was elected");
}

#[test]
fn w1_starts_unchanged_only_if_an_election_was_possible() {
    use VoterState::{HearsLeader, Present, Silent, Starting};
    for (others, majority, starts) in [
        (&[Silent, Silent][..], 2, false),
        (&[Starting, Starting], 2, false),
        (&[HearsLeader, Silent], 2, false),
        (&[Present, Silent], 2, true),
        (&[Starting, Silent], 2, true),
        (&[Present, Starting], 2, true),
        (&[Present, Silent, Silent, Silent], 3, false),
        (&[Present, Starting, Starting, Silent], 3, false),
        (&[Present, Present, Silent, Silent], 3, true),
    ] {
        let waiting = Waiting { outlook: Outlook::of(others, majority), waited_ms: 3600 * T, ..waiting() };
        assert_eq!(is_start(&next(&waiting)), starts, "{others:?}");
    }
}

#[test]
fn w1_leader_set_is_final_after_opening_and_observation() {
    let leader = |open, observed, heard_ms| Some(NewLeader { open, observed, heard_ms });
    let heard = |leader| Waiting { leader, waited_ms: 10 * T, ..waiting() };
    assert_eq!(next(&heard(leader(false, false, 0))), Next::Compare { is_final: false });
    assert_eq!(next(&heard(leader(true, false, 0))), Next::Compare { is_final: false });
    assert_eq!(next(&heard(leader(true, true, 0))), Next::Compare { is_final: true });

    assert!(is_start(&next(&heard(leader(true, false, 2 * LEADER_OPEN_TIMEOUT_MS)))), "it never says");

    // Until it enables writes, the leader may still fetch missing transactions (W2).
    let provisional =
        |leader, outside| Waiting { compared: Some(Compared { is_final: false, outside }), ..heard(leader) };
    assert!(
        is_start(&next(&provisional(leader(false, false, 0), false))),
        "nothing to cut off, and its marker may need this node"
    );
    assert!(matches!(next(&provisional(leader(false, false, 0), true)), Next::Wait { .. }));
    assert_eq!(next(&provisional(leader(true, true, 0), true)), Next::Compare { is_final: true });
    assert_eq!(
        next(&provisional(leader(false, false, LEADER_OPEN_TIMEOUT_MS), true)),
        Next::Compare { is_final: true },
        "I2 holds from its election on"
    );

    let is_final = |outside| Waiting {
        compared: Some(Compared { is_final: true, outside }),
        ..heard(leader(true, true, 0))
    };
    assert_eq!(next(&is_final(true)), Next::Decide);
    assert!(is_start(&next(&is_final(false))));
}

#[test]
fn w1_the_tail_of_its_own_writing_is_cut_off_with_the_marker_of_its_own_failed_term() {
    assert!(matches!(decide(&facts()), Decision::Rewind { .. }));
    let with_marker = with(|tail| {
        tail.gtids = set(&[(OWN, 7, 8), (MARKERS, 4, 4)]);
        tail.count = 3;
    });
    assert!(matches!(decide(&with_marker), Decision::Rewind { .. }));
}

#[test]
fn f2_tail_excludes_writes_of_leader() {
    let of_leader = with(|tail| tail.gtids = set(&[(LEADER, 1, 2)]));
    assert!(matches!(decide(&of_leader), Decision::Start { .. }));
    let its_marker = with(|tail| {
        tail.gtids = set(&[(MARKERS, 5, 5)]);
        tail.count = 1;
    });
    assert!(matches!(decide(&its_marker), Decision::Start { .. }));
    let nothing = with(|tail| {
        tail.gtids = GtidSet::new();
        tail.count = 0;
    });
    assert!(matches!(decide(&nothing), Decision::Start { .. }));
}

#[test]
fn w1_each_condition_is_named_when_it_fails() {
    let named = |what: &str| Some(TransactionLabel { gtid: None, what: what.to_owned() });
    let history = |change: fn(&mut RunHistory)| {
        let mut facts = facts();
        change(facts.history.as_mut().unwrap());
        facts
    };
    let table = [
        (Facts { tail: Err("it is encrypted".into()), ..facts() }, "it is encrypted"),
        (with(|tail| tail.count = 3), "1 transaction(s) in the tail have no GTID"),
        (
            with(|tail| tail.inside_after = Some(xenon_gtid::Gtid::untagged(FOREIGN, 4))),
            "comes after what it lacks",
        ),
        (
            with(|tail| {
                tail.gtids.insert_range(FOREIGN, None, 3, 3);
                tail.count = 3;
            }),
            "were not written first by this server",
        ),
        (with(|tail| tail.in_use = false), "closed its binlog cleanly"),
        (
            with(|tail| tail.in_earlier_file = named("changes of rows")),
            "in a binlog file before the last one",
        ),
        (with(|tail| tail.unverified = Some("5.7.44-log".to_owned())), "5.7.44-log does not show"),
        (
            with(|tail| tail.not_undone = named("changes in tables without transactions")),
            "is not undone by crash recovery",
        ),
        (Facts { history: None, ..facts() }, "nothing was recorded"),
        (history(|history| history.degraded = Some("semi-sync was off".to_owned())), "semi-sync was off"),
        (Facts { boot: Some("c".to_owned()), ..facts() }, "the host was restarted"),
    ];
    for (facts, words) in table {
        let condition = refused(&facts);
        assert!(condition.contains(words), "{condition}");
    }
    let synced = Facts { boot: Some("c".to_owned()), ..history(|history| history.synced = true) };
    assert!(matches!(decide(&synced), Decision::Rewind { .. }), "a restart of the host took nothing from it");
}

#[test]
fn w1_rewinds_an_outside_channel_only_behind_the_marker_of_an_open_primary() {
    let outside = with(|tail| tail.gtids = set(&[(FOREIGN, 7, 8)]));
    assert!(refused(&outside).contains("not written first"));
    assert!(matches!(decide(&Facts { was_open: true, ..outside }), Decision::Rewind { .. }));
    let before_marker = with(|tail| tail.gtids = set(&[(FOREIGN, 7, 7), (MARKERS, 4, 4)]));
    assert!(refused(&Facts { was_open: true, ..before_marker }).contains("not written first"));
}
