//! Decides whether the local server's state and settings allow it to be a primary, regardless of its position.

use crate::faults::LockedOut;
use crate::health::Verdict;
use crate::observation::ServerState;
use crate::role::{Process, Seen};
use crate::step::Plan;
use crate::until::ApplierHold;
use crate::warning::Code;
use crate::xa::undecided_reason;

/// Why the local server could not be a primary; `None` when it could.
pub fn unfit(seen: &Seen) -> Option<String> {
    if seen.process != Process::Running {
        if let Some(why) = seen.faults.cannot_serve().filter(|_| seen.faults.dir.is_lost()) {
            return Some(why);
        }
        return Some("its mysqld does not run".to_owned());
    }
    if let Some(LockedOut::Unreachable(_)) = &seen.faults.locked_out {
        return Some("its agent cannot connect to its mysqld".to_owned());
    }
    match seen.health {
        Verdict::Hung => return Some("its mysqld hangs".to_owned()),
        Verdict::Dying => return Some("its mysqld shuts down".to_owned()),
        Verdict::Dead => return Some("its mysqld is dead".to_owned()),
        Verdict::Starting => return Some("its mysqld is still starting".to_owned()),
        Verdict::Serving | Verdict::Missing(_) => {}
    }
    let Some(server) = &seen.server else {
        return Some(match &seen.faults.locked_out {
            Some(LockedOut::Refused(_)) => "its mysqld denies its agent access".to_owned(),
            Some(LockedOut::Unsupported(_)) => "its mysqld is not supported".to_owned(),
            _ => "its mysqld has not answered yet".to_owned(),
        });
    };
    if let Some(why) = never_follows(server)
        .or_else(|| undecided_reason(&server.undecided_xa).filter(|_| !seen.may_repair_data))
    {
        return Some(why);
    }
    if !server.log_bin {
        return Some("it has no binlog: set log_bin".to_owned());
    }
    // C4: an adopted primary has replicated nothing that its replicas lack.
    let leads_first = seen.alone && server.replication.is_none();
    if !server.log_replica_updates && !leads_first {
        return Some("log_replica_updates is off: its binary log lacks replicated transactions".to_owned());
    }
    if let Some(why) = seen.faults.cannot_serve() {
        return Some(why);
    }
    // A repair uses idempotent mode, and resets it before the marker.
    let skips_rows = lacks_rows(server).filter(|_| !seen.may_repair_data);
    if let Some(why) = writes_unlogged(server).filter(|_| !seen.alone).or(skips_rows) {
        return Some(why.to_string());
    }
    if let Some(replication) = server.replication.as_ref().filter(|replication| replication.delay_s > 0) {
        return Some(format!("it is a delayed replica: SOURCE_DELAY is {} s", replication.delay_s));
    }
    if is_applier_held(seen) && !seen.may_repair_data {
        return Some("an operator holds its applier with START REPLICA UNTIL".to_owned());
    }
    // A promotion removes harmless transactions that block the applier.
    broken_applier(seen)
        .filter(|_| seen.blocking_gtids().is_empty() && !seen.may_repair_data)
        .map(|error| format!("its applier has stopped: {error}"))
}

/// Returns whether the applier has failed, must not start or is delayed on purpose, so that waiting for it does not help.
pub fn cannot_apply(seen: &Seen) -> bool {
    let replication = seen.server.as_ref().and_then(|server| server.replication.as_ref());
    replication.is_some_and(|replication| replication.delay_s > 0)
        || is_applier_held(seen)
        || seen.server.as_ref().is_some_and(|server| !server.undecided_xa.is_empty())
        || broken_applier(seen).is_some() && seen.blocking_gtids().is_empty()
}

/// F4: returns whether the server is a replica whose applier only an operator may start.
pub(crate) fn is_applier_held(seen: &Seen) -> bool {
    seen.applier_hold == ApplierHold::Until && seen.server.as_ref().is_some_and(|it| it.replication.is_some())
}

/// Why this server could not even be a replica; `None` when it could.
pub fn never_follows(server: &ServerState) -> Option<String> {
    if !server.gtid_mode_on {
        return Some(match server.has_ordered_gtids {
            true => "gtid_strict_mode is not ON: SET GLOBAL gtid_strict_mode = ON, and in its option file"
                .to_owned(),
            false => "gtid_mode is not ON: set gtid_mode=ON and enforce_gtid_consistency=ON".to_owned(),
        });
    }
    if server.gtid_domain != 0 {
        return Some(format!(
            "gtid_domain_id is {}, and elections compare domain 0: SET GLOBAL gtid_domain_id = 0, and in its option file",
            server.gtid_domain
        ));
    }
    (server.server_id == 0).then(|| "server_id is 0: give every server a unique value".to_owned())
}

/// A setting that can lose acknowledged rows, and that only an operator can correct.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnsafeSetting {
    /// The name of the corresponding `doctor` check.
    pub check: &'static str,
    /// The problem.
    pub what: String,
    /// The remedy.
    pub hint: &'static str,
}

impl std::fmt::Display for UnsafeSetting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.what, self.hint)
    }
}

/// The settings of a server that would cost rows if it were the primary.
pub fn dangers(server: &ServerState) -> impl Iterator<Item = UnsafeSetting> {
    writes_unlogged(server).into_iter().chain(lacks_rows(server))
}

/// Detects binlog filters, which would hide a primary's writes from replicas. A current leader stays, because its
/// clients would lose the unreplicated rows in a handover.
fn writes_unlogged(server: &ServerState) -> Option<UnsafeSetting> {
    (!server.unlogged.is_empty()).then(|| UnsafeSetting {
        check: "binlog-filters",
        what: format!("its binary log leaves out databases ({}), which no replica would get", server.unlogged),
        hint: "remove binlog-do-db and binlog-ignore-db from its option file, and restart mysqld (xenoncli mysql \
               shutdown, then xenoncli mysql start). What was written there as the primary is on this node alone: dump it \
               first, and load it on the primary afterwards",
    })
}

/// Detects replication filters and skipped errors. GTIDs do not show the missing rows, so the node could be elected.
pub fn lacks_rows(server: &ServerState) -> Option<UnsafeSetting> {
    let filters =
        server.replication.as_ref().map(|replication| replication.left_out.as_str()).unwrap_or_default();
    if !filters.is_empty() {
        return Some(UnsafeSetting {
            check: "replication-filters",
            what: format!("its replication filters skip data ({filters})"),
            hint: match server.has_ordered_gtids {
                true => "remove them from its option file and restart mysqld; it needs a rebuild then",
                false => {
                    "remove them (CHANGE REPLICATION FILTER, and the option file); it needs a rebuild then"
                }
            },
        });
    }
    (!server.skipped_errors.is_empty()).then(|| UnsafeSetting {
        check: "skipped-errors",
        what: format!("its applier skips errors ({}), so it may lack rows", server.skipped_errors),
        hint: "remove that from its option file and restart mysqld; it needs a rebuild then",
    })
}

/// Returns the danger of statement-based logging. It keeps a server out of a cluster, but not from leading: members
/// usually share the setting, and none could be elected.
pub fn logs_statements(server: &ServerState) -> Option<UnsafeSetting> {
    server.logs_statements.then(|| UnsafeSetting {
        check: "binlog-format",
        what: "binlog_format is STATEMENT, so functions such as UUID() write different rows on each node"
            .to_owned(),
        hint: "set binlog_format = ROW in its option file, and restart mysqld",
    })
}

/// Warns about unsafe settings in every role, because a warning at the next failover would be too late.
pub(crate) fn warn_unsafe_settings(seen: &Seen, plan: &mut Plan) {
    let Some(server) = &seen.server else { return };
    plan.warnings.extend(crate::xa::unchecked_warning(&server.unchecked_xa));
    plan.warnings.extend(dangers(server).chain(logs_statements(server)).map(|why| {
        Code::UnsafeSetting.warning(format!("this node should not be the primary: {why}")).about(why.check)
    }));
}

/// Returns the applier's current error, or that of its last attempt.
pub(crate) fn broken_applier(seen: &Seen) -> Option<&str> {
    let replication = seen.server.as_ref().and_then(|server| server.replication.as_ref());
    match replication {
        Some(replication) if !replication.applier_running && !replication.applier_error.is_empty() => {
            Some(&replication.applier_error)
        }
        _ => seen.faults.applier.as_deref(),
    }
}
