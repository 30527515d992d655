//! Arguments of rolling operations and maintenance windows.

use super::Confirmed;
use crate::arguments::time::When;
use clap::{ArgGroup, Args, Subcommand, ValueHint};
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(crate) enum RollingCommand {
    /// Restart mysqld on all nodes, one at a time, with the primary last.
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
    /// Set and persist global variables on all nodes.
    #[command(after_help = "Examples:\n  \
        xenoncli rolling set max_connections=500 --dry-run\n  \
        xenoncli rolling set max_connections=500 innodb_io_capacity=2000\n  \
        xenoncli rolling set innodb_buffer_pool_size=2G\n\n\
        The values are validated on every server first. Variables that take effect only at startup are persisted on \
        all nodes, followed by a rolling restart. Variables that the agents manage (read_only, semi-sync, \
        server_id) are refused.")]
    Set(Confirmed<RollingSetArguments>),
    /// Move all servers to the version that is installed on their hosts, with the primary last.
    #[command(after_help = "Examples:\n  \
        xenoncli rolling upgrade --dry-run\n  \
        xenoncli rolling upgrade\n  \
        xenoncli rolling upgrade --site west\n\n\
        Install the packages on every host first. The command refuses a downgrade, a skipped series, options that the new \
        version rejects, and accounts that it would lock out. It restarts only the servers that need it, and waits for \
        the upgrade of their system tables. It is safe to repeat. The output is that of rolling restart.")]
    Upgrade(Confirmed<RollingUpgradeArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct RollingUpgradeArguments {
    /// Upgrade only the servers of this site. A new series begins with the standby site.
    #[arg(long, value_name = "SITE", value_hint = ValueHint::Other)]
    pub(crate) site: Option<String>,
    #[command(flatten)]
    pub(crate) pace: RollingOptions,
}

#[derive(Debug, Args)]
pub(crate) struct RollingRestartArguments {
    /// Nodes to restart. The default is all nodes.
    #[arg(value_name = "NODE", value_hint = ValueHint::Other)]
    pub(crate) nodes: Vec<String>,
    #[command(flatten)]
    pub(crate) pace: RollingOptions,
}

#[derive(Debug, Args)]
pub(crate) struct RollingSetArguments {
    /// Variables to set, such as max_connections=500. Sizes accept K, M and G, and DEFAULT selects the server's
    /// default.
    #[arg(value_name = "VARIABLE=VALUE", required = true, value_parser = xenon_api::parse_setting)]
    pub(crate) settings: Vec<xenon_api::Assignment>,
    #[command(flatten)]
    pub(crate) pace: RollingOptions,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct RollingOptions {
    /// Show the steps and any blockers, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Timeout for each server to restart and catch up, and for switchover blockers to clear.
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = crate::arguments::time::seconds(1..=3600))]
    pub(crate) wait: u64,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("window").required(true).args(["duration", "until", "ends"]))]
pub(crate) struct MaintenanceArguments {
    /// Name, host or endpoint of the node. The default is this host's node.
    #[arg(value_name = "NODE", value_hint = ValueHint::Other)]
    pub(crate) node: Option<String>,
    #[command(flatten)]
    pub(crate) time: EndArguments,
    /// End the maintenance now.
    #[arg(long = "end", conflicts_with = "wait")]
    pub(crate) ends: bool,
    /// If the node is the primary, wait up to this long for switchover blockers to clear.
    #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = crate::arguments::time::seconds(0..=3600))]
    pub(crate) wait: u64,
}

/// The end time of a maintenance window or a pause.
#[derive(Debug, Args)]
pub(crate) struct EndArguments {
    /// Duration, such as 30m, 2h or 1d.
    #[arg(long = "for", value_name = "TIME", value_parser = crate::arguments::time::duration, conflicts_with = "until")]
    pub(crate) duration: Option<Duration>,
    /// End time, such as 15:00, 'tomorrow 04:00' or 2026-11-29T04:00:00+01:00, at most 30 days ahead.
    #[arg(long, value_name = "TIME", value_parser = crate::arguments::time::future)]
    pub(crate) until: Option<When>,
}

impl EndArguments {
    /// Milliseconds since 1970.
    pub(crate) fn unix_ms(&self) -> Option<u64> {
        let span = self.duration.map(|span| u64::try_from(span.as_millis()).unwrap_or(u64::MAX));
        let after = span.map(|ms| xenon_host::unix_ms().saturating_add(ms));
        after.or(self.until.as_ref().map(When::unix_ms))
    }
}
