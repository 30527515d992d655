//! Formats parts of a node's status as text.

pub use xenon_api::span;
use xenon_api::{Maintenance, NodeStatus};

/// The replication lag that triggers a finding, in seconds.
const LAG_WARNING_S: u64 = 10;

/// Describes a replica's lag if it is at least ten seconds more than its intended delay.
pub fn lag(status: &NodeStatus) -> Option<String> {
    let mysql = &status.mysql;
    let replication = mysql.replication.as_ref().filter(|_| mysql.alive && !mysql.writable)?;
    let limit_s = LAG_WARNING_S.saturating_add(replication.delay_s.unwrap_or(0));
    let seconds = replication.seconds_behind.filter(|seconds| *seconds >= limit_s)?;
    let unapplied = crate::cluster::received(status).count_beyond(&mysql.executed);
    Some(format!("lags by {seconds} s: {unapplied} received transaction(s) not applied yet"))
}

/// Describes the switchover that is scheduled on this leader.
pub fn planned(status: &NodeStatus) -> Option<String> {
    let planned = status.planned_switchover.as_ref()?;
    let how = match planned.begun {
        true => "has started, and waits for blockers",
        false => "is pending",
    };
    Some(format!("{planned} {how}; to cancel it: xenoncli switchover --cancel"))
}

/// Describes the copy that this node is serving as a donor, if any.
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

/// Describes a node in maintenance. `suppressed`: how many of its warnings are not shown.
pub fn maintenance(maintenance: &Maintenance, suppressed: usize) -> String {
    let by = if maintenance.by.is_empty() { String::new() } else { format!(" by {}", maintenance.by) };
    let suppressed = match suppressed {
        0 => String::new(),
        1 => "; 1 warning is suppressed".to_owned(),
        count => format!("; {count} warnings are suppressed"),
    };
    format!("{maintenance}{by}{suppressed}; to end it: xenoncli maintenance {} --end", maintenance.node)
}
