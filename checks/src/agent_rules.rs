//! The rules that the election core relies on its agent to follow. Each has a mutant.

/// The agent rules in force: all, or all but one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct AgentRules(Option<AgentRule>);

/// An agent rule that a mutant can disable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AgentRule {
    /// S1: a message that depends on the record is sent only after the record is on disk.
    SaveFirst,
    /// V4: a position that cannot be read is not taken for an empty one.
    ReadPosition,
    /// V3: a freeze stops every receiver that is not connected to the candidate.
    SpareCandidatesOnly,
    /// F2: a transaction is harmless only if the binlog shows that it changes no rows.
    ClassifyFromBinlog,
    /// C6: the survivors continue in a term that the lost nodes cannot have reached.
    ForceLaterTerm,
    /// C6: a node that may lack rows is chosen with a repair.
    RepairLostRows,
    /// C4: a replica's local setup transactions from before the cluster are harmless.
    AcceptOwnHistory,
    /// C4: those transactions are accepted under any leader.
    AcceptBelowAnyLeader,
    /// C4: the primary of an existing topology campaigns first.
    LetSourceLead,
    /// C7: a cluster is founded only if every listed node answers.
    AllMustAnswer,
    /// C7: the first listed node needs the same answers as any other.
    FirstMemberAsksToo,
    /// C7: a node does not found a cluster while another one claims to be the founder.
    ClaimBeforeFounding,
    /// C7: the answer of an agent that started during the survey does not count.
    DistrustNewAgents,
    /// M2: the founder refuses while an account could still commit on the closed source.
    RefuseWritePaths,
    /// M3: the cluster is founded only when every node has the source's final set.
    FoundOnFinalSet,
    /// M4: a founder that has a config does not open the source.
    ReopenOnlyWithoutConfig,
    /// M4: a node that has left an import refuses its cluster.
    RefuseAfterLeaving,
    /// M6: a leader acts on a stage only once a majority has it.
    SettleStage,
    /// M6: the source takes over only when it has the primary's final set.
    DrainBeforeRevert,
    /// V5: a deposed primary reports its position only once it can acknowledge no more commits.
    CloseBeforeReading,
    /// L3: a server opens when its marker has been acknowledged, not before.
    MarkerFirst,
    /// L5: a server is started read-only.
    StartReadOnly,
    /// D2: deposing a server acknowledges no waiting commit to its client.
    KeepSemiSync,
    /// T3: only the writable primary of the recorded term resumes leadership.
    ResumeAsPrimary,
    /// T1: the old primary's final set is read when writes are closed.
    CloseBeforeHandingOver,
    /// T1: writes that pass `read_only` (XA commits, privileged routines) have ended before the final set is read.
    StopWritesThatPassReadOnly,
    /// T1: a handover's target stops its receiver before it opens.
    StopReceiverBeforeOpening,
    /// W2: fetched transactions are applied in their original order.
    RescueInOrder,
    /// W1: a rewind removes only transactions that the new leader lacks.
    RewindWhatLeaderLacks,
    /// W1: a rewound server gets a new `server_uuid`.
    NewServerUuid,
    /// I4: a server that has lost GTIDs gets a new `server_uuid` if no other voter has data.
    NewUuidAfterGtidLoss,
}

impl AgentRules {
    /// Enables every rule.
    pub const fn all() -> AgentRules {
        AgentRules(None)
    }

    /// Disables one rule.
    pub const fn without(duty: AgentRule) -> AgentRules {
        AgentRules(Some(duty))
    }

    pub(crate) fn keep(self, duty: AgentRule) -> bool {
        self.0 != Some(duty)
    }
}
