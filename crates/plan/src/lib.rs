//! What to do to a mysqld: observed state and wanted role become steps, each with its reason.
//!
//! Pure: no clock, no IO, no randomness. Level-triggered: [`plan`] goes by what *is*, not by what was done before, so
//! it may be asked again at any point, and an agent that crashed half-way goes on from what it observes. Rule numbers
//! in comments (L2, D1 …) are those of the protocol document.

pub mod account;
mod answers;
mod applier;
mod blockers;
mod commit_groups;
mod commits;
mod connections;
mod depose;
pub mod disk;
pub mod duties;
mod ended;
mod faults;
mod fitness;
pub mod flow;
mod follow;
pub mod formation;
mod freeze;
pub mod health;
mod locks;
mod logins;
mod non_members;
pub mod observation;
mod opened;
mod patience;
mod promote;
pub mod purge;
pub mod readers;
pub mod rebuild;
mod restart;
pub mod rewind;
mod role;
mod sql_error;
mod start_command;
mod startup;
mod step;
pub mod takeover;
mod twin;
mod warning;
pub mod xa;

pub use answers::{BinlogPlace, Committing, Ensured, Judged, LogPaths, Purged, Search, ServerPaths};
pub use applier::{ApplierWatch, HistoryWatch, relay_log_is_torn};
pub use blockers::{Blocker, Work, blockers};
pub use commit_groups::CommitGroupWatch;
pub use commits::{Commits, DEAF_MS, LOST_MS, Standstill, WEDGED_MS, WEDGED_UNSURE_MS};
pub use connections::{Connections, Room, finds_none_free};
pub use depose::looks_like_primary;
pub use ended::{forgot_numbers, lost_rows, numbers_given_out_twice};
pub use faults::{Faults, Folder, LockedOut};
pub use fitness::{Danger, cannot_apply, dangers, lacks_rows, logs_statements, never_follows, unfit};
pub use follow::{is_ahead_of_source, lacks_purged, relay_logs_block_following};
pub use freeze::freezable;
pub use locks::{HeldUp, InTheWay, LockWait, holds_all_writes};
pub use logins::Logins;
pub use non_members::{Acknowledgers, AcknowledgingList, AcknowledgingReplica, HANGS_MS, NonMembers};
pub use opened::ClosedWatch;
pub use promote::{NO_TIMEOUT_MS, is_promoted};
pub use restart::{RestartDecision, RestartPolicy};
pub use role::{Address, BinlogReset, DesiredRole, Process, Seen, Variables};
pub use sql_error::SqlError;
pub use start_command::{AfterFailure, StartCommand};
pub use startup::{ToPersist, is_switched, startup_names, startup_value, to_persist};
pub use step::{Plan, Planned, Step, brief, named};
pub use twin::Twin;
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
        // L5: it has yet to be compared with the leader's, and something else may have started it open.
        DesiredRole::Hold
            if seen.led_by_another && seen.server.as_ref().is_some_and(|server| !server.super_read_only) =>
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
            // L4: as many acknowledgements as there are non-members may all be theirs.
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
            // What it acknowledges must outlive its process, or a majority is no majority.
            let acknowledge = *acknowledge && !seen.faults.folder.is_lost();
            follow::plan(source, acknowledge, seen, &mut plan);
        }
        DesiredRole::Suspended { reason } => depose::plan_suspended(reason, seen, &mut plan),
        DesiredRole::Invalid { errant } => follow::plan_invalid(errant, seen, &mut plan),
        DesiredRole::Removed => follow::plan_removed(seen, &mut plan),
    }
    if matches!(role, DesiredRole::Hold | DesiredRole::Fenced { .. }) {
        follow::retry_applier_without_leader(seen, &mut plan);
    }
    follow::tell_broken_applier(seen, &mut plan);
    fitness::tell_settings(seen, &mut plan);
    plan
}
