//! Stable codes of warnings and findings. Each code has a row in `docs/repair/findings.md`.

use super::Severity;
use serde::{Deserialize, Serialize};

macro_rules! codes {
    ($($(#[$doc:meta])* $variant:ident $name:literal $severity:ident;)*) => {
        /// The kind of a warning or finding. A released code keeps its name and meaning.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum Code {
            $($(#[$doc])* #[serde(rename = $name)] $variant,)*
            /// A code from a newer agent.
            #[serde(rename = "other", other)]
            Other,
        }

        impl Code {
            /// Every code of this version.
            pub const ALL: &[Code] = &[$(Code::$variant,)* Code::Other];

            /// Returns the name that JSON, metrics and the manual use.
            pub fn name(self) -> &'static str {
                match self {
                    $(Code::$variant => $name,)*
                    Code::Other => "other",
                }
            }

            /// Returns the default severity.
            pub fn severity(self) -> Severity {
                match self {
                    $(Code::$variant => Severity::$severity,)*
                    Code::Other => Severity::Warning,
                }
            }
        }
    };
}

codes! {
    // The server and its host
    /// The data directory was moved, deleted or is not mounted.
    DataDirectoryLost "data-directory-lost" Critical;
    /// A disk of the server is full, read-only or stalled.
    DiskFailing "disk-failing" Critical;
    /// A disk of the server is nearly full or slow.
    DiskPressure "disk-pressure" Warning;
    /// The disk of the server's `tmpdir` is full.
    TmpdirFull "tmpdir-full" Critical;
    /// mysqld does not run.
    ServerDown "server-down" Critical;
    /// The agent would not restart mysqld after a crash.
    MonitorOff "monitor-off" Note;
    /// mysqld runs and does not answer.
    ServerUnresponsive "server-unresponsive" Critical;
    /// mysqld is too busy to answer probes in time.
    ServerOverloaded "server-overloaded" Warning;
    /// mysqld has been starting for a long time.
    SlowStart "slow-start" Warning;
    /// mysqld exits repeatedly.
    CrashLoop "crash-loop" Critical;
    /// Primaries have failed several times in the last minutes.
    PrimariesFailing "primaries-failing" Warning;
    /// The loss of one zone would stop writes.
    ZoneIndispensable "zone-indispensable" Warning;
    /// A voter has no zone, although another has one.
    ZoneMissing "zone-missing" Warning;
    /// The agent cannot connect or log in to mysqld.
    AgentLockedOut "agent-locked-out" Critical;
    /// mysqld answers probes, but the agent's status queries fail.
    ObservationFailing "observation-failing" Warning;
    /// Clients use all connections.
    ConnectionsExhausted "connections-exhausted" Warning;
    /// A server setting would lose rows if this node were the primary.
    UnsafeSetting "unsafe-setting" Warning;
    /// The agent cannot make mysqld start read-only.
    MayStartWritable "may-start-writable" Warning;
    /// Somebody made a replica writable.
    FoundWritable "found-writable" Warning;
    /// The agent cannot verify that the server is read-only.
    NotFenced "not-fenced" Critical;

    // The primary
    /// Commits make no progress inside the server.
    CommitsStalled "commits-stalled" Critical;
    /// Commits wait for connected replicas to receive a transaction.
    CommitsWaiting "commits-waiting" Warning;
    /// A session holds a lock that blocks all writes.
    WritesLocked "writes-locked" Critical;
    /// Commits wait although enough replicas have them.
    AcknowledgementLost "acknowledgement-lost" Warning;
    /// MariaDB ended commits without an acknowledgement.
    UnacknowledgedCommits "unacknowledged-commits" Warning;
    /// A MariaDB primary refuses clients until a replica connects.
    ClientsRefused "clients-refused" Critical;
    /// The server switched semi-sync off by itself.
    SemiSyncOff "semi-sync-off" Warning;
    /// A replica that is not a member acknowledges commits.
    ForeignReplica "foreign-replica" Warning;
    /// Somebody started replication on the primary.
    PrimaryReplicates "primary-replicates" Warning;
    /// The primary is faulty and has no successor.
    PrimaryCannotServe "primary-cannot-serve" Critical;
    /// A promotion waits for a step to finish.
    PromotionWaiting "promotion-waiting" Warning;
    /// A new cluster accepts no writes until a replica acknowledges commits.
    AwaitingReplica "awaiting-replica" Critical;
    /// Fencing has failed, and the leader stays read-only.
    FencingBlocked "fencing-blocked" Critical;
    /// Fencing has failed, and the leader accepts writes anyway.
    FencingFailed "fencing-failed" Warning;
    /// This node was elected and could not be promoted.
    PromotionFailed "promotion-failed" Warning;
    /// Scheduled events, external channels or binlog readers did not follow the primary.
    PrimaryDuties "primary-duties" Warning;
    /// A channel from another system does not run on the primary.
    ChannelStopped "channel-stopped" Warning;
    /// XA transactions stay prepared on the primary.
    XaUnfinished "xa-unfinished" Warning;

    // Replication and data
    /// The applier stopped with an error.
    ApplierStopped "applier-stopped" Critical;
    /// An operator holds the applier with `START REPLICA UNTIL`.
    ApplierHeld "applier-held" Warning;
    /// The receiver stopped with an error.
    ReceiverStopped "receiver-stopped" Critical;
    /// The receiver cannot connect to the primary.
    SourceUnreachable "source-unreachable" Critical;
    /// New logins to another member's server fail.
    LoginFailing "login-failing" Critical;
    /// This agent cannot reach the agent of another voter that the leader hears.
    VoterUnreachable "voter-unreachable" Warning;
    /// A replica does not replicate.
    NotReplicating "not-replicating" Critical;
    /// Replication runs and makes no progress.
    ReplicationStalled "replication-stalled" Critical;
    /// The replication account is missing or lacks privileges.
    ReplicationAccount "replication-account" Warning;
    /// A replica applies transactions late on purpose.
    ReplicationDelayed "replication-delayed" Note;
    /// A replica applies transactions late.
    ReplicationLag "replication-lag" Warning;
    /// Flow control cannot keep a replica's backlog within its target.
    BacklogAboveTarget "backlog-above-target" Warning;
    /// A replica has not received many transactions.
    ReceiverLag "receiver-lag" Warning;
    /// A member's server is too old to replicate from the primary.
    ServerTooOld "server-too-old" Warning;
    /// Binary logs are kept for a member, or were purged without it.
    BinlogsHeld "binlogs-held" Warning;
    /// A node has transactions that the primary lacks.
    ErrantTransactions "errant-transactions" Critical;
    /// A rebuild has kept commits or old data that the cluster lacks.
    DataKept "data-kept" Note;
    /// A crashed primary could not be rewound.
    RewindRefused "rewind-refused" Warning;
    /// A node may have lost transactions that it acknowledged.
    PossibleLoss "possible-loss" Warning;
    /// Table contents differ from the primary's.
    TablesDiffer "tables-differ" Warning;
    /// The primary has data that is in no binary log.
    UnloggedData "unlogged-data" Warning;
    /// A node must be rebuilt and waits for an operator.
    RebuildNeeded "rebuild-needed" Critical;
    /// A rebuild is due and cannot start or continue.
    RebuildBlocked "rebuild-blocked" Critical;
    /// An agent repairs its server's data.
    Repairing "repairing" Warning;

    // The backup store
    /// Committed transactions do not reach the archive.
    ArchiveFailing "archive-failing" Warning;
    /// The archive has a gap that no backup follows yet, or is about to get one.
    ArchiveGap "archive-gap" Warning;
    /// A scheduled backup has failed or is overdue.
    BackupFailing "backup-failing" Warning;
    /// The last scheduled restore drill has failed.
    DrillFailed "drill-failed" Warning;

    // Members and elections
    /// Commits wait for no replica.
    Degraded "degraded" Critical;
    /// Commits wait for no replica, because no other member with data votes.
    NoVotingReplica "no-voting-replica" Critical;
    /// Elections are paused.
    Paused "paused" Critical;
    /// Fewer than a majority of the voters are reachable.
    NoQuorum "no-quorum" Critical;
    /// No replica could take over if the primary failed now.
    NoFailover "no-failover" Critical;
    /// Only the primary has the current data.
    SingleCopy "single-copy" Critical;
    /// The cluster has one member with data.
    SingleNode "single-node" Note;
    /// By configuration, the loss of the primary's host needs an operator.
    ManualFailover "manual-failover" Note;
    /// An operator disabled the node.
    Disabled "disabled" Critical;
    /// The node's role or priority excludes it from leading.
    NeverLeads "never-leads" Note;
    /// The node's server could not become the primary.
    CannotLead "cannot-lead" Critical;
    /// A node does not answer.
    NodeDown "node-down" Critical;
    /// An agent does not answer while its server runs.
    AgentDown "agent-down" Critical;
    /// An agent runs a release before 0.4.0, and its messages are ignored.
    AgentTooOld "agent-too-old" Critical;
    /// The configured endpoint differs from the one in the node's record.
    EndpointChanged "endpoint-changed" Critical;
    /// The node is no longer a member.
    Removed "removed" Warning;
    /// The node belongs to another cluster.
    ForeignCluster "foreign-cluster" Warning;
    /// A member that was declared lost runs again.
    LostMemberReturned "lost-member-returned" Warning;
    /// The node cannot form or join a cluster without an operator.
    FormationRefused "formation-refused" Warning;
    /// The node waits to form or join the cluster of `raft.members`.
    FormationWaiting "formation-waiting" Warning;
    /// A stopping node keeps running, because the cluster would lose its quorum without it.
    StopHeld "stop-held" Warning;

    // Sites
    /// A standby site is unreachable, or lacks the commits of the last ten seconds.
    SiteBehind "site-behind" Warning;
    /// The votes and the leadership are moving to another site.
    SiteMoving "site-moving" Warning;
    /// A restarted voter waits for the standby site to confirm that it was not promoted.
    SiteUnconfirmed "site-unconfirmed" Critical;
    /// A site was declared lost, and has not rejoined.
    SiteLost "site-lost" Warning;
    /// The members' sites do not work as their settings suggest.
    SiteSetup "site-setup" Warning;
    /// A member of the previous series has stopped applying, so an upgrade cannot be undone.
    WayBackLost "way-back-lost" Warning;

    // Imports
    /// An import's copy, its replication or its way back does not work.
    ImportStalled "import-stalled" Warning;
    /// The source of an import and its copy differ, or both accept writes.
    ImportDiverged "import-diverged" Critical;
    /// The cluster has taken over from the source of an import, which is still watched.
    ImportUnfinished "import-unfinished" Note;
    /// The cluster is closed, because its import is reverted.
    ImportReverted "import-reverted" Critical;

    // The installation
    /// mysqld runs from files that have been replaced since it started.
    RestartPending "restart-pending" Warning;
    /// MariaDB has the system tables of an older series.
    SystemTablesOld "system-tables-old" Warning;

    // The agent
    /// The agent cannot listen for its peers.
    PeerPortClosed "peer-port-closed" Warning;
    /// The client port cannot repeat an account's logins, so every switchover closes its sessions.
    LoginCannotMove "login-cannot-move" Warning;
    /// A changed certificate or secret file cannot be loaded.
    ReloadFailed "reload-failed" Warning;
    /// The members have yet to complete the change of a credential.
    RotationPending "rotation-pending" Warning;
    /// A node answers with another cluster secret, as it does after it has missed a rotation.
    OtherSecret "other-secret" Warning;
    /// A certificate has expired, or expires soon.
    CertificateExpiring "certificate-expiring" Warning;
    /// A node lacks a cluster-wide setting that others have, or the nodes' values differ.
    SettingsDiffer "settings-differ" Warning;
    /// The cluster exists, and a node's configuration still selects the point from which it was restored.
    RestorePointSet "restore-point-set" Note;
    /// The cluster secret is a sample, a default or a comment.
    PublicSecret "public-secret" Warning;
    /// The agent cannot serve the HTTP API.
    HttpUnavailable "http-unavailable" Warning;
    /// The agent cannot write its event log.
    EventsNotSaved "events-not-saved" Warning;
    /// The agent cannot write a state file, such as the history that a rewind needs.
    StateNotSaved "state-not-saved" Warning;
    /// A service address cannot be managed.
    ServiceAddress "service-address" Warning;
    /// The leader's start command failed.
    HookFailed "hook-failed" Warning;
    /// A scheduled switchover did not happen.
    SwitchoverFailed "switchover-failed" Warning;

    // Notes
    /// A node is in maintenance.
    Maintenance "maintenance" Note;
    /// A switchover is scheduled.
    SwitchoverScheduled "switchover-scheduled" Note;
    /// A node sends a copy of its data.
    ServingCopy "serving-copy" Note;
    /// Clients could not write before the current primary opened.
    RecentOutage "recent-outage" Note;
}
