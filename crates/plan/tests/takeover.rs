//! C4: a group that replicates is taken over as it is.

#![allow(clippy::expect_used)]

use crate::support::{OTHER, OWN, fresh_server, replication, set, uuid};
use xenon_plan::observation::{ReceiverState, ServerState};
use xenon_plan::takeover::{OwnHistory, lets_its_source_lead, may_stay, source};

fn replica(change: impl FnOnce(&mut xenon_plan::observation::Replication)) -> ServerState {
    let mut replication = replication("primary");
    replication.source_uuid = Some(uuid(OTHER));
    change(&mut replication);
    ServerState { replication: Some(replication), ..fresh_server() }
}

#[test]
fn prefers_existing_primary_while_reachable() {
    let table: [(&str, ServerState, bool, bool); 9] = [
        ("it follows", replica(|_| ()), true, true),
        ("stopped for an election", replica(|it| it.receiver = ReceiverState::Stopped), true, true),
        (
            "the primary's agent has just closed it",
            replica(|it| (it.receiver, it.receiver_errno) = (ReceiverState::Connecting, 3032)),
            true,
            true,
        ),
        (
            "which cut it off as it logged in again",
            replica(|it| (it.receiver, it.receiver_errno) = (ReceiverState::Connecting, 2026)),
            true,
            true,
        ),
        (
            "and the receiver was stopped for an election",
            replica(|it| (it.receiver, it.receiver_errno) = (ReceiverState::Stopped, 3032)),
            true,
            true,
        ),
        (
            "what it lacks is purged there",
            replica(|it| (it.receiver, it.receiver_errno) = (ReceiverState::Stopped, 1236)),
            false,
            false,
        ),
        (
            "the primary's host is lost",
            replica(|it| (it.receiver, it.receiver_errno) = (ReceiverState::Connecting, 2003)),
            true,
            false,
        ),
        ("its applier has an error", replica(|it| it.applier_error = "1062".to_owned()), false, false),
        ("it follows nobody", fresh_server(), false, false),
    ];
    for (what, server, has_source, lets_lead) in table {
        assert_eq!(source(&server).is_some(), has_source, "{what}");
        assert_eq!(lets_its_source_lead(&server).is_some(), lets_lead, "{what}");
    }
}

#[test]
fn accepts_only_setup_transactions() {
    let table = [
        ("accounts, made when it was set up", "a:1-5", "a:1-5", "", "a:1-5"),
        ("and a row that somebody wrote later", "a:1-6", "a:1-5", "", "a:1-5"),
        ("no log shows them any more", "a:1-5", "", "b:1-900,a:1-5", "a:1-5"),
        ("it led once, and its last ones were lost", "a:70-75", "", "b:1-900,a:1-75", ""),
        (
            "it led once, and lost a row that is older than all that it received since",
            "a:75",
            "a:1-75",
            "",
            "",
        ),
        ("somebody else's", "b:1", "b:1", "", ""),
        ("too many for accounts", "a:1-1001", "a:1-1001", "", ""),
        ("none", "", "a:1-5", "a:1-5", ""),
    ];
    for (what, lacked, set_up, purged, stays) in table {
        let history =
            OwnHistory { uuid: &uuid(OWN), lacked: &set(lacked), set_up: &set(set_up), purged: &set(purged) };
        assert_eq!(may_stay(history), set(stays), "{what}");
    }
}
