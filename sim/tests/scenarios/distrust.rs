//! I19: members that no longer trust each other end with one primary, in every order of the events.

use crate::{SECOND, ask, of_three, others, serves_for, status};
use xenon_api::{NodeState, Request};
use xenon_sim::{Scenario, Subject};

/// The time until the lost nodes run again, and until a cut link works again, in milliseconds.
const AWAY_MS: u32 = 60_000;

#[derive(Debug, Clone, Copy)]
enum Step {
    /// The agents and servers of the lost side die.
    Crash,
    /// Only its agents stop, so its servers replicate the marker of the forced term (C6.23).
    AgentsStop,
    /// It runs on behind a cut link.
    CutOff,
    /// A forced majority, or the promotion of a site.
    Force,
    /// A rotation, a secret changed by hand, another CA or an expired certificate.
    ForcedSideChanges,
    LostSideChanges,
    RemoveLost,
    AddLost,
    /// The forced node loses its record and forms a new cluster, as after a change of its address.
    FormAgain,
    /// A spare node takes the place of the forced one.
    Replace,
    /// The lost side elects a leader while it cannot be reached.
    LostSideLeads,
}

use Step::*;

const ORDERS: [&[Step]; 13] = [
    &[Crash, Force, ForcedSideChanges],
    &[Crash, Force, ForcedSideChanges, ForcedSideChanges],
    &[Crash, ForcedSideChanges, Force],
    &[Crash, Force, ForcedSideChanges, RemoveLost],
    &[Crash, Force, ForcedSideChanges, AddLost],
    &[Crash, Force, ForcedSideChanges, FormAgain],
    &[Crash, Force, FormAgain, ForcedSideChanges],
    &[Crash, Force, Replace, ForcedSideChanges],
    &[Crash, Force, ForcedSideChanges, LostSideLeads],
    &[AgentsStop, Force, ForcedSideChanges, LostSideLeads],
    &[CutOff, Force, ForcedSideChanges],
    &[CutOff, Force, LostSideChanges],
    &[CutOff, LostSideChanges, Force, RemoveLost],
];

struct Sides {
    cluster: Scenario,
    /// The nodes that go on, the chosen one first.
    forced: Vec<usize>,
    lost: Vec<usize>,
}

impl Sides {
    /// The primary is the node that is left. n4 is a spare.
    fn of_three(seed: u64, subject: Subject) -> Sides {
        let mariadb = seed % 2;
        let cluster =
            Scenario::formed_as(&format!("seed {seed} nodes 3 spares 1 mariadb {mariadb}"), subject);
        let leader = cluster.leader();
        let (one, two) = others(leader);
        Sides { cluster, forced: vec![leader], lost: vec![one, two] }
    }

    fn of_two_sites(seed: u64, subject: Subject) -> Sides {
        let mut cluster = Scenario::formed_as(&format!("seed {seed} nodes 5 standby 2"), subject);
        cluster.run_for(15 * SECOND);
        Sides { cluster, forced: vec![4, 5], lost: vec![1, 2, 3] }
    }

    /// Returns the broken invariant, if any. Otherwise only the forced side has a primary in the end.
    fn run(mut self, order: &[Step]) -> Option<&'static str> {
        self.cluster.run_for(2 * SECOND);
        self.cluster.allow_second_cluster();
        order.iter().for_each(|step| self.take(*step));
        if let Some(violation) = self.cluster.violation_within((AWAY_MS + 20_000) * SECOND / 1000) {
            return Some(violation.invariant);
        }
        for node in &self.lost {
            assert!(!self.cluster.is_open(*node), "n{node} after {order:?}");
            assert_eq!(status(&self.cluster, *node).state, NodeState::Stopped, "n{node} after {order:?}");
        }
        assert!(self.forced.iter().any(|node| self.cluster.is_open(*node)), "{order:?}");
        None
    }

    fn take(&mut self, step: Step) {
        let chosen = self.forced[0];
        let id = |node: &usize| format!("n{node}:8801").into();
        let lost: Vec<_> = self.lost.iter().map(id).collect();
        let group: Vec<String> = self.lost.iter().map(|node| format!("n{node}")).collect();
        let split = |for_ms: u32| format!("split {} all {for_ms}", group.join("+"));
        let cluster = &mut self.cluster;
        match step {
            Crash => {
                for node in &group {
                    cluster.fault(&format!("agent-kill {node} {AWAY_MS}"));
                    cluster.fault(&format!("server-kill {node}"));
                }
            }
            AgentsStop => group.iter().for_each(|it| cluster.fault(&format!("agent-kill {it} {AWAY_MS}"))),
            CutOff => cluster.fault(&split(AWAY_MS)),
            Force if self.forced.len() > 1 => cluster.fault(&format!("promote n{chosen}")),
            Force => ask(cluster, chosen, Request::ForceMajority { lost, dry_run: false }),
            ForcedSideChanges => cluster.change_credentials(&self.forced),
            LostSideChanges => cluster.change_credentials(&self.lost),
            RemoveLost => ask(cluster, cluster.leader(), Request::ClusterRemove { nodes: lost }),
            AddLost => ask(cluster, chosen, Request::ClusterAdd { nodes: lost, idle: false }),
            FormAgain => {
                cluster.lose_record(chosen);
                cluster.run_for(5 * SECOND);
                ask(cluster, chosen, Request::ClusterAdd { nodes: vec![id(&chosen)], idle: false });
            }
            Replace => {
                cluster.fault("add n4");
                cluster.run_for(15 * SECOND);
                cluster.fault("handover n4");
                cluster.run_until("the spare leads", 10 * SECOND, |it| it.is_open(4));
                cluster.run_for(3 * SECOND);
                ask(cluster, 4, Request::ClusterRemove { nodes: vec![id(&chosen)] });
                cluster.run_for(3 * SECOND);
                cluster.fault(&format!("host-lost n{chosen}"));
                self.forced = vec![4];
            }
            LostSideLeads => {
                cluster.fault(&split(AWAY_MS + 20_000));
                let leads = |it: &Scenario| self.lost.iter().any(|node| it.is_open(*node));
                cluster.run_until("the lost side has a primary", (AWAY_MS + 20_000) * SECOND / 1000, leads);
            }
        }
        cluster.run_for(5 * SECOND);
    }
}

#[test]
fn i19_lost_nodes_learn_of_their_removal_in_every_order() {
    for order in ORDERS {
        for seed in 1..=2 {
            assert_eq!(Sides::of_three(seed, Subject::real()).run(order), None, "{order:?}, seed {seed}");
        }
    }
}

#[test]
fn i19_a_lost_site_learns_of_the_promotion() {
    for order in [
        &[Crash, Force, ForcedSideChanges][..],
        &[CutOff, Force, ForcedSideChanges],
        &[CutOff, LostSideChanges, Force],
    ] {
        assert_eq!(Sides::of_two_sites(1, Subject::real()).run(order), None, "{order:?}");
    }
}

#[test]
fn i19_catches_a_notice_that_needs_the_secret() {
    let (_, mutant) =
        Subject::mutants().into_iter().find(|(name, _)| *name == "notice-needs-the-secret").unwrap();
    for order in ORDERS {
        assert_eq!(Sides::of_three(2, mutant).run(order), Some("I19"), "{order:?}");
    }
    assert_eq!(Sides::of_two_sites(1, mutant).run(&[CutOff, Force, ForcedSideChanges]), Some("I19"));
}

#[test]
fn c6_a_member_with_other_credentials_does_not_stop_the_majority() {
    of_three(|cluster, leader| {
        let (odd, other) = others(leader);
        cluster.run_for(2 * SECOND);
        cluster.change_credentials(&[odd]);
        serves_for(cluster, 20 * SECOND);
        cluster.fault(&format!("server-kill n{leader}"));
        cluster.run_for(SECOND);
        cluster
            .run_until("the two have a primary", 30 * SECOND, |it| it.is_open(leader) || it.is_open(other));
    });
}

/// The node has missed its removal and a rotation, and an operator forces it while it reaches nobody.
#[test]
fn c6_a_removed_node_cannot_depose_the_cluster() {
    of_three(|cluster, leader| {
        let (removed, other) = others(leader);
        cluster.run_for(2 * SECOND);
        cluster.allow_second_cluster();
        let nodes = vec![status(cluster, removed).id];
        cluster.fault(&format!("agent-kill n{removed} 9000"));
        cluster.fault(&format!("server-kill n{removed}"));
        cluster.run_for(3 * SECOND);
        ask(cluster, leader, Request::ClusterRemove { nodes });
        cluster.run_for(5 * SECOND);
        cluster.change_credentials(&[leader, other]);
        cluster.fault(&format!("split n{removed} all 15000"));
        cluster.run_for(10 * SECOND);
        let lost = vec![status(cluster, leader).id, status(cluster, other).id];
        ask(cluster, removed, Request::ForceMajority { lost, dry_run: false });
        let term = status(cluster, leader).view_id;
        // This ends before the simulator's bound for I19, which promises nothing here (I19.2).
        cluster.run_for(17 * SECOND);
        assert!(cluster.is_open(removed) && cluster.is_open(leader));
        assert_eq!(status(cluster, leader).view_id, term);
    });
}
