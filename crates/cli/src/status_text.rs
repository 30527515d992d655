//! Formats the fields of a node's status for tables and for the Go tool's JSON.

use crate::local_time;
use xenon_api::{MysqlStatus, NodeStatus};
use xenon_diagnosis::Row;
pub(crate) use xenon_diagnosis::text::{gives, maintenance};

/// Fills the cells of a node that does not answer.
pub(crate) const UNKNOWN: &str = "UNKNOW";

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

/// Returns a row's role. A maintenance has its end in local time, with the date if that is not today.
pub(crate) fn role(row: &Row) -> String {
    match row.maintenance_until_unix_ms {
        Some(until) => format!("{} until {}", row.role, local_time::minute(until)),
        None => row.role.clone(),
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
