//! One run, from a schedule to its outcome.

use crate::invariants::Violation;
use crate::log::Log;
use crate::mutants::Mutant;
use crate::schedule::{Constraints, Schedule, generate};
use crate::world::Setup;
use crate::world::World;
use crate::world::coverage::Coverage;
use xenon_election::{Rule, Rules};

/// The code under test: the real code or a mutant.
#[derive(Debug, Clone, Copy)]
pub struct Subject {
    pub(crate) rules: Rules,
    pub(crate) mutant: Option<Mutant>,
}

/// The logging options of a run.
#[derive(Debug, Clone, Copy, Default)]
pub struct LogOptions {
    /// Log every event.
    pub log: bool,
    /// Also log every message between agents.
    pub messages: bool,
}

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The violated invariant, if any.
    pub violation: Option<Violation>,
    /// Virtual time that the run took, microseconds.
    pub took_us: u64,
    /// The time from the end of the faults to convergence, in microseconds.
    pub healing_us: Option<u64>,
    /// Elections won.
    pub elections: u64,
    /// Transactions acknowledged to clients.
    pub acknowledged: u64,
    /// L9: the commits without a reply that a later leader has called committed, and those that it has called lost.
    pub answers: [u64; 2],
    /// Number of commands with which the operator has chosen a primary.
    pub decisions: u64,
    /// Messages between agents.
    pub messages: u64,
    /// The log, if it was enabled.
    pub lines: Vec<String>,
}

impl Subject {
    /// Returns the unmodified code.
    pub const fn real() -> Subject {
        Subject { rules: Rules::all(), mutant: None }
    }

    /// Returns all mutants with their names.
    pub fn mutants() -> Vec<(&'static str, Subject)> {
        let rules = RULES.iter().map(|(name, rule)| {
            let rules = Rules::without(*rule);
            (*name, Subject { rules, mutant: None })
        });
        let steps =
            Mutant::ALL.map(|mutant| (mutant.name(), Subject { rules: Rules::all(), mutant: Some(mutant) }));
        // Both the election core and the MySQL client enforce this limit.
        let fourth = Mutant::FourthVoter;
        let fourth =
            (fourth.name(), Subject { rules: Rules::without(Rule::VotersWithinWait), mutant: Some(fourth) });
        rules.chain(steps).chain([fourth]).collect()
    }
}

/// Rules of the election core that a mutant may break.
const RULES: [(&str, Rule); 37] = [
    ("freeze-before-standing", Rule::FreezeBeforeCampaign),
    ("votes-of-this-term", Rule::VotesOfThisTerm),
    ("one-vote-a-term", Rule::OneVoteATerm),
    ("refuse-old-config", Rule::RefuseOldConfig),
    ("freeze-before-vote", Rule::FreezeBeforeVote),
    ("compare-positions", Rule::ComparePositions),
    ("compare-markers", Rule::CompareMarkers),
    ("compare-data", Rule::CompareData),
    ("check-marker", Rule::CheckMarker),
    ("offer-checked-logs-only", Rule::OfferCheckedLogsOnly),
    ("only-voters-vote", Rule::OnlyVotersVote),
    ("larger-w", Rule::LargerW),
    ("wait-for-strays", Rule::WaitForNonVoters),
    ("cover-silent-voter", Rule::CoverSilentVoter),
    ("only-voters-acknowledge", Rule::OnlyVotersAcknowledge),
    ("errant-do-not-follow", Rule::ErrantDoNotFollow),
    ("catch-up-first", Rule::CatchUpFirst),
    ("open-again", Rule::OpenAgain),
    ("majority-to-resume", Rule::MajorityToResume),
    ("one-voter-at-a-time", Rule::OneVoterAtATime),
    ("settle-first", Rule::SettleFirst),
    ("carry-over-first", Rule::CarryOverFirst),
    ("newer-configs-only", Rule::NewerConfigsOnly),
    ("weigh-doubt", Rule::WeighPossibleLoss),
    ("record-from-leader-only", Rule::RecordFromLeaderOnly),
    ("lease-needs-records", Rule::LeaseNeedsRecords),
    ("chosen-node-leads", Rule::ChosenNodeLeads),
    ("lower-only-alone", Rule::LowerOnlyAlone),
    ("prove-successor", Rule::ProveSuccessor),
    ("harden-before-third", Rule::StrictBeforeThirdVoter),
    ("site-majority-first", Rule::SiteMajorityFirst),
    ("wait-during-site-move", Rule::WaitDuringSiteMove),
    ("promoted-site-votes", Rule::PromotedSiteVotes),
    ("confirm-site-after-restart", Rule::ConfirmSiteAfterRestart),
    ("await-read-leases", Rule::AwaitReadLeases),
    ("answer-after-marker", Rule::AnswerAfterMarker),
    ("answer-in-later-term", Rule::AnswerInLaterTerm),
];

/// The schedule of a seed.
pub fn schedule_of(seed: u64, wanted: Constraints) -> Schedule {
    generate::schedule(seed, wanted)
}

/// Runs a schedule deterministically.
pub fn run(schedule: &Schedule, subject: Subject, view: LogOptions) -> Outcome {
    let setup = Setup {
        rules: subject.rules,
        mutant: subject.mutant,
        logs_messages: view.messages,
        ..Setup::new(schedule.seed)
    };
    outcome_of(World::new(schedule, setup, Log::new(view.log))).0
}

/// Runs a schedule, and records which faults hit which node states.
pub(crate) fn run_covered(schedule: &Schedule, subject: Subject) -> (Outcome, Coverage) {
    let setup = Setup { rules: subject.rules, mutant: subject.mutant, ..Setup::new(schedule.seed) };
    let mut world = World::new(schedule, setup, Log::new(false));
    world.coverage = Some(Coverage::default());
    outcome_of(world)
}

fn outcome_of(mut world: World) -> (Outcome, Coverage) {
    world.watch_service();
    world.run();
    let coverage = world.coverage.take().unwrap_or_default();
    let healing_us = world.settled.zip(world.healed).map(|(settled, healed)| settled - healed);
    let outcome = Outcome {
        violation: world.history.violation.clone(),
        took_us: world.now,
        healing_us,
        elections: world.history.elections(),
        acknowledged: world.history.acknowledged_count(),
        answers: world.history.outcomes.counts(),
        decisions: world.decisions,
        messages: world.messages,
        lines: world.log.into_lines(),
    };
    (outcome, coverage)
}
