//! Runs the models with small bounds, and the mutants that are caught quickly.

#![allow(clippy::unwrap_used, reason = "a failed unwrap here is a failed test")]

use xenon_checks::{Effort, Run, SearchResult, lease_runs, mutants, runs};

fn check(among: Vec<Run>, name: &str) -> SearchResult {
    let run = among.into_iter().find(|run| run.name == name).unwrap();
    let result = run.check();
    println!("{result}");
    assert_eq!(result.failure, None);
    result
}

fn holds(name: &str) {
    check(runs(Effort::Test), name);
}

fn are_found(names: &[&str]) {
    for name in names {
        assert!(check(mutants(), name).counterexample.is_some());
    }
}

#[test]
fn elections_and_writes() {
    holds("elections and writes");
}

#[test]
fn restored_data() {
    holds("restored data");
    are_found(&["V2 reuses an inherited term"]);
}

#[test]
fn with_pre_votes() {
    holds("with pre-votes");
}

#[test]
fn with_leases() {
    holds("with leases");
}

#[test]
fn an_agent_crashes() {
    holds("an agent crashes");
}

#[test]
fn a_message_arrives_twice() {
    holds("a message arrives twice");
}

#[test]
fn a_config_change() {
    holds("a config change");
}

#[test]
fn a_fourth_voter_where_commits_wait_for_one_is_found() {
    are_found(&["L4 a fourth votes, and W is 1"]);
}

#[test]
fn a_server_crashes() {
    holds("a server crashes");
}

#[test]
fn replicas_are_flushed() {
    holds("replicas are flushed");
}

#[test]
fn an_errant_node_that_may_lead() {
    holds("an errant node that may lead");
}

#[test]
fn a_group_is_taken_over() {
    holds("a group is taken over");
    are_found(&["C4 what was set up is errant", "C4 a replica stands first"]);
}

#[test]
fn gtids_are_forgotten() {
    holds("GTIDs are forgotten");
    are_found(&["I4 goes on as it was"]);
}

#[test]
fn a_host_loses_power() {
    holds("a host loses power");
}

#[test]
fn a_host_of_five_loses_power() {
    holds("a host of five loses power");
    are_found(&["S3 is trusted while commits wait"]);
}

#[test]
fn a_marker_arrives_without_the_agent() {
    holds("a marker behind a tail");
    are_found(&["V9 trusts an unchecked marker", "V9 offers unchecked logs", "V9 writes its marker at once"]);
}

#[test]
fn a_rebuild() {
    holds("a rebuild");
}

#[test]
fn two_voters() {
    holds("two voters");
}

#[test]
fn a_handover() {
    holds("a handover");
    are_found(&["T1 a write passes read_only"]);
}

#[test]
fn a_rescue_from_a_relay_log() {
    holds("a rescue from a relay log");
}

#[test]
fn a_leader_with_a_backlog_yields() {
    holds("a yield with a tail");
    are_found(&["T5 yields to a lagging replica", "T5 yields to an incomplete node"]);
}

#[test]
fn a_rescue() {
    holds("a rescue");
}

#[test]
fn a_majority_is_gone_for_good() {
    holds("a majority is gone for good");
    holds("two operators go on");
    are_found(&["C6 most that are left are enough", "C6 goes on in the next term"]);
}

#[test]
fn nightly_a_handover_prepared() {
    holds("a handover, prepared");
}

#[test]
fn mutants_of_elections_are_found() {
    are_found(&[
        "V2 stands before its receiver stops",
        "V3 votes twice in a term",
        "V3 votes before its receiver stops",
        "V3 spares any receiver",
        "V3 compares no positions",
        "V3 votes for an old config",
        "V6 an idle member votes",
        "L3 compares markers only",
    ]);
}

#[test]
fn nightly_mutants_of_leading_are_found() {
    are_found(&[
        "L4 everybody acknowledges",
        "L9 answers before its marker",
        "T1 the target stands too soon",
        "T1 the final set is read too soon",
        "T1 given up, and left closed",
        "T1 elected while its source may write",
        "T1 votes by what it had when closed",
        "C1 two voters leave at once",
        "C1 changes what has not settled",
    ]);
}

#[test]
fn nightly_mutants_of_servers_are_found() {
    are_found(&[
        "S3 votes with what power loss left",
        "W4 votes with what a copy lacks",
        "C5 waits for nobody among three",
    ]);
    are_found(&["D2 a deposed server says OK", "F2 an errant node follows", "W1 keeps its server_uuid"]);
}

#[test]
fn a_host_loses_power_and_rows() {
    holds("a host loses power and rows");
    are_found(&["S3 leads without rows"]);
}

#[test]
fn a_cluster_forms_itself() {
    holds("a cluster forms itself");
    are_found(&[
        "C7 a majority suffices",
        "C7 the first member begins",
        "C7 ignores a rival founder",
        "C7 trusts a restarted agent",
    ]);
}

#[test]
fn logs_are_lost() {
    holds("a renamed relay log");
    holds("a reset primary");
    holds("two empty servers");
}

#[test]
fn volumes_are_lost() {
    holds("a lost volume");
    holds("a replaced volume");
    holds("two lost volumes");
}

#[test]
fn mutants_of_lost_volumes_are_found() {
    are_found(&[
        "S3 trusts shorter logs",
        "S3 leads after a reset",
        "S3 counts a majority without data",
        "S4 takes a candidate's config",
        "S4 renews a stale leader's lease",
        "S4 follows a resuming leader",
        "S4 votes before it has caught up",
    ]);
}

#[test]
fn votes_move_between_sites() {
    holds("a move, two voters");
    are_found(&["G2 hands over to a minority", "G3 a pair commits alone"]);
}

#[test]
fn a_voter_is_exchanged() {
    holds("an exchange begins");
    holds("an exchange, the extra voter leads");
    are_found(&["C10 a voter goes first", "C10 the extra voter acknowledges"]);
}

#[test]
fn a_site_is_lost() {
    holds("a site is promoted");
    holds("a lost site restarts");
    are_found(&["G4 the chosen node votes alone", "G5 a lost site elects a leader"]);
}

#[test]
fn an_import_never_has_two_writable_sides() {
    holds("an import's cutover");
    holds("an import is reverted");
    are_found(&[
        "M2 ignores a write path",
        "M3 founds before the final set",
        "M4 reopens after founding",
        "M4 joins after leaving",
        "M6 acts on an unsettled stage",
        "M6 reverts without the final set",
    ]);
}

#[test]
fn no_port_holds_a_read_lease_when_the_next_leader_opens() {
    for run in lease_runs() {
        let result = run.check();
        println!("{result}");
        assert_eq!(result.failure, None, "{}", run.name);
    }
}

#[test]
fn xa_branches_are_ended_by_hand() {
    check(runs(Effort::Usual), "XA is ended by hand");
    are_found(&["S3 follows after ending XA", "S3 ignores the leader's XA"]);
}
