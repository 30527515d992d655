//! What the node reports: its status, failovers, warnings, and who asked for what.

mod core_log;
pub(crate) mod follow_up;
pub(crate) mod metric_counters;
pub(crate) mod outage;
pub(crate) mod recorder;
pub(crate) mod samples;
pub(crate) mod trace;
pub(crate) mod warnings;
