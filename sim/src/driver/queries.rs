//! Answers the node's queries other than observations, as in `crates/agent/src/io/questions.rs`.

use super::observer::connection_error;
use crate::mutants::Mutant;
use crate::world::World;
use crate::world::queue::MS;
use std::path::PathBuf;
use std::time::Duration;
use xenon_election::NodeId;
use xenon_gtid::GtidSet;
use xenon_node::{Input, Query};
use xenon_plan::{
    AcknowledgingList, AcknowledgingReplica, Committing, LogPaths, Purged, ServerPaths, SqlError,
};

/// The data directory of every server.
pub(crate) const DATA_DIR: &str = "/data";

impl World {
    pub(super) fn log_in(&mut self, at: usize, attempt: u64, node: &NodeId, timeout: Duration) {
        let after_ms = u64::try_from(timeout.as_millis()).unwrap_or(0);
        let result = self.login_result(at, node, after_ms);
        let delay_ms = if matches!(result, Err(SqlError::Timeout { .. })) { after_ms } else { 3 };
        self.send_input(at, delay_ms * MS, Input::LoggedIn { attempt, result });
    }

    fn login_result(&self, at: usize, node: &NodeId, after_ms: u64) -> Result<(), SqlError> {
        if self.setup.mutant == Some(Mutant::TrustLogins) {
            return Ok(());
        }
        let what = "connecting".to_owned();
        let target = self.nodes.iter().find(|target| target.id == *node);
        let reached =
            target.filter(|it| it.host_up && it.mysqld.answers() && self.network.connects(at, it.at));
        match reached.map(|target| &target.mysqld) {
            None => Err(SqlError::Timeout { what, after_ms }),
            Some(server) if server.lacks_threads => {
                let message = "Can't create a new thread".to_owned();
                Err(SqlError::Server { what, code: 1135, state: "HY000".to_owned(), message })
            }
            Some(server) if server.is_full => Err(SqlError::TooManyConnections { what, code: 1040 }),
            Some(_) => Ok(()),
        }
    }

    pub(super) fn ask(&mut self, at: usize, question: Query) {
        let (server, began) = (&self.nodes[at].mysqld, self.host_clock(at, self.now));
        if !server.accepts_agent() {
            let error = connection_error(server);
            let answer = match question {
                // The node repeats these queries.
                Query::ServerPaths | Query::Logs | Query::AutoIncrements => return,
                Query::Committing => Input::Committing { began, found: Committing::default() },
                Query::SpaceWaiters => Input::Woken(Err(error)),
                Query::PersistStartup => Input::StartupPersisted(Err(error)),
                Query::SemiSyncReplicas => Input::SemiSyncReplicas { began, result: Err(error) },
                Query::Connections => Input::Connections(Err(error)),
                Query::UnsafeTables { round } => Input::UnsafeTables { round, result: Err(error) },
                Query::ApplierTables => Input::ApplierTables(Vec::new()),
                Query::Clone(_) => Input::CloneChecked(Err(error)),
                Query::Locks => Input::Locks(Err(error)),
                Query::EndedCleanly(_) => Input::EndedCleanly(server.ended_cleanly),
                Query::LastShutdown { start, .. } => {
                    Input::LastShutdown { start, has_shut_down: server.ended_cleanly }
                }
            };
            return self.send_input(at, 2 * MS, answer);
        }
        let answer = match question {
            Query::ServerPaths => {
                let paths = ServerPaths {
                    data: PathBuf::from(DATA_DIR),
                    binlog: Some(PathBuf::from(DATA_DIR)),
                    ..ServerPaths::default()
                };
                Input::ServerPaths {
                    paths: Box::new(paths),
                    disks: vec![PathBuf::from(DATA_DIR)],
                    as_root: false,
                }
            }
            Query::Logs => Input::Logs(Box::new(LogPaths {
                data_dir: PathBuf::from(DATA_DIR),
                binlog_index: Some(PathBuf::from("/data/binlog.index")),
                relay_log_index: PathBuf::from(format!("/data/host{}-relay.index", server.renames)),
                log_replica_updates: true,
                follows: server.channel.is_some(),
                purged: if server.is_mariadb { GtidSet::new() } else { server.purged.clone() },
                server_uuid: Some(server.uuid),
            })),
            Query::Committing => {
                let sessions = server.waiting.iter().map(|waiting| waiting.index as u64).collect();
                Input::Committing { began, found: Committing { sessions, locked_out: false } }
            }
            Query::SpaceWaiters => Input::Woken(Ok(0)),
            Query::PersistStartup => Input::StartupPersisted(Ok(Vec::new())),
            Query::SemiSyncReplicas => {
                let under_way = server.under_way();
                let replicas = self.acknowledging(at);
                let replicas = replicas.into_iter().map(|(session, replica)| AcknowledgingReplica {
                    session,
                    server_uuid: self.nodes[replica].mysqld.uuid,
                    host: crate::schedule::text::name(replica),
                });
                let list = AcknowledgingList { now_ms: 0, replicas: replicas.collect(), under_way };
                Input::SemiSyncReplicas { began, result: Ok(list) }
            }
            Query::Connections => Input::Connections(Err(connection_error(server))),
            Query::ApplierTables => Input::ApplierTables(Vec::new()),
            // The simulated applier has no parallel workers, so there is nothing to report.
            Query::Clone(_) => return,
            Query::UnsafeTables { round } => {
                let table = self.schedule.myisam.then(|| ("app".to_owned(), "myisam".to_owned()));
                let result = Ok(table.into_iter().collect());
                return self.send_input(at, 2 * MS, Input::UnsafeTables { round, result });
            }
            Query::AutoIncrements => return,
            Query::Locks => Input::Locks(Ok(Vec::new())),
            Query::EndedCleanly(_) => Input::EndedCleanly(server.ended_cleanly),
            Query::LastShutdown { start, .. } => {
                Input::LastShutdown { start, has_shut_down: server.ended_cleanly }
            }
        };
        let delay = self.rng.skewed(MS / 2, 5 * MS);
        self.send_input(at, delay, answer);
    }

    /// Purges binlogs. Each simulated file holds one transaction, and the newest files stay.
    pub(super) fn purge(&mut self, at: usize, within: Option<&GtidSet>) {
        let server = &mut self.nodes[at].mysqld;
        if !server.accepts_agent() {
            let error = connection_error(server);
            return self.send_input(at, MS, Input::Purged(Box::new(Err(error))));
        }
        let (before, all) = (server.purged_until, server.executed.clone());
        let within = if self.setup.mutant == Some(Mutant::PurgeWhatOthersLack) { Some(&all) } else { within };
        let last = server.committed.saturating_sub(3);
        while let Some(within) = within
            && server.purged_until < last
            && within.contains(&server.binlog[server.purged_until].gtid)
        {
            let gtid = server.binlog[server.purged_until].gtid;
            server.purged.insert(gtid);
            server.purged_until += 1;
        }
        let now_purged: GtidSet =
            server.binlog[before..server.purged_until].iter().map(|tx| tx.gtid).collect();
        let files = (server.purged_until - before) as u64;
        let purged = Purged { files, first_left: server.purged_until.to_string(), ..Purged::default() };
        self.check_purge(at, &now_purged);
        self.send_input(at, 2 * MS, Input::Purged(Box::new(Ok(purged))));
    }
}
