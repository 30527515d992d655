//! Switches for mutation checks, which disable one safety rule to prove that the model checker notices.

/// The rules in force. [`Rules::all`] is the only way to make them outside the `mutants` feature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Rules {
    #[cfg(feature = "mutants")]
    broken: Option<Rule>,
}

/// A rule that a mutant breaks. Each names one line of the core.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Rule {
    /// V2: a candidate reads its position only after its receiver has stopped.
    FreezeBeforeCampaign,
    /// V2: a candidate skips the terms whose markers are already in its data.
    SkipUsedTerms,
    /// V3: a vote counts in the term that it was given in.
    VotesOfThisTerm,
    /// V3: a voter votes for one candidate a term.
    OneVoteATerm,
    /// V3, C2: a voter refuses a candidate whose config is older than its own.
    RefuseOldConfig,
    /// V3: a voter reads its position only after its receiver has stopped.
    FreezeBeforeVote,
    /// V3: a voter compares positions.
    ComparePositions,
    /// L3: a voter compares the markers, not only the data.
    CompareMarkers,
    /// L3: a voter compares the data, not only the markers.
    CompareData,
    /// V6: only voters are heard and counted in an election.
    OnlyVotersVote,
    /// V9: a node compares what precedes an unchecked marker with the start of the last term.
    CheckMarker,
    /// V9: a leader begins its promotion only when a majority knows the start of its term.
    TermStartBeforeMarker,
    /// V9: a voter offers its logs for a rescue only when it has the config of its marker's term.
    OfferCheckedLogsOnly,
    /// L4: W is the larger of old and new while the config changes.
    LargerW,
    /// L4: W is not lowered until former voters have stopped acknowledging.
    WaitForNonVoters,
    /// L4: W is not lowered until the voters have the commits that a silent former voter may have acknowledged.
    CoverSilentVoter,
    /// L4: no more voters than the server's commits can wait for.
    VotersWithinWait,
    /// L4: only voters acknowledge.
    OnlyVotersAcknowledge,
    /// F2: a node with errant transactions does not follow.
    ErrantDoNotFollow,
    /// T1: the target campaigns after it has applied the old primary's set.
    CatchUpFirst,
    /// T1: an aborted handover leaves the old primary writable.
    OpenAgain,
    /// T1: a candidate with a running receiver needs the vote of its source.
    SourceVotesFirst,
    /// T1: the final set serves as a vote's position only until writes reopen.
    ClosedUntilOpened,
    /// T1: what the target of a handover writes is not errant in the term before its own.
    TargetsAreNotErrant,
    /// T1: a former leader that has voted in the next term assumes that others may write behind its marker.
    OthersWriteOn,
    /// T3: leadership resumes only after a majority has answered.
    MajorityToResume,
    /// T5: a leader yields only to a node that has nothing left to apply.
    YieldToApplied,
    /// T5: a leader yields only to a node that has everything that the leader and enough voters have received.
    YieldToComplete,
    /// L7: a voluntary handover needs logins to the target's server.
    ProveSuccessor,
    /// C1: one voter in or out at a time.
    OneVoterAtATime,
    /// C1: a change settles on a majority before the next begins.
    SettleFirst,
    /// C1: a majority has what was acknowledged under the config before, before the next change begins.
    CarryOverFirst,
    /// C6: the first leader of a forced config needs every remaining voter's vote.
    AskAllWhenForced,
    /// C6, I8: the node that an operator has chosen campaigns, even with errant transactions or lost rows.
    ChosenNodeLeads,
    /// C2: a node takes newer configs only.
    NewerConfigsOnly,
    /// S3: the vote of a node that may have lost acknowledged transactions counts only if all voters vote.
    WeighPossibleLoss,
    /// S3: a node stays in doubt while its acknowledgement of a lost transaction could release a waiting commit.
    OutwaitCommits,
    /// S3: a node whose tables may lack what its GTID set has does not lead, however much it catches up.
    NoticeLostRows,
    /// S3: a node that follows after its XA branches were ended by hand is rebuilt.
    RebuildOwnXaDecision,
    /// S3: a node whose data is not that of the last XA decision in its config is rebuilt.
    RebuildForXaDecision,
    /// S3: a node whose logs lack a part of the recorded position is in doubt.
    ContinueRecordedLogs,
    /// S3: a loss that forbids campaigning also ends a campaign or a leadership.
    LossEndsLeadership,
    /// S3: the votes of all voters do not suffice if a majority has lost its data.
    MajorityKeepsData,
    /// S4: a voter that has lost its record and its data does not accept the config from a candidate.
    RecordFromLeaderOnly,
    /// S4: a voter without a record does not accept the config from a leader that has no lease.
    RecordFromConfirmedLeader,
    /// S4: the replies of a voter without a record renew no lease.
    LeaseNeedsRecords,
    /// S4: a voter that has received its config again is in doubt until it has caught up.
    DoubtAfterLostRecord,
    /// C5: W is lowered only if every election needs the leader.
    LowerOnlyAlone,
    /// W2: a rescued transaction counts when it is executed here.
    ApplyRescued,
    /// C5: before a third voter comes in, one of the others has all that was acknowledged to clients.
    StrictBeforeThirdVoter,
    /// C10: a working voter loses its vote only after its replacement has one.
    ReplacementFirst,
    /// C10: the extra voter of an exchange does not acknowledge.
    ExtraVoterRests,
    /// C10: an extra voter that is elected begins its promotion only when its config is settled.
    ExtraVoterLeadsLate,
    /// G2: the leadership moves only when the active site has the majority.
    SiteMajorityFirst,
    /// G3: commits wait for a replica while the votes move, also with two voters.
    WaitDuringSiteMove,
    /// G4: the other members of a promoted site vote and acknowledge from the start.
    PromotedSiteVotes,
    /// G5: a restarted voter waits until the standby sites confirm its config.
    ConfirmSiteAfterRestart,
    /// L8: a new leader opens only when the read leases of earlier terms have ended.
    AwaitReadLeases,
    /// L8: a port counts its lease from its request.
    LeaseFromRequest,
    /// L8: a port that has returned its lease ignores the grants that are still in transit.
    RefuseRecalledGrants,
    /// L8: a restarted agent assumes that its predecessor has backed and granted leases.
    InheritPromises,
    /// L9: a leader tells the outcome of a commit only when its marker is acknowledged.
    AnswerAfterMarker,
    /// L9: only the leader of a later term tells the outcome of a commit.
    AnswerInLaterTerm,
    /// L9: the only voter with data tells the outcome of no commit.
    OnlyCopyGivesNoAnswer,
}

impl Rules {
    /// Every rule kept.
    pub const fn all() -> Rules {
        Rules {
            #[cfg(feature = "mutants")]
            broken: None,
        }
    }

    /// A mutant: every rule kept but this one.
    #[cfg(feature = "mutants")]
    pub const fn without(rule: Rule) -> Rules {
        Rules { broken: Some(rule) }
    }

    /// Returns whether a rule is enforced, which is always true without the `mutants` feature.
    #[cfg(not(feature = "mutants"))]
    pub(crate) const fn keep(self, _: Rule) -> bool {
        true
    }

    #[cfg(feature = "mutants")]
    pub(crate) fn keep(self, rule: Rule) -> bool {
        self.broken != Some(rule)
    }
}
