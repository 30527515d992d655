//! Formats the fields of a node's status for tables and for the Go tool's JSON.

use crate::local_time;
use xenon_api::{Maintenance, MysqlStatus, NodeStatus};
pub(crate) use xenon_diagnosis::text::{gives, maintenance, span};

/// Fills the cells of a node that does not answer.
pub(crate) const UNKNOWN: &str = "UNKNOW";

/// Removes the step prefix from job messages such as `S1-S3  donor: …`. Logs keep it for Go tool scripts.
pub(crate) fn plain(text: &str) -> String {
    let is_rule =
        |word: &str| word.starts_with('S') && word.chars().all(|c| c.is_ascii_digit() || "S-".contains(c));
    let lines = text.lines().map(|line| {
        let rest = line.trim_start();
        let indent = line.get(..line.len() - rest.len()).unwrap_or_default();
        match rest.split_once("  ") {
            Some((rule, rest)) if is_rule(rule) => format!("{indent}{rest}"),
            _ => line.to_owned(),
        }
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// `[ViewID:5 EpochID:2]@LEADER`.
pub(crate) fn raft(status: &NodeStatus) -> String {
    format!("[ViewID:{} EpochID:{}]@{}", status.view_id, status.epoch_id, status.state)
}

/// `RUNNING` or `NOTRUNNING`.
pub(crate) fn mysqld(status: &NodeStatus) -> &'static str {
    if status.mysqld.running { "RUNNING" } else { "NOTRUNNING" }
}

/// `ON` or `OFF`.
pub(crate) fn monitor(status: &NodeStatus) -> &'static str {
    if status.mysqld.monitor { "ON" } else { "OFF" }
}

/// `state:[NONE]` and, on the next line, `LastError:`.
pub(crate) fn backup(status: &NodeStatus) -> String {
    let text = format!("state:[{}]\nLastError:\n{}", status.backup.state, status.backup.last_error);
    text.trim().to_owned()
}

/// `maintenance until 15:00`, with the date if that is not today.
pub(crate) fn maintenance_role(maintenance: &Maintenance) -> String {
    let today = local_time::second(xenon_host::unix_ms());
    let (date, clock) = maintenance.until.split_once(' ').unwrap_or_default();
    let clock = clock.get(..5).unwrap_or(clock);
    match today.starts_with(date) {
        true => format!("maintenance until {clock}"),
        false => format!("maintenance until {date} {clock}"),
    }
}

/// `ALIVE` or `DEAD`.
pub(crate) fn alive(mysql: &MysqlStatus) -> &'static str {
    if mysql.alive { "ALIVE" } else { "DEAD" }
}

/// `READWRITE` or `READONLY`; `UNKNOW` of a dead server.
pub(crate) fn option(mysql: &MysqlStatus) -> &'static str {
    match mysql.writable {
        _ if !mysql.alive => UNKNOWN,
        true => "READWRITE",
        false => "READONLY",
    }
}

/// `[ALIVE] [READWRITE]`, `[ALIVE] [READONLY]` or `[DEAD]`.
pub(crate) fn mysql(status: &NodeStatus) -> String {
    match status.mysql.alive {
        true => format!("[ALIVE] [{}]", option(&status.mysql)),
        false => "[DEAD]".to_owned(),
    }
}

/// The Go tool's word for a new leader that still applies what it had received; otherwise empty.
pub(crate) fn promoting(status: &NodeStatus) -> &'static str {
    let promotes = status.leads() && status.mysql.alive && !status.mysql.writable;
    if promotes { "WaitUntilAfterGTID" } else { "" }
}

/// Returns whether the receiver and the applier run. Like the Go tool, it reports both as running on a primary, because
/// scripts that look for broken replicas rely on that.
pub(crate) fn threads(status: &NodeStatus) -> (bool, bool) {
    let mysql = &status.mysql;
    match &mysql.replication {
        _ if !mysql.alive => (false, false),
        _ if mysql.writable => (true, true),
        Some(replication) => (replication.io_running, replication.sql_running),
        None => (false, false),
    }
}

/// `[true/true]`.
pub(crate) fn running(status: &NodeStatus) -> String {
    let (receiver, applier) = threads(status);
    format!("[{receiver}/{applier}]")
}

/// `[binlog.000002/1234]`: on a replica the position that it has read of its source, on a primary that of its own
/// binlog.
pub(crate) fn position(mysql: &MysqlStatus) -> String {
    match &mysql.replication {
        Some(replication) if !mysql.writable => {
            format!("[{}/{}]", replication.source_log_file, replication.read_source_log_pos)
        }
        _ => format!("[{}/{}]", mysql.binlog_file, mysql.binlog_position),
    }
}

/// `Seconds_Behind_Source`; empty where it is not known.
pub(crate) fn seconds_behind(mysql: &MysqlStatus) -> String {
    match &mysql.replication {
        _ if !mysql.alive => String::new(),
        _ if mysql.writable => "0".to_owned(),
        Some(replication) => {
            replication.seconds_behind.map(|seconds| seconds.to_string()).unwrap_or_default()
        }
        None => String::new(),
    }
}

/// The last error of replication, else of the server.
pub(crate) fn last_error(mysql: &MysqlStatus) -> String {
    let replication = mysql.replication.as_ref().map(|replication| replication.last_error.clone());
    replication.filter(|error| !error.is_empty()).unwrap_or_else(|| mysql.last_error.clone())
}

/// The leader that the node knows; empty when it knows none.
pub(crate) fn leader(status: &NodeStatus) -> String {
    status.leader.as_ref().map(ToString::to_string).unwrap_or_default()
}

/// Returns the server's state: `READWRITE`, `readonly`, `no answer` or `down`.
pub(crate) fn server(status: &NodeStatus) -> &'static str {
    match (status.mysql.alive, status.mysql.writable) {
        // The server is starting or hung. The warnings say which.
        (false, _) if status.mysqld.running => "no answer",
        (false, _) => "down",
        (true, true) => "READWRITE",
        (true, false) => "readonly",
    }
}

/// Formats a replica's lag, or the reason why it is unknown. Empty for a primary.
pub(crate) fn delay(mysql: &MysqlStatus) -> String {
    match &mysql.replication {
        _ if !mysql.alive || mysql.writable => String::new(),
        Some(replication) if !replication.io_running => "not connected".to_owned(),
        Some(replication) if !replication.sql_running => "stopped".to_owned(),
        Some(replication) => {
            replication.seconds_behind.map(|seconds| format!("{seconds} s")).unwrap_or_default()
        }
        None => "no source".to_owned(),
    }
}

/// Transactions of the leader that a node has not executed; `None` for the leader itself, and while that is not known.
pub(crate) fn behind(status: &NodeStatus, leader: Option<&NodeStatus>) -> Option<xenon_gtid::Count> {
    let leader = leader.filter(|leader| status.mysql.alive && leader.id != status.id)?;
    Some(leader.mysql.executed.count_beyond(&status.mysql.executed))
}

#[cfg(test)]
mod tests {
    use super::plain;

    #[test]
    fn strips_step_prefixes() {
        for (line, wanted) in [
            ("S12-S15  mysqld serves", "mysqld serves"),
            (
                "would be rebuilt:\n  S3  by CLONE\nnothing was changed",
                "would be rebuilt:\n  by CLONE\nnothing was changed",
            ),
            ("SSD  is no rule", "SSD  is no rule"),
            ("S3 is a store", "S3 is a store"),
        ] {
            assert_eq!(plain(line), wanted);
        }
    }
}
