use super::*;

fn set(last: u64) -> GtidSet {
    format!("00000000-0000-0000-0000-000000000001:1-{last}").parse().unwrap()
}

fn gtid(term: u64, number: u64) -> Gtid {
    Gtid::untagged(mariadb::uuid_of(0, 1), mariadb::first_number(term) + number)
}

fn position(term: u64, number: u64) -> GtidSet {
    mariadb::set_of(&format!("0-1-{}", gtid(term, number).number)).unwrap()
}

#[test]
fn a4_only_the_latest_leader_forks() {
    let leader = Committed { term: 5, executed: set(10), ..Committed::default() };
    assert_eq!(leader.succession(4, &set(10)), Succession::Continue);
    assert_eq!(leader.succession(4, &set(11)), Succession::Fork);
    assert_eq!(leader.succession(6, &set(11)), Succession::Deposed);
    let forced = Committed { forced_in: 5, ..leader };
    assert_eq!(forced.succession(4, &set(10)), Succession::Fork);
    assert_eq!(forced.succession(5, &set(10)), Succession::Continue);
}

#[test]
fn a2_a_mariadb_marker_must_follow_the_archived_end() {
    let check = |logged, next| check_continuity(&logged, next, &position(1, 20));
    assert_eq!(check(position(1, 20), gtid(2, 0)), Ok(()));
    assert_eq!(check(position(1, 10), gtid(2, 0)), Err(Discontinuity::Diverged));
    assert_eq!(check(GtidSet::new(), gtid(2, 0)), Err(Discontinuity::Missing));
    assert_eq!(check(GtidSet::new(), gtid(1, 21)), Ok(()));
    assert_eq!(check(GtidSet::new(), gtid(1, 22)), Err(Discontinuity::Missing));
}

#[test]
fn a5_the_hold_ends_with_time_or_space_and_resumes() {
    for (has_room, limit_ms) in [(true, 60_000), (false, 15_000)] {
        let mut hold = ArchiveHold::default();
        assert_eq!(hold.limit(set(10), 0, 60_000, has_room), GtidSet::new());
        hold.on_archived(&set(5));
        assert_eq!(hold.limit(set(20), limit_ms, 60_000, has_room), set(5));
        assert_eq!(hold.limit(set(30), limit_ms + 1, 60_000, has_room), set(30));
        assert!(hold.is_released());
        hold.on_archived(&set(30));
        assert_eq!(hold.limit(set(40), 10 * limit_ms, 60_000, has_room), set(30));
    }
}
