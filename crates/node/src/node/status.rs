//! The status of this node.

use crate::Node;
use crate::context::server_context;
use std::fmt::Display;
use std::path::Path;
use xenon_api::{
    BackupStatus, Explanation, JobKind, JobStatus, MemberStatus, MysqlStatus, MysqldStatus, NodeExplanation,
    NodeStatus, ReplicationStatus,
};
use xenon_config::Config;
use xenon_election::{Explained, ExplainedNode, NodeId, Rejoin};
use xenon_plan::observation::{ReceiverState, Replication};
use xenon_plan::rebuild::Phase;

impl Node {
    /// The status of this node.
    pub fn status(&self) -> NodeStatus {
        let record = self.core.record();
        let config = record.config.as_ref();
        let repair = self.repair();
        let (warnings, kept_back) = self.in_maintenance(self.warnings(repair.is_some()));
        NodeStatus {
            id: self.core.id().clone(),
            name: self.config.server.name.clone(),
            cluster_name: self.config.server.cluster_name.clone(),
            state: self.core.state().word().to_owned(),
            view_id: record.term,
            epoch_id: config.map_or(0, |config| config.id.version),
            cluster: config.map(|config| config.cluster),
            leader: self.core.leader().cloned(),
            members: config.map_or_else(Vec::new, |config| {
                config
                    .members
                    .iter()
                    .map(|(id, member)| MemberStatus {
                        id: id.clone(),
                        standing: member.standing,
                        priority: member.priority,
                        witness: member.witness,
                        name: member.name.as_deref().map(str::to_owned),
                    })
                    .collect()
            }),
            mysqld: self.mysqld_status(),
            mysql: self.mysql_status(),
            backup: self.backup_status(),
            job: self.job_status(),
            gives: self.rebuild.gives(self.now),
            agents_down: self.absent.found().to_vec(),
            planned_switchover: self.scheduled_switchover.planned().cloned(),
            maintenance: self.all_maintenance(),
            kept_back,
            possible_loss: record.possible_loss.as_ref().map(|possible_loss| possible_loss.reason.clone()),
            rejoin: config.map(|config| config.rejoin).unwrap_or_default(),
            counters: self.counters,
            unfit: self.core.unfit(),
            errant: record.errant.clone(),
            doing: self.server.doing().to_vec(),
            warnings,
            repair,
            purge: self.purge.status(self.server.observed()),
            holds_binlogs: self.holds_binlogs(),
            service_address: self.address.status(),
            outage: self.outage(),
            last_promotion: self.last_promotion.clone(),
            config_path: self.agent.config_path.clone(),
            settings: settings(&self.config),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            pid: self.agent.pid,
            uptime_s: self.now.duration_since(self.agent.began).as_secs(),
            state_uptime_s: self.now.duration_since(self.state.1).as_secs(),
        }
    }

    /// Why each node leads, may lead, or may not.
    pub(crate) fn explanation(&self) -> Explanation {
        let Explained { nodes, mut cluster, next } = self.core.explain();
        if let Some(config) = &self.core.record().config {
            let word = config.rejoin.word();
            cluster.push(match config.rejoin {
                Rejoin::Auto => {
                    format!(
                        "nodes that cannot come back as they are get rebuilt automatically (rejoin: {word})"
                    )
                }
                Rejoin::Ask => {
                    format!("nodes that cannot come back as they are wait for an operator (rejoin: {word})")
                }
            });
        }
        cluster.extend(self.leaderless.warning.clone());
        cluster.extend(self.missing_majority());
        let heard = |id: &NodeId| {
            self.peers
                .heard()
                .get(id)
                .map(|at| u64::try_from(self.now.duration_since(*at).as_millis()).unwrap_or(u64::MAX))
        };
        let nodes = nodes.into_iter().map(|ExplainedNode { node, leads, may_lead, mut why }| {
            let down = self.absent.found().iter().find(|down| down.node == node);
            why.extend(down.map(|down| down.words().to_owned()));
            let repair = if node == *self.core.id() { self.repair() } else { None };
            NodeExplanation { heard_ms_ago: heard(&node), node, leads, may_lead, why, repair }
        });
        Explanation { by: self.core.id().clone(), nodes: nodes.collect(), cluster, next }
    }

    /// Warnings of plans, of elections and of the agent. Of a server whose data is being replaced (`repaired`) only
    /// those that will still hold afterwards.
    fn warnings(&self, repaired: bool) -> Vec<String> {
        let record = self.core.record();
        let degraded = self
            .core
            .degraded()
            .map(|why| format!("{}{why}; commits wait for no replica", NodeStatus::DEGRADED));
        let possible_loss = record.possible_loss.as_ref().filter(|_| !repaired).map(|possible_loss| {
            let until = if possible_loss.rows { "it is rebuilt" } else { "it has caught up with a leader" };
            format!("{}: its vote counts only when all voters vote, until {until}", possible_loss.reason)
        });
        let paused = self.core.is_paused().then(|| {
            let what = "nobody is elected, whatever happens (end it: xenoncli cluster resume)";
            // Only the leader keeps the end.
            let until =
                self.pause_end.until_unix_ms().map(|at| format!(" until {}", (self.agent.calendar)(at)));
            format!("{}{}: {what}", NodeStatus::PAUSED, until.unwrap_or_default())
        });
        let rebuild = self.rebuild.auto.warning().filter(|_| !repaired);
        let (http, not_reached) = (self.outside.http.clone(), self.outside.not_reached.clone());
        // What keeps the new data from following is for an operator.
        let is_of_its_data = !repaired || self.rebuild.phase() == Some(Phase::Follow);
        let of_server = self.server.warnings().iter().filter(|_| is_of_its_data).cloned();
        let of_server = of_server.chain(self.duties.warnings(self.now_ms()));
        let lasting = of_server.chain(self.purge.warnings()).chain(self.address.warnings());
        let planned = self.scheduled_switchover.warning(self.now);
        let compared = self.comparisons.warning(self.core.id());
        let start_command = self.address.start_command_warning();
        let leaderless = self.leaderless.warning.clone();
        [
            not_reached,
            leaderless,
            degraded,
            possible_loss,
            paused,
            rebuild,
            http,
            planned,
            compared,
            start_command,
        ]
        .into_iter()
        .flatten()
        .chain(self.majority_warnings())
        .chain(self.core.too_old_to_follow())
        .chain(lasting)
        .collect()
    }

    /// The warnings, and those that are kept back while this node is in maintenance: not what concerns all nodes.
    fn in_maintenance(&self, warnings: Vec<String>) -> (Vec<String>, Vec<String>) {
        let is_shown = |warning: &String| {
            NodeStatus::is_mode(warning) || self.leaderless.warning.as_ref() == Some(warning)
        };
        match self.own_maintenance().is_some() && !self.leads() {
            true => warnings.into_iter().partition(is_shown),
            false => (warnings, Vec::new()),
        }
    }

    /// What this node does by itself to get sound data again, or is about to do: nobody is to do that by hand
    /// meanwhile.
    fn repair(&self) -> Option<String> {
        let job = self
            .rebuild
            .job
            .as_ref()
            .filter(|job| job.is_active())
            .map(|job| job.status(self.now).sentence());
        job.or_else(|| self.announced_rebuild())
    }

    /// In the words of the Go tool's table.
    fn backup_status(&self) -> BackupStatus {
        let Some(job) = self.job_status() else {
            return BackupStatus { state: "NONE".to_owned(), last_error: String::new() };
        };
        let state = match job.kind {
            _ if !job.is_active() => "NONE",
            JobKind::Backup => "BACKUPING",
            JobKind::Rebuild => "REBUILDING",
            JobKind::Restore => "RESTORING",
        };
        BackupStatus { state: state.to_owned(), last_error: job.last_error }
    }

    /// The one under way, else the one that began last.
    fn job_status(&self) -> Option<JobStatus> {
        let jobs = [self.rebuild.job.as_ref().map(|job| job.status(self.now)), self.backups.status()];
        jobs.into_iter().flatten().max_by_key(|job| (job.is_active(), job.started_unix_ms))
    }

    fn mysqld_status(&self) -> MysqldStatus {
        let server = &self.server;
        MysqldStatus {
            running: server.is_running(),
            pid: server.mysqld().and_then(|mysqld| u32::try_from(mysqld.pid).ok()),
            monitor: server.is_monitored(),
            last_error: server.mysqld_error().to_owned(),
            starts: server.starts(),
        }
    }

    fn mysql_status(&self) -> MysqlStatus {
        let address = format!("{}:{}", self.config.replication_host(), self.config.mysql.port);
        let last_error = self.server.observe_error().to_owned();
        let Some(server) = self.server.observed() else {
            return MysqlStatus { address, last_error, ..MysqlStatus::default() };
        };
        let cluster = self.core.record().config.as_ref().map(|config| config.cluster);
        MysqlStatus {
            alive: last_error.is_empty() && self.server.health().cannot_serve().is_none(),
            writable: self.server.takes_writes(server),
            address,
            version: server.version.clone(),
            server_uuid: Some(server.server_uuid),
            executed: server.executed.clone(),
            purged: server.purged.clone(),
            marker: cluster.and_then(|cluster| server.received().last_number(&cluster)).unwrap_or(0),
            binlog_file: server.binlog_file.clone(),
            binlog_position: server.binlog_position,
            replication: server.replication.as_ref().map(|replication| ReplicationStatus {
                source: self.server.name_of_source(&server_context!(self), &replication.source),
                left_out: [replication.left_out.as_str(), server.passes_over.as_str()]
                    .into_iter()
                    .filter(|setting| !setting.is_empty())
                    .collect::<Vec<_>>()
                    .join(", "),
                ..replication_status(replication)
            }),
            semi_sync_source: server
                .semi_sync_source
                .map(|source| (source.enabled, source.wait_for_replicas, source.clients)),
            semi_sync_replica: server.semi_sync_replica.map(|replica| replica.enabled),
            last_error,
        }
    }
}

fn replication_status(replication: &Replication) -> ReplicationStatus {
    let last_error = if replication.applier_error.is_empty() {
        replication.receiver_error.clone()
    } else {
        replication.applier_error.clone()
    };
    ReplicationStatus {
        source: replication.source.to_string(),
        io_running: replication.receiver == ReceiverState::Running,
        sql_running: replication.applier_running,
        retrieved: replication.retrieved.clone(),
        source_log_file: replication.source_log_file.clone(),
        read_source_log_pos: replication.read_source_log_pos,
        seconds_behind: replication.seconds_behind,
        lag_us: replication.lag_us,
        left_out: replication.left_out.clone(),
        last_error,
    }
}

/// The thirteen that the Go tool shows, by its names.
fn settings(config: &Config) -> String {
    let Config { raft, mysql, backup, .. } = config;
    let folder = backup.backupdir.as_deref().unwrap_or(Path::new(""));
    let list: [(&str, &dyn Display); 13] = [
        ("LogLevel", &config.log.level),
        ("BackupDir", &folder.display()),
        ("BackupIOPSLimits", &backup.backup_iops_limits),
        ("XtrabackupBinDir", &backup.xtrabackup_bindir.display()),
        ("MysqldBaseDir", &mysql.basedir.display()),
        ("MysqldDefaultsFile", &mysql.defaults_file.display()),
        ("Mysql", &format!("{}:{}", mysql.host, mysql.port)),
        ("MysqlReplUser", &config.replication.user),
        ("MysqlPingTimeout", &mysql.ping_timeout_ms),
        ("RaftDataDir", &raft.meta_datadir.display()),
        ("RaftHeartbeatTimeout", &raft.heartbeat_timeout_ms),
        ("RaftElectionTimeout", &raft.election_timeout_ms),
        ("RaftRPCRequestTimeout", &config.rpc.request_timeout_ms),
    ];
    list.iter().map(|(name, value)| format!("{name}:[{value}]\n")).collect()
}
