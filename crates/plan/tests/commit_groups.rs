//! MariaDB: detection of commits that ended without an acknowledgement.

use crate::support::*;
use xenon_plan::CommitGroupWatch;
use xenon_plan::observation::ServerState;

fn mariadb_primary(wait_no_replica: bool, unacknowledged_commits: u64) -> ServerState {
    let primary = open_primary().server.unwrap_or_else(|| fresh_server().into());
    let mut server =
        ServerState { waits_for_one: true, unacknowledged_commits, ..ServerState::clone(&primary) };
    server.semi_sync_source.iter_mut().for_each(|source| source.wait_no_replica = wait_no_replica);
    server
}

#[test]
fn counts_commits_that_a_strict_primary_released() {
    let replica = |unacknowledged_commits| ServerState { unacknowledged_commits, ..fresh_server() };
    for (what, before, after, expected) in [
        ("between two observations", mariadb_primary(true, 3), mariadb_primary(true, 5), Some(2)),
        ("right after the promotion", replica(3), mariadb_primary(true, 4), Some(1)),
        ("in an earlier term", replica(3), mariadb_primary(true, 3), None),
        ("while degraded", mariadb_primary(false, 3), mariadb_primary(true, 9), None),
        ("by fencing", mariadb_primary(true, 3), replica(9), None),
    ] {
        let mut watch = CommitGroupWatch::default();
        watch.on_observation(0, &before);
        watch.on_observation(1_000, &after);
        assert_eq!(watch.recently_released(1_000), expected, "{what}");
    }
}
