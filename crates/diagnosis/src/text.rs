//! Sentences about a node's status.

use xenon_api::{Maintenance, NodeStatus};

/// A lag from which on a replica is named, seconds.
const LAG_NOTED_S: u64 = 10;

/// The lag of a replica, from ten seconds on.
pub fn lag(status: &NodeStatus) -> Option<String> {
    let mysql = &status.mysql;
    let replication = mysql.replication.as_ref().filter(|_| mysql.alive && !mysql.writable)?;
    let seconds = replication.seconds_behind.filter(|seconds| *seconds >= LAG_NOTED_S)?;
    let unapplied = replication.retrieved.subtract(&mysql.executed).count();
    Some(format!("lags by {seconds} s: {unapplied} received transaction(s) not applied yet"))
}

/// The scheduled switchover that this node keeps as the leader.
pub fn planned(status: &NodeStatus) -> Option<String> {
    let planned = status.planned_switchover.as_ref()?;
    let how = match planned.begun {
        true => "has started, and waits for blockers",
        false => "is pending",
    };
    Some(format!("{planned} {how}; to cancel it: xenoncli cluster switchover --cancel"))
}

/// The copy that this node serves as a donor; `None` when it serves none.
pub fn gives(status: &NodeStatus) -> Option<String> {
    let copy = status.gives.as_ref()?;
    let (done, total) = (copy.bytes_done >> 20, copy.bytes_total >> 20);
    let (to, method) = (&copy.to, copy.actual_method().word());
    let speed = copy.bytes_per_s >> 20;
    Some(format!(
        "serves a copy of its data to {to} by {method}: {done} of {total} MiB, {}%, {speed} MiB/s",
        copy.percent()
    ))
}

/// Describes a node in maintenance. `kept_back`: how many of its warnings are not shown.
pub fn maintenance(maintenance: &Maintenance, kept_back: usize) -> String {
    let by = if maintenance.by.is_empty() { String::new() } else { format!(" by {}", maintenance.by) };
    let kept_back = match kept_back {
        0 => String::new(),
        1 => "; 1 warning is suppressed".to_owned(),
        count => format!("; {count} warnings are suppressed"),
    };
    format!("{maintenance}{by}{kept_back}; to end it: xenoncli maintenance {} --end", maintenance.node)
}

/// `12 s`, `2 min`, `3 h`, `5 days`.
pub fn span(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}
