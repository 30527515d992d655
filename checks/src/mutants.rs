//! The mutants. Each disables one rule, and names the invariant that must then fail.

use crate::agent_rules::{AgentRule, AgentRules};
use crate::cluster::{Change, Cluster, Elections};
use crate::model::Action;
use crate::runs::{
    alone, alone_with_a_tail, crash_behind_a_backlog, cutover, election_behind_a_handover, exchange_begins,
    exchange_ends, extra_voter_leads, five_after_relay_log_loss, five_electing, fourth_that_waits_for_one,
    lost_site, lost_volume_beside_a_stale_leader, marker_behind_a_tail, moving, pair_across_sites,
    promoted_site, renamed_relay_log, replaced_volume, rescue_behind_a_tail, reset_primary, restored, revert,
    rewound_too_far, self_forming, silent_voter_leaves, survivor_without_rows, three_left_of_seven,
    two_empty_servers, two_lost_volumes,
};
use crate::search::Run;
use crate::sites::WEST;
use crate::undecided_xa::{rival_of_a_decision, undecided_replica};
use std::time::Duration;
use xenon_election::{Rule, Rules, Standing};

/// A search for each mutant.
pub fn mutants() -> Vec<Run> {
    let mut runs = election_mutants();
    runs.extend(leadership_mutants());
    runs.extend(handover_mutants());
    runs.extend(yield_mutants());
    runs.extend(membership_mutants());
    runs.extend(server_mutants());
    runs.extend(volume_mutants());
    runs.extend(site_mutants());
    runs.extend(import_mutants());
    runs
}

/// The rule that a mutant disables.
enum Broken {
    Rule(Rule),
    AgentRule(AgentRule),
}

impl From<Rule> for Broken {
    fn from(rule: Rule) -> Broken {
        Broken::Rule(rule)
    }
}

impl From<AgentRule> for Broken {
    fn from(duty: AgentRule) -> Broken {
        Broken::AgentRule(duty)
    }
}

fn mutant(name: &'static str, broken: impl Into<Broken>, within: Cluster, breaks: &'static str) -> Run {
    let cluster = match broken.into() {
        Broken::Rule(rule) => Cluster { rules: Rules::without(rule), ..within },
        Broken::AgentRule(duty) => Cluster { agent_rules: AgentRules::without(duty), ..within },
    };
    Run { name, cluster, breaks: Some(breaks), limit: Duration::from_secs(120) }
}

fn three() -> Cluster {
    Cluster::of_voters(3)
}

fn election_mutants() -> Vec<Run> {
    let plain = || three().writes(1);
    let with_idle = three().with_node(Some(Standing::Idle)).writes(1).only_candidates(&[1]);
    vec![
        mutant("S1 sends before it has saved", AgentRule::SaveFirst, three().restarts(1), "I1"),
        mutant("S3 votes with what power loss left", Rule::WeighPossibleLoss, plain().power_losses(1), "I2"),
        mutant(
            "S3 is trusted while commits wait",
            Rule::OutwaitCommits,
            five_after_relay_log_loss().beats(3),
            "I2",
        ),
        mutant("S3 leads without rows", Rule::NoticeLostRows, plain().row_losses(1), "I2"),
        mutant("S3 follows after ending XA", Rule::RebuildOwnXaDecision, undecided_replica(), "S3 same rows"),
        mutant(
            "S3 ignores the leader's XA",
            Rule::RebuildForXaDecision,
            rival_of_a_decision(),
            "S3 same rows",
        ),
        mutant("V2 stands before its receiver stops", Rule::FreezeBeforeCampaign, plain(), "I2"),
        mutant("V2 reuses an inherited term", Rule::SkipUsedTerms, restored(), "V2 unused term"),
        mutant("V3 counts votes of another term", Rule::VotesOfThisTerm, three().terms(3), "I1"),
        mutant("V3 votes twice in a term", Rule::OneVoteATerm, plain(), "I1"),
        mutant("V3 votes before its receiver stops", Rule::FreezeBeforeVote, plain(), "I2"),
        mutant("V3 compares no positions", Rule::ComparePositions, plain(), "I2"),
        mutant("V3 spares any receiver", AgentRule::SpareCandidatesOnly, plain(), "I2"),
        // An agent that remembers a position would notice the loss (S3), so this one restarts.
        mutant(
            "V4 an unreadable position is empty",
            AgentRule::ReadPosition,
            plain().crashes(1).restarts(1).once().only_candidates(&[1]),
            "I2",
        ),
        mutant("F2 all own transactions are harmless", AgentRule::ClassifyFromBinlog, plain().once(), "I2"),
        mutant("V5 a primary votes and acknowledges", AgentRule::CloseBeforeReading, plain().slow(), "I2"),
        mutant("V6 an idle member votes", Rule::OnlyVotersVote, with_idle, "I2"),
        mutant("V9 trusts an unchecked marker", Rule::CheckMarker, marker_behind_a_tail(), "I18"),
        mutant("V9 offers unchecked logs", Rule::OfferCheckedLogsOnly, rescue_behind_a_tail(), "I18"),
        mutant("V9 writes its marker at once", Rule::TermStartBeforeMarker, five_electing(), "V9 order"),
        mutant("L3 compares data only", Rule::CompareMarkers, three().terms(3), "I2"),
        mutant("L3 compares markers only", Rule::CompareData, plain(), "I2"),
    ]
}

fn yield_mutants() -> Vec<Run> {
    let rewound = crash_behind_a_backlog(Action::Rewind(0));
    vec![
        mutant("T5 yields to a lagging replica", Rule::YieldToApplied, rewound, "T5 ready"),
        mutant("T5 yields to an incomplete node", Rule::YieldToComplete, rewound_too_far(), "T5 ready"),
    ]
}

fn leadership_mutants() -> Vec<Run> {
    let four = || Cluster::of_voters(4).writes(1).changes(&[Change::Remove(3)]).only_candidates(&[1]);
    let with_idle = three().with_node(Some(Standing::Idle)).writes(1).only_candidates(&[1]);
    let only_the_fourth_has_it = vec![
        Action::Write(0),
        Action::Receive(3),
        Action::Acknowledge(0),
        Action::ChangeConfig(0, Change::Remove(3)),
    ];
    let restarted = three().restarts(1).beats(1).once();
    let leased = three().beats(1).elections(Elections::Timed).only_candidates(&[1]).once();
    let timed = three().restarts(1).elections(Elections::Timed).only_candidates(&[1]).once();
    vec![
        mutant(
            "L9 answers before its marker",
            Rule::AnswerAfterMarker,
            three().terms(3).writes(1).once(),
            "I18",
        ),
        mutant(
            "L9 the only copy answers",
            Rule::OnlyCopyGivesNoAnswer,
            alone().terms(3).binlog_losses(2),
            "I18",
        ),
        mutant("L4 W falls at once", Rule::LargerW, four(), "I2"),
        mutant("L4 W falls before strays have stopped", Rule::WaitForNonVoters, four(), "I2"),
        mutant("L4 W falls at once for a silent voter", Rule::CoverSilentVoter, silent_voter_leaves(), "I2"),
        mutant(
            "L4 a fourth votes, and W is 1",
            Rule::VotersWithinWait,
            fourth_that_waits_for_one().then(only_the_fourth_has_it),
            "I2",
        ),
        mutant("L4 everybody acknowledges", Rule::OnlyVotersAcknowledge, with_idle, "I2"),
        mutant("T3 resumes without a majority", Rule::MajorityToResume, timed, "I5"),
        mutant("T3 resumes what it has not won", AgentRule::ResumeAsPrimary, restarted, "I1"),
        mutant("D4 goes on without a majority", Rule::MajorityToResume, leased, "I5"),
    ]
}

fn handover_mutants() -> Vec<Run> {
    let handing_over = || three().writes(1).handovers(1);
    let prepared = || three().writes(1).handover_prepared().once().only_candidates(&[1]);
    vec![
        mutant("T1 the target stands too soon", Rule::CatchUpFirst, handing_over(), "T1 set"),
        mutant(
            "T1 the final set is read too soon",
            AgentRule::CloseBeforeHandingOver,
            handing_over().only_candidates(&[1]).once(),
            "T1 set",
        ),
        mutant(
            "T1 a write passes read_only",
            AgentRule::StopWritesThatPassReadOnly,
            handing_over().only_candidates(&[1]).once(),
            "I2",
        ),
        mutant("T1 given up, and left closed", Rule::OpenAgain, handing_over(), "T1 undone"),
        mutant("T1 elected while its source may write", Rule::SourceVotesFirst, prepared(), "I2"),
        mutant("T1 votes by what it had when closed", Rule::ClosedUntilOpened, prepared(), "I2"),
        mutant(
            "T1 the target's writes are errant",
            Rule::TargetsAreNotErrant,
            election_behind_a_handover(),
            "I2",
        ),
        mutant(
            "T1 the old primary has written last",
            Rule::OthersWriteOn,
            election_behind_a_handover(),
            "I2",
        ),
        mutant(
            "T1 opens with its receiver running",
            AgentRule::StopReceiverBeforeOpening,
            election_behind_a_handover(),
            "T1 order",
        ),
    ]
}

fn membership_mutants() -> Vec<Run> {
    let remove = || three().changes(&[Change::Remove(2)]);
    let four = Cluster::of_voters(4).beats(2).once().changes(&[Change::Remove(3)]);
    // n2 was down, and commits did not wait for it.
    let degraded = vec![Action::Crash(1), Action::Write(0), Action::Acknowledge(0), Action::Recover(1)];
    let growing = Cluster::of_voters(2).with_node(None).crashes(1).writes(1).changes(&[Change::Add(2)]);
    let pair = growing.beats(2).once().only_candidates(&[1]).after(degraded);
    let two_leave = Change::RemoveBoth(4, 1);
    let acknowledged_by_them = vec![
        Action::Write(0),
        Action::Receive(1),
        Action::Receive(4),
        Action::Acknowledge(0),
        Action::ChangeConfig(0, two_leave),
    ];
    let two_of_five = Cluster::of_voters(5).writes(1).beats(1).once().changes(&[two_leave]);
    let five = two_of_five.terms(1).after(acknowledged_by_them);
    let both = || three().changes(&[Change::RemoveBoth(2, 1)]).beats(2).once();
    // n1 hears nothing of the elections that the others hold before they are lost.
    let parted = three().terms(3).only_candidates(&[1]).once();
    vec![
        mutant("V3 votes for an old config", Rule::RefuseOldConfig, remove(), "I7"),
        mutant("C1 two voters leave at once", Rule::OneVoterAtATime, both(), "I7"),
        mutant("C1 changes what has not settled", Rule::SettleFirst, four.terms(1), "C1 settled"),
        mutant("C1 carries nothing over", Rule::CarryOverFirst, five, "C1 carried over"),
        mutant("C5 waits for nobody among three", Rule::LowerOnlyAlone, three().writes(1), "I2"),
        mutant("C5 a third voter comes in too soon", Rule::StrictBeforeThirdVoter, pair, "I2"),
        mutant("C6 most that are left are enough", Rule::AskAllWhenForced, three_left_of_seven(), "I2"),
        mutant("C6 goes on in the next term", AgentRule::ForceLaterTerm, parted.may_lose(&[1, 2], 1), "I1"),
        mutant(
            "C6 hides that it lacks rows",
            AgentRule::RepairLostRows,
            survivor_without_rows(),
            "C6 rebuilt",
        ),
        mutant("C2 takes an older config", Rule::NewerConfigsOnly, remove().overtaking(), "I7"),
    ]
}

fn server_mutants() -> Vec<Run> {
    let crash = || three().writes(1).crashes(1);
    let taken_over = |set_up: &[usize]| three().existing_topology(set_up).terms(3).once();
    let rescued = || alone_with_a_tail().terms(3).rescues(1).once();
    // n1 and n3 have the write, n2 does not. n3 leads next, and dies when nobody else has its marker.
    let led_alone = vec![
        Action::Crash(1),
        Action::Write(0),
        Action::Receive(2),
        Action::Acknowledge(0),
        Action::Crash(0),
        Action::CampaignNow(2),
    ];
    let out_of_order = three().terms(4).writes(1).crashes(3).rescues(1).once().only_candidates(&[1, 2]);
    let out_of_order =
        out_of_order.after_settling(led_alone).then(vec![Action::Crash(2), Action::Recover(1)]);
    let lost_tail = vec![Action::Write(0), Action::Crash(0), Action::CampaignNow(1)];
    let reuse =
        three().terms(3).writes(2).crashes(1).only_candidates(&[0]).beats(3).once().after_settling(lost_tail);
    vec![
        mutant("L5 a server is started writable", AgentRule::StartReadOnly, crash(), "I2"),
        mutant("D2 a deposed server says OK", AgentRule::KeepSemiSync, three().writes(1), "I2"),
        mutant("C4 what was set up is errant", AgentRule::AcceptOwnHistory, taken_over(&[2]), "C4 set up"),
        mutant(
            "C4 only below the old primary",
            AgentRule::AcceptBelowAnyLeader,
            taken_over(&[2]),
            "C4 set up",
        ),
        mutant("C4 a replica stands first", AgentRule::LetSourceLead, taken_over(&[1, 2]), "C4 first"),
        mutant("W2 counts what is yet to be applied", Rule::ApplyRescued, rescued(), "I2"),
        mutant("W2 applies the end first", AgentRule::RescueInOrder, out_of_order, "I2"),
        mutant("F2 an errant node follows", Rule::ErrantDoNotFollow, crash(), "F2"),
        mutant("W1 rewinds what the leader has", AgentRule::RewindWhatLeaderLacks, crash(), "W1"),
        mutant(
            "W4 votes with what a copy lacks",
            Rule::WeighPossibleLoss,
            three().writes(1).rebuilds(1),
            "I2",
        ),
        mutant("I4 goes on as it was", AgentRule::NewUuidAfterGtidLoss, alone().binlog_losses(1), "I4"),
        mutant("W1 keeps its server_uuid", AgentRule::NewServerUuid, reuse, "I4"),
    ]
}

fn volume_mutants() -> Vec<Run> {
    let stale = lost_volume_beside_a_stale_leader;
    vec![
        mutant("C7 a majority suffices", AgentRule::AllMustAnswer, self_forming(), "I10"),
        mutant("C7 the first member begins", AgentRule::FirstMemberAsksToo, self_forming(), "I10"),
        mutant("C7 ignores a rival founder", AgentRule::ClaimBeforeFounding, self_forming(), "I10"),
        mutant("C7 trusts a restarted agent", AgentRule::DistrustNewAgents, self_forming(), "I10"),
        mutant("S3 trusts shorter logs", Rule::ContinueRecordedLogs, renamed_relay_log(), "I2"),
        mutant("S3 leads after a reset", Rule::LossEndsLeadership, reset_primary(), "I4"),
        mutant("S3 counts a majority without data", Rule::MajorityKeepsData, two_empty_servers(), "I2"),
        mutant("S4 takes a candidate's config", Rule::RecordFromLeaderOnly, two_lost_volumes(), "I2"),
        mutant("S4 renews a stale leader's lease", Rule::LeaseNeedsRecords, stale(), "I2"),
        mutant(
            "S4 follows a resuming leader",
            Rule::RecordFromConfirmedLeader,
            stale().beats(0).restarts(1),
            "I2",
        ),
        mutant("S4 votes before it has caught up", Rule::DoubtAfterLostRecord, replaced_volume(), "I2"),
    ]
}

fn site_mutants() -> Vec<Run> {
    // The mutant hands over on the way to these voters, without any fault.
    let whole_move = moving(&[0, 2, 3]).only_links(&[(0, 2)]).writes(0);
    let without_elections = pair_across_sites().only_candidates(&[]);
    let three_and_three = Cluster { waits_for_one: true, ..Cluster::of_sites(3, 3) }
        .terms(1)
        .changes(&[Change::Activate(WEST)])
        .beats(1)
        .only_links(&[(0, 1), (1, 0), (0, 3), (3, 0)]);
    vec![
        mutant("C10 a voter goes first", Rule::ReplacementFirst, three_and_three, "C10 tolerance"),
        mutant("C10 the extra voter acknowledges", Rule::ExtraVoterRests, exchange_begins(), "I2"),
        mutant("C10 the extra voter opens at once", Rule::ExtraVoterLeadsLate, extra_voter_leads(), "I2"),
        mutant("C10 the extra voter goes at once", Rule::CarryOverFirst, exchange_ends(), "C1 carried over"),
        mutant("G2 hands over to a minority", Rule::SiteMajorityFirst, whole_move, "G2 majority"),
        mutant("G3 a pair commits alone", Rule::WaitDuringSiteMove, without_elections, "G3 two copies"),
        mutant(
            "G4 the chosen node votes alone",
            Rule::PromotedSiteVotes,
            lost_site().writes(1),
            "G3 two copies",
        ),
        mutant("G5 a lost site elects a leader", Rule::ConfirmSiteAfterRestart, promoted_site(), "G5"),
    ]
}

fn import_mutants() -> Vec<Run> {
    vec![
        mutant("M2 ignores a write path", AgentRule::RefuseWritePaths, cutover(), "I14"),
        mutant("M3 founds before the final set", AgentRule::FoundOnFinalSet, cutover(), "I14"),
        mutant("M4 reopens after founding", AgentRule::ReopenOnlyWithoutConfig, cutover(), "I14"),
        mutant("M4 joins after leaving", AgentRule::RefuseAfterLeaving, cutover(), "I14"),
        mutant("M6 acts on an unsettled stage", AgentRule::SettleStage, revert(), "I14"),
        mutant("M6 reverts without the final set", AgentRule::DrainBeforeRevert, revert().writes(1), "I14"),
    ]
}
