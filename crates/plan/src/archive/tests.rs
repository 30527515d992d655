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

fn last(term: u64, count: u64) -> Header {
    Header { term, after: set(count), ..Header::default() }
}

#[test]
fn a4_a_later_server_series_begins_a_history_once() {
    let leader = |version: &str| Committed {
        executed: set(10),
        server_version: version.to_owned(),
        ..Committed::default()
    };
    let unknown = last(0, 10);
    assert_eq!(leader("9.7.4").succession(&unknown), Succession::Continue);
    let old = leader("8.4.1").next_header(&unknown, set(10), 0);
    assert_eq!(leader("8.4.9").succession(&old), Succession::Continue);
    assert_eq!(leader("9.7.4").succession(&old), Succession::Upgrade);
    let upgraded = leader("9.7.4").new_history(None, None).start_header();
    let failed_back = leader("8.4.1").next_header(&upgraded, set(10), 0);
    assert_eq!(leader("9.7.4").succession(&failed_back), Succession::Continue);
}

#[test]
fn a4_only_the_latest_leader_forks() {
    let leader = Committed { term: 5, executed: set(10), ..Committed::default() };
    assert_eq!(leader.succession(&last(4, 10)), Succession::Continue);
    assert_eq!(leader.succession(&last(4, 11)), Succession::Fork);
    assert_eq!(leader.succession(&last(6, 11)), Succession::Deposed);
    let forced = Committed { forced_in: 5, ..leader };
    assert_eq!(forced.succession(&last(4, 10)), Succession::Fork);
    assert_eq!(forced.succession(&last(5, 10)), Succession::Continue);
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
