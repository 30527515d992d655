//! Deliberate bugs in the agent's handling of its server. The simulator must catch each one. The election core has its
//! own mutants (`Rules::without`).

use xenon_plan::{Planned, Step};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mutant {
    /// D2: semi-sync is switched off while clients still wait for their commits, as the Go tool does.
    SemiSyncOffBeforeTheDrain,
    /// D2: the agent holds no idle readers, so a shutdown acknowledges waiting commits before the agent kills mysqld.
    NoIdleReaders,
    /// L2: the server opens before its marker is acknowledged.
    OpenBeforeTheMarker,
    /// S3: relay logs are thrown away when a replica is pointed elsewhere.
    DropRelayLogs,
    /// L4: a primary does not enable semi-sync.
    NoSemiSync,
    /// L2: the marker is written before everything received is applied.
    MarkerBeforeApplying,
    /// T1: writes stay open while the target of a handover is told to campaign.
    HandOverWithoutClosing,
    /// T1: a handover relies on `read_only` alone, and connected clients commit past it (XA, privileged routines).
    WritePassesReadOnly,
    /// W1: one transaction more than the tail is cut off.
    CutOneTooMany,
    /// W2: the first of the transactions that were fetched is not executed.
    RescueWithAHole,
    /// W4: a copy has the `server_uuid` of its donor.
    CopyKeepsItsUuid,
    /// Binary logs are purged although members need them.
    PurgeWhatOthersLack,
    /// S3, MariaDB: a replica is pointed elsewhere before it has applied its relay logs, which are deleted by that.
    PointBeforeApplying,
    /// L2, MariaDB: a marker counts as acknowledged as soon as it is in the binlog.
    CountUnacknowledgedMarker,
    /// V3, MariaDB: after a restart, a voter's position omits its relay logs.
    ForgetRelayFiles,
    /// L3, MariaDB: an unacknowledged marker waits forever and blocks copies.
    MarkerWaitsForEver,
    /// D1, MariaDB: sessions are ended by a plain KILL, which acknowledges waiting commits to their clients.
    KillHard,
    /// F3, MariaDB: a replica's FLUSH stays in its binary log and blocks its applier.
    KeepOwnFlush,
    /// L4, L6, MariaDB: commits keep waiting for a lost acknowledgement.
    ReleaseNothing,
    /// W1, L5, MariaDB: a rewound server keeps its `server_id`, and skips its own rows when they are replicated back.
    PassOverOwn,
    /// T1: an agent that starts does not read which switchover is scheduled.
    ForgetSchedule,
    /// A1, MariaDB: the archive takes the primary's executed set, which includes commits that still wait.
    ArchiveWaitingCommits,
    /// A6: retention deletes every backup from before the period, although the period's first points need one.
    ExpireNeededBackup,
    /// L7: every login to another member's server counts as successful.
    TrustLogins,
    /// L3: the marker is written although no replica is connected, and puts a leader that cannot open ahead.
    MarkerBeforeReplicas,
    /// M3: the cluster is founded although a node lacks transactions of the source.
    FoundBeforeFinalSet,
    /// M4: the founder opens the source although it has saved the first config.
    ReopenAfterFounding,
    /// M6: the source opens without the primary's last transactions.
    RevertBeforeFinalSet,
    /// C6: a member that answers with another secret counts as lost.
    OtherSecretCountsAsLost,
    /// C6.30: a notice of removal reaches only the nodes that have the sender's credentials.
    NoticeNeedsTheSecret,
    /// G4: `repair` recommends the first standby site that answers, without the checks of a promotion.
    AdviseFirstStandby,
    /// L4, MariaDB: a fourth and a fifth node with data vote, though commits wait for one of them only.
    FourthVoter,
}

impl Mutant {
    /// All mutants except [`Mutant::FourthVoter`], which also disables an election rule.
    pub(crate) const ALL: [Mutant; 31] = [
        Mutant::SemiSyncOffBeforeTheDrain,
        Mutant::NoIdleReaders,
        Mutant::OpenBeforeTheMarker,
        Mutant::DropRelayLogs,
        Mutant::NoSemiSync,
        Mutant::MarkerBeforeApplying,
        Mutant::HandOverWithoutClosing,
        Mutant::WritePassesReadOnly,
        Mutant::CutOneTooMany,
        Mutant::RescueWithAHole,
        Mutant::CopyKeepsItsUuid,
        Mutant::PurgeWhatOthersLack,
        Mutant::PointBeforeApplying,
        Mutant::CountUnacknowledgedMarker,
        Mutant::ForgetRelayFiles,
        Mutant::MarkerWaitsForEver,
        Mutant::KillHard,
        Mutant::KeepOwnFlush,
        Mutant::ReleaseNothing,
        Mutant::PassOverOwn,
        Mutant::ForgetSchedule,
        Mutant::ArchiveWaitingCommits,
        Mutant::ExpireNeededBackup,
        Mutant::TrustLogins,
        Mutant::MarkerBeforeReplicas,
        Mutant::FoundBeforeFinalSet,
        Mutant::ReopenAfterFounding,
        Mutant::RevertBeforeFinalSet,
        Mutant::OtherSecretCountsAsLost,
        Mutant::NoticeNeedsTheSecret,
        Mutant::AdviseFirstStandby,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Mutant::SemiSyncOffBeforeTheDrain => "semi-sync-off-before-the-drain",
            Mutant::NoIdleReaders => "no-idle-readers",
            Mutant::OpenBeforeTheMarker => "open-before-the-marker",
            Mutant::DropRelayLogs => "drop-relay-logs",
            Mutant::NoSemiSync => "no-semi-sync",
            Mutant::MarkerBeforeApplying => "marker-before-applying",
            Mutant::HandOverWithoutClosing => "hand-over-without-closing",
            Mutant::WritePassesReadOnly => "write-passes-read-only",
            Mutant::CutOneTooMany => "cut-one-too-many",
            Mutant::RescueWithAHole => "rescue-with-a-hole",
            Mutant::CopyKeepsItsUuid => "copy-keeps-its-uuid",
            Mutant::PurgeWhatOthersLack => "purge-what-others-lack",
            Mutant::PointBeforeApplying => "point-before-applying",
            Mutant::CountUnacknowledgedMarker => "count-unacknowledged-marker",
            Mutant::ForgetRelayFiles => "forget-relay-files",
            Mutant::MarkerWaitsForEver => "marker-waits-for-ever",
            Mutant::KillHard => "kill-hard",
            Mutant::KeepOwnFlush => "keep-own-flush",
            Mutant::ReleaseNothing => "release-nothing",
            Mutant::PassOverOwn => "pass-over-own",
            Mutant::ForgetSchedule => "forget-schedule",
            Mutant::ArchiveWaitingCommits => "archive-waiting-commits",
            Mutant::ExpireNeededBackup => "expire-needed-backup",
            Mutant::TrustLogins => "trust-logins",
            Mutant::MarkerBeforeReplicas => "marker-before-replicas",
            Mutant::FoundBeforeFinalSet => "found-before-final-set",
            Mutant::ReopenAfterFounding => "reopen-after-founding",
            Mutant::RevertBeforeFinalSet => "revert-before-final-set",
            Mutant::OtherSecretCountsAsLost => "other-secret-counts-as-lost",
            Mutant::NoticeNeedsTheSecret => "notice-needs-the-secret",
            Mutant::AdviseFirstStandby => "advise-first-standby",
            Mutant::FourthVoter => "fourth-voter",
        }
    }

    /// Returns whether the mutant must bypass the MySQL client's safety checks.
    pub(crate) fn skips_the_checks(self) -> bool {
        matches!(
            self,
            Mutant::SemiSyncOffBeforeTheDrain | Mutant::DropRelayLogs | Mutant::PointBeforeApplying
        )
    }

    /// Returns whether the marker is written without connected replicas. Otherwise an unacknowledged marker is too rare
    /// for the mutants that mishandle one.
    pub(crate) fn writes_marker_at_once(self) -> bool {
        matches!(
            self,
            Mutant::MarkerBeforeReplicas | Mutant::CountUnacknowledgedMarker | Mutant::MarkerWaitsForEver
        )
    }

    /// Applies the mutants that alter a plan. The others are implemented where they take effect.
    pub(crate) fn change(self, steps: &mut Vec<Planned>) {
        let points = steps.iter().any(|planned| matches!(planned.step, Step::ResetSource { .. }));
        let is = |step: &Step| match self {
            Mutant::SemiSyncOffBeforeTheDrain => matches!(step, Step::GoOffline | Step::CloseWrites),
            Mutant::OpenBeforeTheMarker => matches!(step, Step::WriteMarker { .. }),
            Mutant::DropRelayLogs => matches!(step, Step::Repoint { .. }),
            Mutant::NoSemiSync => matches!(step, Step::SemiSyncSourceOn { .. }),
            Mutant::MarkerBeforeApplying => matches!(step, Step::WaitApplied { .. }),
            Mutant::PointBeforeApplying => points && matches!(step, Step::WaitApplied { .. }),
            _ => false,
        };
        let Some(at) = steps.iter().position(|planned| is(&planned.step)) else { return };
        let why = "a planted mistake".to_owned();
        match self {
            Mutant::SemiSyncOffBeforeTheDrain => {
                steps.insert(at, Planned { step: Step::SemiSyncSourceOff, why });
            }
            Mutant::OpenBeforeTheMarker => steps.insert(at, Planned { step: Step::Open, why }),
            Mutant::DropRelayLogs => {
                let Step::Repoint { source } = steps[at].step.clone() else { return };
                steps[at].step = Step::ResetSource { source };
                steps.insert(at, Planned { step: Step::StopReplication, why });
            }
            Mutant::NoSemiSync | Mutant::MarkerBeforeApplying | Mutant::PointBeforeApplying => {
                steps.remove(at);
            }
            _ => {}
        }
    }
}
