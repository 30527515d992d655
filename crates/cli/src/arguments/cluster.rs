//! Arguments of `xenoncli cluster …`.

use super::{Confirmed, EndArguments, FormatArguments};
use crate::commands::events::LogArguments;
use clap::{Args, Subcommand, ValueEnum, ValueHint};
use std::path::PathBuf;
use xenon_election::Rejoin;

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Add nodes to the cluster; on a fresh node, form a new cluster with them.
    #[command(after_help = "Example, on one of three fresh nodes:\n  \
        xenoncli cluster add 192.168.0.12:8801,192.168.0.13:8801\n\n\
        The command is safe to repeat.\n\n\
        If the servers' data differs and only one has databases, the cluster starts with its data, and the others \
        are rebuilt from it. If several have databases, choose one with --keep.")]
    Add(AddArguments),
    /// Add nodes that only replicate: they never vote, acknowledge or lead.
    #[command(after_help = "Example:\n  xenoncli cluster addidle 192.168.0.14:8801")]
    Addidle(ChangeArguments),
    /// Remove nodes from the cluster.
    #[command(after_help = "Example:\n  xenoncli cluster remove 192.168.0.13:8801")]
    Remove(ChangeArguments),
    /// Remove idle nodes from the cluster.
    #[command(after_help = "Example:\n  xenoncli cluster removeidle 192.168.0.14:8801")]
    Removeidle(ChangeArguments),
    /// Add and remove nodes until the cluster has exactly the listed members.
    #[command(after_help = "Example:\n  \
        xenoncli cluster resize 192.168.0.11:8801,192.168.0.12:8801,192.168.0.13:8801\n\n\
        Missing nodes are added first, even if they do not run yet. Unlisted members are removed one at a time, \
        and only while the remaining members are healthy. An unlisted primary switches over first.\n\n\
        The command is safe to repeat. It needs no local agent, but one listed node must be a running member.")]
    Resize(Confirmed<ResizeArguments>),
    /// Suspend elections and failovers until resumed, for work on the network or on all agents.
    #[command(after_help = "Examples:\n  \
        xenoncli cluster pause\n  \
        xenoncli cluster pause --for 2h\n\n\
        While paused, a failed primary is restarted in place, and no replica takes over. A leader that loses its \
        lease does not step down. The leader ends a timed pause. If there is no primary at that time, the pause \
        lasts until xenoncli cluster resume.")]
    Pause(EndArguments),
    /// Resume elections and failovers after a pause.
    #[command(after_help = "Example:\n  \
        xenoncli cluster resume\n\n\
        Without a leader only this node resumes, so run the command on the node that should become the primary.")]
    Resume,
    /// Let the new leader accept writes although the old primary is not fenced.
    #[command(
        after_help = "Example, after you have checked that the old primary's host is off or isolated:\n  \
        xenoncli cluster skip-fencing\n\n\
        The command applies to the current failover only."
    )]
    SkipFencing,
    /// Compare every replica's tables with the primary's, while clients write.
    #[command(after_help = "Examples:\n  \
        xenoncli cluster compare\n  \
        xenoncli cluster compare shop orders items\n\n\
        Both servers read every row. The exit code is 0 only if all tables were compared and are the same.")]
    Compare {
        /// Compare only this database.
        #[arg(value_hint = ValueHint::Other)]
        database: Option<String>,
        /// Compare only these tables of the database.
        #[arg(value_hint = ValueHint::Other)]
        tables: Vec<String>,
    },
    /// Set a node's priority, or the cluster's rebuild policy.
    #[command(after_help = "Examples, to make a node the last choice for primary, and to undo that:\n  \
        xenoncli cluster set 192.168.0.13:8801 --priority 0\n  \
        xenoncli cluster set 192.168.0.13:8801 --priority default\n\n\
        To turn automatic rebuilds off and on:\n  \
        xenoncli cluster set --rejoin ask\n  \
        xenoncli cluster set --rejoin auto")]
    Set {
        /// Name, host or endpoint of the node.
        #[arg(value_name = "NODE", value_hint = ValueHint::Other, requires = "priority")]
        node: Option<String>,
        /// Priority from 0 to 100. The highest wins among equally up-to-date nodes. A node with 0 leads only if no
        /// other has the latest transactions, and then hands over. `default` restores the node's raft.priority.
        #[arg(long, value_name = "N|default", value_parser = priority, requires = "node", required_unless_present = "rejoin")]
        priority: Option<Priority>,
        /// Policy for a node with lost data or errant transactions: `auto` rebuilds it, and `ask` waits for an
        /// operator.
        #[arg(long, value_enum, value_name = "auto|ask", conflicts_with = "node")]
        rejoin: Option<RejoinArgument>,
    },
    /// Search the events that the agents have stored on disk.
    #[command(after_help = "Examples:\n  \
        xenoncli cluster log --start-datetime '2020-01-01 10:00:00' --stop-datetime '2020-01-01 11:00:00'\n  \
        xenoncli cluster log --grep disk\n\n\
        Each agent keeps its last events on disk, at most 16 MiB of them.")]
    Log(LogArguments),
    /// Show each node's Raft state, server and replication.
    #[command(after_help = "Example:\n  \
        xenoncli cluster status\n\n\
        Warnings appear below the table, on standard error. A node that does not answer within a second is \
        UNKNOW.\n\n\
        status json:    {\"status\":[{id, raft, mysqld-info, monitor-info, backup-info, mysql-info, slave-info, \
        myleader}]}, all values are strings\n\
        --output json:  the same, and for each node detail (the full status, or null) and error (why there is no \
        detail, or null); server has the state of a mysqld whose agent is down")]
    Status(FormatArguments),
    /// Show each node's GTID sets.
    #[command(after_help = "Example:\n  \
        xenoncli cluster gtid\n\n\
        gtid json:      {\"gtid\":[{id, raft, mysql, executed-gtid-set, retrieved-gtid-set}]}\n\
        --output json:  the same, and for each node detail (the full status, or null) and error (why there is no \
        detail, or null)")]
    Gtid(FormatArguments),
    /// Show each node's replication position, lag and errors.
    #[command(after_help = "Example:\n  \
        xenoncli cluster mysql\n\n\
        json: {\"mysql\":[{id, raft, mysql, option, master-log-file-pos, io-sql-running, seconds-behind, \
        last-error}]}, all values are strings. --output json adds detail (the full status) and error (why a node \
        did not answer)")]
    Mysql(FormatArguments),
    /// Show each node's election counters.
    #[command(after_help = "Example:\n  \
        xenoncli cluster raft\n\n\
        json: {\"raft\":[{id, raft, idle-count, leader-promotes, leader-degrades, leader-get-heartbeats, \
        leader-get-votes, candidate-promotes, candidate-degrades, raft-mysql, state-uptimes}]}, all values are \
        strings. --output json adds detail (the full status) and error (why a node did not answer)")]
    Raft(FormatArguments),
    /// Show each agent's state, settings and uptime.
    #[command(after_help = "Example:\n  \
        xenoncli cluster xenon\n\n\
        json: {\"xenon\":[{id, status, config, uptimes}]}, all values are strings. --output json adds detail (the \
        full status) and error (why a node did not answer)")]
    Xenon(FormatArguments),
}

/// The value of `--rejoin`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RejoinArgument {
    Auto,
    Ask,
}

impl From<RejoinArgument> for Rejoin {
    fn from(word: RejoinArgument) -> Self {
        match word {
            RejoinArgument::Auto => Rejoin::Auto,
            RejoinArgument::Ask => Rejoin::Ask,
        }
    }
}

/// The value of `--priority`. `None` restores the priority in the node's configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Priority(pub(crate) Option<u32>);

fn priority(text: &str) -> Result<Priority, String> {
    if text.eq_ignore_ascii_case("default") {
        return Ok(Priority(None));
    }
    match text.parse() {
        Ok(number @ 0..=100) => Ok(Priority(Some(number))),
        _ => Err("a number from 0 (last resort) to 100, or `default`".to_owned()),
    }
}

#[derive(Debug, Args)]
pub(crate) struct SwitchoverArguments {
    /// Name, host or endpoint of the new primary. The default is the best candidate.
    #[arg(value_name = "NODE", value_hint = ValueHint::Other)]
    pub(crate) node: Option<String>,
    /// Show the plan and the blockers, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Wait up to this long for blockers to end.
    #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = crate::arguments::time::seconds(0..=3600))]
    pub(crate) wait: u64,
    /// Schedule the switchover for 04:00, 'tomorrow 04:00', 2026-11-29T04:00:00+01:00 or +10m, at most 30 days ahead.
    /// The leader stores the schedule, and the command returns immediately.
    #[arg(long, value_name = "TIME", conflicts_with = "dry_run", value_parser = crate::arguments::time::future)]
    pub(crate) at: Option<crate::arguments::time::When>,
    /// Cancel the scheduled switchover.
    #[arg(long, conflicts_with_all = ["node", "dry_run", "wait", "at"])]
    pub(crate) cancel: bool,
    /// Skip the checks for blockers, for data that was written with sql_log_bin=0, and for accounts that could not log in.
    #[arg(long, requires = "node", conflicts_with_all = ["dry_run", "wait", "at", "cancel", "site"])]
    pub(crate) force: bool,
    /// Make this site the active one: move the votes and the primary there.
    #[arg(long, value_name = "SITE", conflicts_with_all = ["node", "at", "cancel"])]
    pub(crate) site: Option<String>,
    /// Accept a site with a single server, whose commits wait for no replica.
    #[arg(long, requires = "site")]
    pub(crate) without_replica: bool,
}

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    #[command(flatten)]
    pub(crate) change: ChangeArguments,
    /// Start the new cluster with this node's data: the others are rebuilt from it, and their old data is kept aside.
    #[arg(long, value_name = "NODE", value_hint = ValueHint::Other)]
    pub(crate) keep: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ChangeArguments {
    /// Endpoints of agents, such as 192.168.0.12:8801,192.168.0.13:8801; members also by name or host.
    #[arg(required = true, value_name = "NODE,…", value_hint = ValueHint::Other)]
    pub(crate) nodes: Vec<String>,
    /// Return once the change is accepted, without waiting for the nodes.
    #[arg(long)]
    pub(crate) no_wait: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ResizeArguments {
    /// Endpoints of all wanted members, including idle nodes and a witness; current members also by name or host.
    #[arg(required = true, value_name = "NODE,…", value_hint = ValueHint::Other)]
    pub(crate) nodes: Vec<String>,
    /// Remove the unlisted members, but add none.
    #[arg(long)]
    pub(crate) remove_only: bool,
    /// Timeout for the whole change, including the wait for healthy members.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = crate::arguments::time::seconds(1..=3600))]
    pub(crate) wait: u64,
    /// For deployment tools: a file with the endpoints that are deployed now. If it is missing or lists the same nodes,
    /// the timeout is at most 10 s, and a failure is only a warning.
    #[arg(long, value_name = "FILE")]
    pub(crate) deployed: Option<PathBuf>,
    /// For the Helm chart: a file that describes the rollout that follows. The command fails if that would change a fixed
    /// value, or cost a working cluster its quorum.
    #[arg(long, value_name = "FILE")]
    pub(crate) rollout: Option<PathBuf>,
}
