//! D5: the fencing command, which powers a host off in these runs.

use crate::{SECOND, SEEDS, another_serves, ask, others, status};
use xenon_api::{Code, Command, Request};
use xenon_config::FencePolicy;
use xenon_sim::{Constraints, FenceDevice, Scenario, schedule_of};

const WORKING: FenceDevice = FenceDevice { takes_ms: 8_000, works: true, policy: FencePolicy::Wait };
const STARTED: &str = "its agent is unreachable";

fn with_device(device: FenceDevice, scenario: impl Fn(&mut Scenario, usize)) {
    for seed in 1..=SEEDS {
        let family = if seed % 2 == 0 { " mariadb 1" } else { "" };
        let mut cluster = Scenario::formed_with(&format!("seed {seed} nodes 3{family}"), Some(device));
        let leader = cluster.leader();
        scenario(&mut cluster, leader);
        cluster.heal();
    }
}

fn attempts(cluster: &Scenario) -> usize {
    (1..=3).map(|node| cluster.logged(node, STARTED)).sum()
}

/// Returns the new leader as soon as its command runs.
fn await_command(cluster: &mut Scenario) -> usize {
    for _ in 0..100 {
        cluster.run_for(SECOND / 10);
        if attempts(cluster) > 0 {
            return cluster.leader();
        }
    }
    panic!("no fencing command has started");
}

#[test]
fn an_isolated_primary_is_fenced_once_before_writes_open() {
    with_device(WORKING, |cluster, old| {
        cluster.fault(&format!("split n{old} all 600000"));
        let new = another_serves(cluster, old, 20 * SECOND);
        assert_eq!(cluster.fenced(), [old]);
        cluster.run_for(SECOND);
        cluster.fault(&format!("agent-kill n{new} 3000"));
        cluster.run_for(15 * SECOND);
        another_serves(cluster, old, 20 * SECOND);
        assert_eq!(attempts(cluster), 1);
    });
}

#[test]
fn a_reachable_or_stopping_primary_is_not_fenced() {
    for fault in ["server-kill nX", "server-hang nX 20000", "agent-restart nX 20000"] {
        with_device(WORKING, |cluster, old| {
            cluster.fault(&fault.replace('X', &old.to_string()));
            another_serves(cluster, old, 15 * SECOND);
            assert_eq!(attempts(cluster), 0, "{fault}");
        });
    }
}

#[test]
fn a_switchover_or_a_lost_replica_causes_no_fencing() {
    with_device(WORKING, |cluster, old| {
        let (target, lost) = others(old);
        cluster.fault(&format!("power-loss n{lost} 60000"));
        cluster.run_for(3 * SECOND);
        ask(cluster, old, Request::RaftDisable);
        assert_eq!(another_serves(cluster, old, 15 * SECOND), target);
        assert_eq!(attempts(cluster), 0);
    });
}

#[test]
fn fencing_survives_restarts_and_a_second_election() {
    with_device(WORKING, |cluster, old| {
        cluster.fault(&format!("split n{old} all 600000"));
        await_command(cluster);
        let (one, other) = others(old);
        cluster.fault(&format!("agent-kill n{one} 2000"));
        cluster.fault(&format!("agent-kill n{other} 2000"));
        another_serves(cluster, old, 30 * SECOND);
        assert_eq!((cluster.fenced(), attempts(cluster)), (vec![old], 2));
    });
}

#[test]
fn a_deposed_leader_does_not_power_off_the_returned_node() {
    for fault in ["split nX all 600000", "agent-hang nX 600000"] {
        with_device(WORKING, |cluster, old| {
            cluster.fault(&format!("agent-kill n{old} 6000"));
            let deposed = await_command(cluster);
            cluster.fault(&fault.replace('X', &deposed.to_string()));
            cluster.run_for(40 * SECOND);
            assert_eq!(cluster.fenced(), [deposed]);
        });
    }
}

#[test]
fn the_continue_policy_opens_after_the_deadline_and_warns() {
    with_device(
        FenceDevice { takes_ms: 600_000, policy: FencePolicy::Continue, ..WORKING },
        |cluster, old| {
            cluster.fault(&format!("split n{old} all 600000"));
            let new = another_serves(cluster, old, 40 * SECOND);
            assert!(status(cluster, new).warns_of(&[Code::FencingFailed]));
        },
    );
}

#[test]
fn the_wait_policy_retries_until_the_operator_skips_fencing() {
    with_device(FenceDevice { works: false, ..WORKING }, |cluster, old| {
        cluster.fault(&format!("split n{old} all 600000"));
        let new = await_command(cluster);
        cluster.run_for(90 * SECOND);
        assert!(cluster.leader() == new && !cluster.is_open(new) && attempts(cluster) > 2);
        assert!(cluster.logged(new, "allow the agent's own writes") < 20, "a step is repeated while waiting");
        let warning = status(cluster, new).warning(Code::FencingBlocked);
        assert_eq!(warning.and_then(|it| it.command), Some(Command::SkipFencing));
        ask(cluster, new, Request::SkipFencing);
        another_serves(cluster, old, 2 * SECOND);
    });
}

#[test]
fn random_faults_break_no_invariant_with_fencing() {
    let fenced = (1..=100).map(|seed| {
        let device = FenceDevice { takes_ms: 50 + seed % 5 * 700, works: seed % 3 != 0, ..WORKING };
        Scenario::replayed_with(&schedule_of(seed, Constraints::default()), device).fenced().len()
    });
    assert!(fenced.sum::<usize>() > 0);
}
