//! Doctor checks of the node's current status, as opposed to its configuration.

use super::Findings;
use xenon_api::{Code, Level, NodeStatus};

const WARNINGS_MAX: usize = 20;

/// Findings from the node's own status: cluster, replication, a repair under way.
pub fn check(status: &NodeStatus, found: &mut Findings) {
    let check = "cluster";
    if status.cluster.is_none() {
        found.add(
            check,
            Level::Warn,
            format!("{} belongs to no cluster", status.id),
            match status.awaits_formation() {
                true => "run xenoncli status to see what it waits for",
                false => "run xenoncli cluster add after checking all nodes",
            },
        );
    } else if let Some(leader) = &status.leader {
        found.ok(check, format!("{leader} leads"));
    } else {
        found.add(
            check,
            Level::Error,
            format!("{} knows of no leader", status.id),
            "run xenoncli explain to see why no leader is elected",
        );
    }
    let check = "replication";
    if let Some(repair) = &status.repair {
        let hint =
            "nothing: its agent repairs it, and the node follows afterwards; progress: xenoncli status";
        return found.add(check, Level::Warn, format!("{}: {repair}", status.id), hint);
    }
    let replication = status.mysql.replication.as_ref();
    let stopped = replication
        .filter(|threads| !(threads.last_error.is_empty() || threads.io_running && threads.sql_running));
    if !status.errant.is_empty() {
        found.add(
            check,
            Level::Error,
            format!("{} has errant transactions: {}", status.id, status.errant),
            "run xenoncli rebuild on that node; the errant transactions are saved in the quarantine",
        );
    } else if let Some(threads) = stopped {
        let text = format!("{} does not replicate: {}", status.id, threads.last_error);
        found.add(
            check,
            Level::Error,
            text,
            "correct the replication error above; docs/repair/troubleshooting.md lists common causes",
        );
    } else if replication.is_some() {
        found.ok(check, "it replicates, and has no errant transactions");
    }
}

/// Returns the hint for an unresponsive server. The hint never suggests an action that the agent takes itself.
pub fn server_down_hint(status: &NodeStatus) -> &'static str {
    match (status.repair.is_some(), status.mysqld.monitor) {
        (true, _) => "nothing: its agent repairs its data and starts it (xenoncli status)",
        (false, true) => "its agent starts it; if it stays down, check its error log",
        (false, false) => "run xenoncli mysql start: the monitor is off, so the agent does not start mysqld",
    }
}

/// The node's own warnings that no other check has found.
pub fn warnings(status: &NodeStatus, found: &mut Findings) {
    for warning in status.findings.iter().take(WARNINGS_MAX) {
        // The subject of these warnings is the name of the check that reports the same problem.
        let is_duplicate = matches!(warning.code, Code::UnsafeSetting | Code::ForeignReplica)
            && found.0.iter().any(|(check, level, ..)| *level != Level::Ok && *check == warning.subject);
        // The check `certificate` warns at least as early.
        if !is_duplicate && warning.code != Code::CertificateExpiring {
            let hint = format!("see {} in docs/repair/findings.md", warning.code.name());
            found.add("trouble", Level::Warn, &warning.message, hint);
        }
    }
}
