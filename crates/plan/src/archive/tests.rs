use super::*;
use xenon_gtid::Gtid;

fn set(last: u64) -> GtidSet {
    format!("00000000-0000-0000-0000-000000000001:1-{last}").parse().unwrap()
}

/// Server N leads in term N, and server 1 again in term 4.
fn gtid(term: u64, number: u64) -> Gtid {
    let server = if term == 4 { 1 } else { u32::try_from(term).unwrap() };
    Gtid::untagged(mariadb::uuid_of(0, server), mariadb::first_number(term) + number)
}

fn position(ends: &[(u64, u64)]) -> GtidSet {
    let mut set = GtidSet::new();
    for end in ends.iter().map(|(term, number)| gtid(*term, *number)) {
        set.insert_range(end.uuid, None, 1, end.number);
    }
    set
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
    assert_eq!(leader("9.7.4").succession(&old), Succession::End(HistoryEnd::Upgrade));
    let upgraded = leader("9.7.4").new_history(None, None).start_header();
    let failed_back = leader("8.4.1").next_header(&upgraded, set(10), 0);
    assert_eq!(leader("9.7.4").succession(&failed_back), Succession::Continue);
}

#[test]
fn a4_only_the_latest_leader_forks() {
    let leader = Committed { term: 5, executed: set(10), ..Committed::default() };
    assert_eq!(leader.succession(&last(4, 10)), Succession::Continue);
    assert_eq!(leader.succession(&last(4, 11)), Succession::End(HistoryEnd::Lacking));
    assert_eq!(leader.succession(&last(6, 11)), Succession::Deposed);
    let forced = Committed { forced_in: 5, ..leader };
    assert_eq!(forced.succession(&last(4, 10)), Succession::End(HistoryEnd::Forced));
    assert_eq!(forced.succession(&last(5, 10)), Succession::Continue);
}

#[test]
fn a2_a_mariadb_marker_must_follow_the_archived_end() {
    let chain = Chain::after(&Header { after: position(&[(1, 20)]), ..Header::default() });
    let place = |logged: &[(u64, u64)], gtid| {
        let before = position(logged);
        chain.place(Logged { gtid, has_effect: false, before: &before }, &before)
    };
    assert_eq!(place(&[(1, 20)], gtid(2, 0)), Place::Next);
    assert_eq!(place(&[(1, 10)], gtid(2, 0)), Place::Broken(Discontinuity::Diverged));
    assert_eq!(place(&[], gtid(2, 0)), Place::Broken(Discontinuity::Missing));
    assert_eq!(place(&[], gtid(1, 21)), Place::Next);
    assert_eq!(place(&[], gtid(1, 22)), Place::Broken(Discontinuity::Missing));
}

/// A term, a number in it, and whether the transaction has an effect.
type Entry = (u64, u64, bool);

/// Archives a leader's log after `last`. `unlogged` is a position that only its `gtid_slave_pos` has.
fn lead(last: &Header, log: &[Entry], unlogged: &[(u64, u64)]) -> Result<Header, HistoryEnd> {
    let ends: Vec<_> = log.iter().map(|(term, number, _)| (*term, *number)).collect();
    let executed = position(&ends).union(&position(unlogged));
    let leader = Committed { executed, ..Committed::default() };
    if let Succession::End(why) = leader.succession(last) {
        return Err(why);
    }
    let mut chain = Chain::after(last);
    for (index, (term, number, has_effect)) in log.iter().copied().enumerate() {
        let next = Logged { gtid: gtid(term, number), has_effect, before: &position(&ends[..index]) };
        match chain.place(next, &leader.executed) {
            Place::Archived => {}
            Place::Next => chain.push(next),
            Place::Broken(_) => return Err(HistoryEnd::Diverged),
        }
    }
    let (after, required) = chain.finish(&leader.executed);
    assert!(after.contains_set(&leader.executed), "the archive never reaches the leader's position");
    Ok(Header { after, required, ..Header::default() })
}

const ROW: Entry = (1, 1, true);
const ROLLBACK: Entry = (1, 2, false);
/// A statement that may change rows. Replicas do not log it if it has changed none.
const STATEMENT: Entry = (1, 2, true);
const SECOND: Entry = (2, 0, false);
const THIRD: Entry = (3, 0, false);
const FOURTH: Entry = (4, 0, false);

fn first_term(log: &[Entry]) -> Header {
    lead(&Header { after: position(&[(1, 0)]), ..Header::default() }, log, &[]).unwrap()
}

#[test]
fn a4_a_gtid_that_only_its_primary_logs_keeps_the_history() -> Result<(), HistoryEnd> {
    for own in [ROLLBACK, STATEMENT] {
        for archived in [&[ROW][..], &[ROW, own]] {
            let second = lead(&first_term(archived), &[ROW, SECOND], &[(1, 2)])?;
            let third = lead(&second, &[ROW, SECOND, THIRD], &[])?;
            lead(&third, &[ROW, own, SECOND, THIRD, FOURTH], &[])?;
        }
    }
    // The second leader archives nothing, so no writer has seen that the replicas executed the GTID.
    for archived in [&[ROW][..], &[ROW, ROLLBACK]] {
        let third = lead(&first_term(archived), &[ROW, SECOND, THIRD], &[])?;
        lead(&third, &[ROW, ROLLBACK, SECOND, THIRD, FOURTH], &[])?;
    }
    Ok(())
}

#[test]
fn a4_rows_that_only_one_side_has_end_the_history() {
    let lost = (1, 2, true);
    let archive = first_term(&[ROW, lost]);
    assert_eq!(lead(&archive, &[ROW, SECOND], &[]), Err(HistoryEnd::Lacking));
    // The server's new marker hides the loss of its own tail.
    assert_eq!(lead(&archive, &[ROW, FOURTH], &[]), Err(HistoryEnd::Diverged));
    let second = lead(&first_term(&[ROW]), &[ROW, SECOND], &[]).unwrap();
    assert_eq!(lead(&second, &[ROW, lost, SECOND, FOURTH], &[]), Err(HistoryEnd::Diverged));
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
