//! Semi-sync replicas that are not voters: their detection, their effect on commits, and their disconnection (L4).

use crate::support::*;
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::{Acknowledgers, AcknowledgingList, AcknowledgingReplica, NON_MEMBER_TIMEOUT_MS, NonMembers};

const VOTERS: [u8; 2] = [1, 2];

fn server(number: u8) -> Uuid {
    Uuid::from_bytes([number; 16])
}

fn voters() -> Acknowledgers {
    Acknowledgers { known: VOTERS.map(server).into(), unknown: 0 }
}

fn list(now_ms: u64, servers: &[u8], under_way: &str) -> AcknowledgingList {
    let replica = |number: &u8| AcknowledgingReplica {
        session: u64::from(*number),
        server_uuid: server(*number),
        host: format!("10.0.0.{number}"),
    };
    AcknowledgingList { now_ms, replicas: servers.iter().map(replica).collect(), under_way: set(under_way) }
}

/// A set with every transaction, so that no voter delays a commit.
fn all() -> GtidSet {
    set("a:1-100")
}

#[test]
fn non_member_raises_required_acks_at_once() {
    let mut non_members = NonMembers::default();
    assert!(non_members.on_list(&list(0, &[1, 2], ""), &voters(), &all(), 2).is_empty());
    assert_eq!((non_members.extra(), non_members.warning()), (0, None));
    non_members.on_list(&list(1, &[1, 2, 9], ""), &voters(), &all(), 3);
    assert_eq!(non_members.extra(), 1);
    let told = non_members.warning().expect("it is named");
    assert!(told.contains("10.0.0.9") && told.contains(&server(9).to_string()), "{told}");
    non_members.on_list(&list(2, &[1, 2, 8, 9], ""), &voters(), &all(), 4);
    assert_eq!(non_members.extra(), 2);
    non_members.on_list(&list(3, &[1, 2], ""), &voters(), &all(), 2);
    assert_eq!((non_members.extra(), non_members.warning()), (0, None));
}

#[test]
fn warns_of_loss_when_required_acks_cannot_be_raised() {
    let mut non_members = NonMembers::default();
    let mut list = list(0, &[1, 2, 9], "");
    list.replicas[2].server_uuid = xenon_gtid::mariadb::uuid_of(0, 9);
    non_members.on_list(&list, &voters(), &all(), 3);
    let told = non_members.single_ack_danger().expect("it is named").to_string();
    assert!(told.starts_with("10.0.0.9 (server_id 9) acknowledges"), "{told}");
    assert!(told.contains("SET GLOBAL rpl_semi_sync_slave_enabled = OFF"), "{told}");
}

#[test]
fn a_server_with_two_connections_counts_once() {
    let mut non_members = NonMembers::default();
    non_members.on_list(&list(0, &[1, 2, 9, 9], ""), &voters(), &all(), 4);
    assert_eq!(non_members.extra(), 1);
}

#[test]
fn rebuilt_voter_is_not_a_non_member() {
    let mut non_members = NonMembers::default();
    // The replica is connected, but its agent has not reported the new server UUID yet.
    non_members.on_list(&list(0, &[1, 7], ""), &voters(), &all(), 2);
    assert_eq!(non_members.extra(), 0, "one of those that are known is missing: it may be this one");
    let said = Acknowledgers { known: [1, 7].map(server).into(), unknown: 0 };
    non_members.on_list(&list(1, &[1, 7], ""), &said, &all(), 2);
    assert_eq!((non_members.extra(), non_members.warning()), (0, None));

    let silent = Acknowledgers { known: [server(1)].into(), unknown: 1 };
    for now in 2..5 {
        non_members.on_list(&list(now, &[1, 7], ""), &silent, &all(), 2);
        assert_eq!(non_members.extra(), 0, "as many have not said it");
    }
    non_members.on_list(&list(5, &[1, 7, 9], ""), &silent, &all(), 3);
    non_members.on_list(&list(6, &[1, 7, 9], ""), &silent, &all(), 3);
    assert_eq!(non_members.extra(), 1, "one of the two is a stranger");
}

#[test]
fn counts_non_member_at_second_listing_while_voter_is_down() {
    let mut non_members = NonMembers::default();
    non_members.on_list(&list(0, &[1, 9], ""), &voters(), &all(), 2);
    assert_eq!(non_members.extra(), 0);
    non_members.on_list(&list(1, &[1, 9], ""), &voters(), &all(), 2);
    assert_eq!(non_members.extra(), 1);
}

/// When the required count falls, MySQL recounts past acknowledgements, including those of a departed non-member.
#[test]
fn lowers_required_acks_only_when_voters_have_pending_commits() {
    let mut non_members = NonMembers::default();
    non_members.on_list(&list(0, &[1, 2, 9], "a:5"), &voters(), &set("a:1-4"), 3);
    assert_eq!(non_members.extra(), 1);
    non_members.on_list(&list(1, &[1, 2], "a:5"), &voters(), &set("a:1-4"), 2);
    assert_eq!(non_members.extra(), 1, "only the stranger may have it");
    non_members.on_list(&list(2, &[1, 2], "a:5"), &voters(), &set("a:1-5"), 2);
    assert_eq!(non_members.extra(), 0);
}

#[test]
fn kills_non_member_that_delays_commits() {
    let mut non_members = NonMembers::default();
    let mut observe = |now: u64, under_way: &str, held: &str| {
        non_members.on_list(&list(now, &[1, 2, 9], under_way), &voters(), &set(held), 3)
    };
    assert!(observe(0, "a:5", "a:1-4").is_empty());
    assert!(observe(NON_MEMBER_TIMEOUT_MS * 2, "a:5", "a:1-4").is_empty(), "the voters hold it up");
    let from = NON_MEMBER_TIMEOUT_MS * 3;
    assert!(observe(from, "a:5", "a:1-5").is_empty());
    assert!(observe(from + NON_MEMBER_TIMEOUT_MS - 1, "a:5", "a:1-5").is_empty());
    assert_eq!(observe(from + NON_MEMBER_TIMEOUT_MS, "a:5", "a:1-5"), [9], "its session, and no voter's");
    assert!(observe(from + NON_MEMBER_TIMEOUT_MS + 1, "a:5", "a:1-5").is_empty(), "it has had no time to go");

    // Commits are progressing, so no replica delays them.
    let from = NON_MEMBER_TIMEOUT_MS * 10;
    assert!(observe(from, "a:6", "a:1-6").is_empty());
    assert!(observe(from + NON_MEMBER_TIMEOUT_MS / 2, "", "a:1-6").is_empty());
    assert!(observe(from + NON_MEMBER_TIMEOUT_MS, "a:7", "a:1-7").is_empty());
    assert!(observe(from + NON_MEMBER_TIMEOUT_MS * 2, "a:8", "a:1-8").is_empty(), "another one each time");
}

#[test]
fn refreshes_replica_list_after_changes() {
    let seen_with = |clients: u32| {
        let mut server = server_of(&mut open_primary()).clone();
        server.semi_sync_source.as_mut().expect("semi-sync").clients = clients;
        server
    };
    let mut non_members = NonMembers::default();
    assert!(!non_members.wants_list(0, &seen_with(0)), "nobody does");
    assert!(non_members.wants_list(0, &seen_with(2)));
    non_members.on_list(&list(100, &[1, 2], ""), &voters(), &all(), 2);
    assert!(!non_members.wants_list(200, &seen_with(2)));
    assert!(non_members.wants_list(200, &seen_with(3)), "another one");
    assert!(non_members.wants_list(60_000, &seen_with(2)), "one may have come for another that has gone");
    non_members.on_list(&list(300, &[1, 2, 9], ""), &voters(), &all(), 3);
    assert!(non_members.wants_list(301, &seen_with(3)), "as long as there is one");
}

#[test]
fn the_dead_connection_of_a_rebuilt_member_is_reported_only_if_it_lasts() {
    let mut non_members = NonMembers::default();
    non_members.on_list(&list(0, &[1, 2], ""), &voters(), &all(), 2);
    let rebuilt = Acknowledgers { known: [1, 3].map(server).into(), unknown: 0 };
    non_members.on_list(&list(1_000, &[1, 2, 3], ""), &rebuilt, &all(), 3);
    assert_eq!((non_members.extra(), non_members.warning()), (1, None));
    non_members.on_list(&list(100_000, &[1, 2, 3], ""), &rebuilt, &all(), 3);
    assert!(non_members.warning().is_some());
}

#[test]
fn a_removed_host_is_disconnected_once_and_counted_if_it_returns() {
    let mut non_members = NonMembers::default();
    let with_third = Acknowledgers { known: [1, 2, 3].map(server).into(), unknown: 0 };
    non_members.on_list(&list(0, &[1, 2, 3], ""), &with_third, &all(), 3);
    assert!(non_members.has_other_members(&voters()));
    for (ended, extra) in [(vec![3], 0), (vec![], 1)] {
        let mut list = list(1, &[1, 2, 3], "");
        assert_eq!(non_members.take_former_members(&mut list, &voters()), ended);
        non_members.on_list(&list, &voters(), &all(), 3);
        assert_eq!(non_members.extra(), extra);
    }
}
