//! Arguments of work that goes from node to node, and of maintenance.

use super::Confirmed;
use crate::start_time::When;
use clap::{ArgGroup, Args, Subcommand, ValueHint};
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(crate) enum RollingCommand {
    /// Restart the servers of all nodes, one after the other, the primary's last.
    #[command(after_help = "Examples:\n  \
        xenoncli rolling restart --dry-run\n  \
        xenoncli rolling restart\n  \
        xenoncli rolling restart 192.168.0.13:8801\n\n\
        Each server must replicate and catch up before the next one restarts. The primary hands over before its \
        restart. The command stops at the first problem, and prints what is done and how to continue. Ctrl-C leaves \
        every server running.\n\n\
        --output json: one object at the end, \
        {\"ok\":\u{2026},\"message\":\u{2026},\"done\":[node],\"left\":[node]}; progress as lines on standard \
        error. With --dry-run {\"ok\":\u{2026},\"steps\":[text],\"hindrances\":[text],\"notes\":[text]}")]
    Restart(Confirmed<RollingRestartArguments>),
    /// Set global variables on all nodes, so that they outlast restarts.
    #[command(after_help = "Examples:\n  \
        xenoncli rolling set max_connections=500 --dry-run\n  \
        xenoncli rolling set max_connections=500 innodb_io_capacity=2000\n  \
        xenoncli rolling set innodb_buffer_pool_size=2G\n\n\
        The values are validated on every server first. Variables that take effect only at startup are persisted on \
        all nodes, followed by a rolling restart. Variables that the agents manage (read_only, semi-sync, \
        server_id) are refused.")]
    Set(Confirmed<RollingSetArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct RollingRestartArguments {
    /// Only the servers of these nodes; without it all.
    #[arg(value_name = "NODE", value_hint = ValueHint::Other)]
    pub(crate) nodes: Vec<String>,
    #[command(flatten)]
    pub(crate) pace: PaceArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RollingSetArguments {
    /// Each variable with its value, as in an option file. DEFAULT is the server's own value.
    #[arg(value_name = "VARIABLE=VALUE", required = true, value_parser = xenon_api::parse_setting)]
    pub(crate) settings: Vec<xenon_api::Assignment>,
    #[command(flatten)]
    pub(crate) pace: PaceArguments,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct PaceArguments {
    /// Show the steps and what is in their way, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// How long one server may take until it is back and has caught up, and what blocks the switchover until it ends.
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub(crate) wait: u64,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("window").required(true).args(["duration", "until", "ends"]))]
pub(crate) struct MaintenanceArguments {
    /// The node: its name, its host, or the endpoint of its agent; without it this host's.
    #[arg(value_name = "NODE", value_hint = ValueHint::Other)]
    pub(crate) node: Option<String>,
    #[command(flatten)]
    pub(crate) time: EndArguments,
    /// End it now.
    #[arg(long = "end", conflicts_with = "wait")]
    pub(crate) ends: bool,
    /// Wait up to this long for what blocks the switchover, if the node leads.
    #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=3600))]
    pub(crate) wait: u64,
}

/// When something ends by itself.
#[derive(Debug, Args)]
pub(crate) struct EndArguments {
    /// How long: 30m, 2h or 1d.
    #[arg(long = "for", value_name = "TIME", value_parser = crate::local_time::duration, conflicts_with = "until")]
    pub(crate) duration: Option<Duration>,
    /// Until when: 15:00, 'tomorrow 04:00' or 2026-11-29T04:00:00+01:00, at most 30 days from now.
    #[arg(long, value_name = "TIME", value_parser = crate::start_time::parse)]
    pub(crate) until: Option<When>,
}

impl EndArguments {
    /// Milliseconds since 1970.
    pub(crate) fn unix_ms(&self) -> Option<u64> {
        let span = self.duration.map(|span| u64::try_from(span.as_millis()).unwrap_or(u64::MAX));
        let after = span.map(|ms| crate::local_time::now_ms().saturating_add(ms));
        after.or(self.until.as_ref().map(When::unix_ms))
    }
}
