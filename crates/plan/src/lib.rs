//! Plans the steps, each with its reason, that take a mysqld from its observed state to its desired role.
//!
//! The crate uses no clock, IO or randomness. [`plan`] is level-triggered: it depends on the current state, not on
//! earlier steps, so it can be called at any time and an agent resumes correctly after a crash. Rule numbers (L2, D1 …)
//! refer to `docs/internals/protocol.md`.

pub mod account;
pub mod adoption;
mod applier;
pub mod archive;
pub mod backup_hold;
pub mod backup_schedule;
mod blockers;
pub mod certificate;
mod clone_deadlock;
mod commit_clock;
mod commit_groups;
pub mod commit_search;
mod commits;
mod connections;
mod crash_loss;
mod crash_safety;
mod depose;
pub mod disk;
mod duplicate_uuid;
mod faults;
mod fitness;
pub mod flow;
mod follow;
pub mod formation;
pub mod founding;
mod freeze;
pub mod health;
mod host_error;
mod idle_readers;
pub mod import;
mod locks;
mod logins;
pub mod lost_commits;
mod non_members;
pub mod observation;
mod overload;
mod peer_logins;
pub mod port_leases;
pub mod primary_tasks;
mod promote;
pub mod purge;
mod query_results;
pub mod read_only_admin;
mod read_only_watch;
pub mod readers;
pub mod rebuild;
pub mod repeat;
mod restart;
pub mod retry;
pub mod rewind;
mod role;
pub mod rotation;
mod silence;
mod skipped_gtids;
mod sql_error;
mod stall;
mod start_command;
mod startup;
mod step;
pub mod stop_hold;
mod stopwatch;
pub mod store;
pub mod takeover;
mod until;
mod warning;
pub mod xa;

pub use applier::{ApplierWatch, Conflict, HistoryWatch, relay_log_is_torn};
pub use blockers::{Blocker, SessionActivity, blockers};
pub use clone_deadlock::{CloneCheck, CloneFindings};
pub use commit_clock::CommitClock;
pub use commit_groups::CommitGroupWatch;
pub use commits::{
    ACK_LOST_AFTER_MS, CommitStall, Commits, NO_ACKS_TIMEOUT_MS, STUCK_MS, STUCK_ON_SLOW_DISK_MS,
};
pub use connections::{ConnectionLimit, Connections, is_too_many_connections};
pub use crash_loss::{lost_rows, may_reuse_gtids, reused_gtids_reason};
pub use crash_safety::is_crash_unsafe;
pub use depose::looks_like_primary;
pub use duplicate_uuid::DuplicateUuid;
pub use faults::{DataDirState, Faults, LockedOut};
pub use fitness::{UnsafeSetting, cannot_apply, dangers, lacks_rows, logs_statements, never_follows, unfit};
pub use follow::{is_ahead_of_source, lacks_position, lacks_purged, relay_logs_block_following};
pub use freeze::{NotFreezable, freezable};
pub use host_error::HostError;
pub use idle_readers::IdleReaders;
pub use locks::{BlockerWatch, BlockingSession, LockWait, global_lock_warning};
pub use logins::Logins;
pub use non_members::{
    Acknowledgers, AcknowledgingList, AcknowledgingReplica, NON_MEMBER_TIMEOUT_MS, NonMembers,
};
pub use overload::{Overload, Witnessed};
pub use peer_logins::PeerLogins;
pub use promote::{NO_TIMEOUT_MS, has_marker, is_promoted};
pub use query_results::{
    AccountCheck, BinlogPosition, Classification, Committing, LogPaths, Purged, Search, ServerPaths,
    ServerSettings,
};
pub use read_only_watch::ReadOnlyWatch;
pub use restart::{RestartDecision, RestartPolicy};
pub use role::{
    Address, BinlogReset, DesiredRole, OldSessions, Opening, OtherLeader, Process, ReplicationTls, Seen,
    Variables,
};
pub use silence::{Contact, SilenceWatch};
pub use skipped_gtids::{skipped_gtids, skipped_gtids_reason};
pub use sql_error::SqlError;
pub use stall::StallWatch;
pub use start_command::{AfterFailure, StartCommand};
pub use startup::{ToPersist, is_switched, startup_names, startup_value, to_persist};
pub use step::{Plan, Planned, Step, brief, brief_list, named};
pub use until::{ApplierHold, UntilOwner, UntilWatch};
pub use warning::{Code, Command, Severity, Warning};

/// The next steps towards `role`, given what was observed.
pub fn plan(role: &DesiredRole, seen: &Seen) -> Plan {
    if *role == DesiredRole::Stopped {
        return Plan::default();
    }
    let mut plan = Plan { warnings: seen.faults.warnings(), ..Plan::default() };
    if seen.process == Process::StartDue {
        plan.push(Step::StartMysqld, "mysqld does not run, and the monitor is on");
        return plan;
    }
    match role {
        // L5: something else may have started the server writable. Close it before comparing it with the leader's.
        DesiredRole::Hold
            if seen.other_leader != OtherLeader::None
                && seen.server.as_ref().is_some_and(|server| !server.super_read_only) =>
        {
            depose::plan("another node leads", seen, &mut plan);
        }
        DesiredRole::Unmanaged | DesiredRole::Hold | DesiredRole::Stopped => {}
        DesiredRole::Primary {
            term,
            markers,
            acknowledgements,
            only_while_connected,
            closed,
            handed_over,
        } => {
            // L4: each non-member may supply one acknowledgement, which must not replace a voter's.
            let non_members = if *acknowledgements > 0 { seen.non_members } else { 0 };
            let wait = promote::Wait {
                acknowledgements: acknowledgements + non_members,
                only_while_connected: *only_while_connected,
            };
            let handover = promote::Handover { closed: *closed, handed_over: *handed_over };
            promote::plan(*term, markers, wait, handover, seen, &mut plan);
        }
        DesiredRole::Fenced { reason } => {
            depose::plan(reason, seen, &mut plan);
        }
        DesiredRole::Replica { source, acknowledge } => {
            // A replica may acknowledge only transactions that survive its restart.
            let acknowledge = *acknowledge && !seen.faults.dir.is_lost();
            follow::plan(source, acknowledge, seen, &mut plan);
        }
        DesiredRole::Suspended { reason } => depose::plan_suspended(reason, seen, &mut plan),
        DesiredRole::Invalid { errant } => follow::plan_invalid(errant, seen, &mut plan),
        DesiredRole::Removed => follow::plan_removed(seen, &mut plan),
    }
    if matches!(role, DesiredRole::Hold | DesiredRole::Fenced { .. }) {
        follow::retry_applier_without_leader(seen, &mut plan);
    }
    follow::warn_broken_applier(seen, &mut plan);
    follow::warn_held_applier(seen, &mut plan);
    fitness::warn_unsafe_settings(seen, &mut plan);
    plan
}
