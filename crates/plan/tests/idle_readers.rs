//! The semi-sync connections that keep a shutdown from acknowledging waiting commits (D2, D3).

use crate::support::*;
use xenon_plan::health::Verdict;
use xenon_plan::observation::{SemiSyncSource, ServerState};
use xenon_plan::{DesiredRole, IdleReaders, Seen, Step};

#[cfg(test)]
fn source_of(server: &mut ServerState) -> &mut SemiSyncSource {
    server.semi_sync_source.as_mut().unwrap()
}

fn waiting_for(count: u32, is_optional: bool) -> DesiredRole {
    let mut role = primary();
    if let DesiredRole::Primary { acknowledgements, only_while_connected, .. } = &mut role {
        *acknowledgements = count;
        *only_while_connected = is_optional;
    }
    role
}

#[test]
fn d2_an_open_server_has_a_reader_for_each_acknowledgement() {
    let suspended = DesiredRole::Suspended { reason: String::new() };
    for (role, observed, non_members, wanted) in [
        (waiting_for(1, false), 1, 0, 1),
        (waiting_for(2, false), 1, 0, 2),
        (waiting_for(1, false), 2, 0, 2),
        (waiting_for(1, false), 1, 2, 3),
        (waiting_for(1, true), 1, 0, 0),
        (waiting_for(0, false), 1, 0, 0),
        (suspended, 2, 0, 2),
        (DesiredRole::Hold, 1, 0, 1),
        (DesiredRole::Unmanaged, 1, 0, 0),
    ] {
        let mut seen = open_primary();
        let server = server_of(&mut seen);
        source_of(server).wait_for_replicas = observed;
        assert_eq!(IdleReaders::wanted(&role, server, non_members, 0).count, wanted, "{role:?}");
        server.shutdown_releases_commits = false;
        assert_eq!(IdleReaders::wanted(&role, server, non_members, 0), IdleReaders::default());
    }
}

#[test]
fn d2_a_closed_server_keeps_its_readers_only_while_commits_wait() {
    let mut seen = open_primary();
    let server = server_of(&mut seen);
    server.read_only = true;
    for (waiting, held, wanted) in [(0, 1, 0), (1, 1, 1), (1, 0, 0)] {
        source_of(server).waiting_sessions = waiting;
        assert_eq!(IdleReaders::wanted(&primary(), server, 0, held).count, wanted);
    }
}

#[test]
fn d3_a_paused_leader_kills_a_server_that_shuts_down_without_replicas() {
    for (clients, expected) in [(0, vec![Step::KillMysqld]), (1, Vec::new())] {
        let mut seen = Seen { health: Verdict::Dying, ..open_primary() };
        source_of(server_of(&mut seen)).clients = clients;
        assert_eq!(steps(&primary(), &seen), expected);
    }
}
