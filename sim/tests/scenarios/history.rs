//! A node whose data was replaced by a copy has no binary logs from before.

use crate::{SECOND, ask, in_each, status};
use xenon_api::{RebuildOptions, Request};

/// V8: while a member is away, another one is rebuilt, and then the primary moves. Whoever was away finds what it lacks
/// at the new one, and needs no rebuild.
#[test]
fn successor_has_binlogs_for_absent_member() {
    in_each("nodes 5", |cluster, leader| {
        let others: Vec<usize> = (1..=5).filter(|node| *node != leader).collect();
        // Of equals the first one would lead.
        let (rebuilt, away) = (others[0], others[3]);
        // The slowest copy takes longer than binary logs are kept for an absent member.
        for node in 1..=5 {
            ask(cluster, node, Request::PurgeBinlog { on: false });
        }
        cluster.fault(&format!("split n{away} all 20000"));
        cluster.run_for(SECOND);
        ask(cluster, rebuilt, Request::Rebuild(RebuildOptions::default()));
        cluster.run_until("it follows with a copy", 14 * SECOND, |it| {
            !status(it, rebuilt).mysql.purged.is_empty() && it.follows(rebuilt, leader)
        });
        // Its next observation says that it has nothing left to apply.
        cluster.run_for(2 * SECOND);
        ask(cluster, leader, Request::Switchover { target: None, dry_run: false, wait_ms: 1_000 });
        cluster.run_until("another primary", 3 * SECOND, |it| others.iter().any(|node| it.is_open(*node)));
        let new = cluster.leader();
        assert!(!cluster.follows(away, new), "it is back too soon");
        cluster.run_until("who was away follows", 20 * SECOND, |it| it.follows(away, new));
        assert_eq!(cluster.logged(away, "rebuild"), 0);
        cluster.heal();
    });
}
