//! Executes the node's actions. Each runs in its own task and reports its result to the node, which makes all
//! decisions.

pub(crate) mod address;
mod agents;
mod archiver;
pub(crate) mod backup;
pub(crate) mod binlog;
pub(crate) mod bootstrap;
pub(crate) mod client_outcomes;
mod commands;
mod commit_outcomes;
mod context;
pub(crate) mod copy;
mod disks;
pub(crate) mod drain;
pub(crate) mod duties;
pub(crate) mod host;
mod idle_readers;
pub(crate) mod installation;
mod log_rotation;
mod losses;
mod lost_replicas;
mod marker;
pub(crate) mod observer;
mod operation;
pub(crate) mod package_hold;
mod port_threads;
pub(crate) mod process;
mod questions;
mod read_only_admin;
pub(crate) mod rebuild;
mod rescue;
mod rescue_server;
pub(crate) mod sessions;
pub(crate) mod store;
pub(crate) mod thread_pool;
mod throttle;
pub(crate) mod xa_decisions;

pub(crate) use context::Context;

use address::ServiceAddress;
use archiver::Archiver;
use backup::Backup;
use binlog::DeadServer;
use commands::{Fencer, Reporter, hooks};
use disks::Disks;
use process::Process;
use rebuild::Rebuild;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use xenon_api::{Envelope, PATH_PEER};
use xenon_channel::{Link, StreamedAnswer};
use xenon_election::NodeId;
use xenon_node::{Action, ServedStream};

/// Messages to one peer that wait for the network.
const LINK_QUEUE: usize = 64;
/// A link that is idle for this long is dropped, because its peer is no longer a member.
const LINK_IDLE_MAX: Duration = Duration::from_secs(60);
/// How long the server may take to end sessions, or to set a variable.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(2);

/// Handles to running work that a later action may change or cancel.
pub(crate) struct Io {
    pub(crate) context: Arc<Context>,
    pub(crate) process: Process,
    pub(crate) address: ServiceAddress,
    /// Triggers an immediate observation of the server.
    pub(crate) observe: Arc<Notify>,
    pub(crate) dead: DeadServer,
    pub(crate) rebuild: Rebuild,
    /// The link to each peer, and the time of its last use.
    links: BTreeMap<NodeId, (Link, Instant)>,
    operation: Option<AbortHandle>,
    drain: Option<AbortHandle>,
    /// Ends the current purge after its running statement.
    is_purge_stopped: Arc<AtomicBool>,
    idle_readers: tokio::sync::watch::Sender<xenon_plan::IdleReaders>,
    disks: Disks,
    hook: Option<hooks::Running>,
    fencer: Fencer,
    pub(crate) reporter: Reporter,
    backup: Backup,
    archiver: Archiver,
}

impl Io {
    pub(crate) fn new(
        context: Arc<Context>,
        process: Process,
        address: ServiceAddress,
        observe: Arc<Notify>,
        dead: DeadServer,
        rebuild: Rebuild,
    ) -> Io {
        tokio::spawn(bootstrap::remove_leftovers(Arc::clone(&context)));
        tokio::spawn(port_threads::end_expired(Arc::clone(&context)));
        Io {
            process,
            address,
            observe,
            dead,
            rebuild,
            links: BTreeMap::new(),
            operation: None,
            drain: None,
            is_purge_stopped: Arc::default(),
            idle_readers: idle_readers::spawn(context.mysql_client.clone()),
            disks: Disks::default(),
            hook: None,
            fencer: Fencer::default(),
            reporter: Reporter::default(),
            backup: Backup::default(),
            archiver: Archiver::default(),
            context,
        }
    }

    /// Starts an action without waiting for it.
    pub(crate) fn carry_out(&mut self, action: Action) {
        let context = Arc::clone(&self.context);
        match action {
            Action::Send { to, envelope } => self.send(&to, &envelope),
            Action::Notify { node, request } => drop(tokio::spawn(agents::tell(context, node, request))),
            Action::SendFollowUps { leader, follow_up } => {
                tokio::spawn(agents::tell_leader(context, leader, follow_up));
            }
            Action::Throttle(step) => drop(tokio::spawn(throttle::run(context, step))),
            Action::HoldIdleReaders(wanted) => drop(self.idle_readers.send_replace(wanted)),
            Action::Observe => self.observe.notify_one(),
            Action::Operate { id, op, clear } => {
                let task = tokio::spawn(operation::run(id, *op, clear, context));
                self.operation = Some(task.abort_handle());
            }
            Action::AbortOperation => {
                if let Some(operation) = self.operation.take() {
                    operation.abort();
                }
            }
            Action::Query(question) => {
                tokio::spawn(questions::ask(context, question, self.process.pid()));
            }
            Action::StartMysqld { data_dir, agent_purges, offline } => {
                tokio::spawn(process::start(context, data_dir, agent_purges, offline));
            }
            Action::FindMysqld { data_dir } => drop(tokio::spawn(process::find(context, data_dir))),
            Action::WatchMysqld { every } => self.process.observe_every(every),
            Action::KillMysqld { pid } => self.process.end(pid, &context, true),
            Action::TerminateMysqld { pid } => self.process.end(pid, &context, false),
            Action::CloseIdle => context.mysql_client.close_idle(),
            Action::WatchDisk(target) => self.disks.watch(target, &context),
            Action::UnwatchDisk(dir) => self.disks.leave(&dir),
            Action::KillSessions { sessions, for_promotion } => {
                tokio::spawn(questions::end_sessions(context, sessions, for_promotion));
            }
            Action::SetMaxConnections(limit) => {
                tokio::spawn(async move {
                    if let Err(error) =
                        context.mysql_client.set_max_connections(limit, STATEMENT_TIMEOUT).await
                    {
                        tracing::warn!(%error, "max_connections could not be changed; retrying");
                    }
                });
            }
            Action::ClassifyTransactions { reading, paths, wanted, search } => {
                tokio::spawn(binlog::judge(context, reading, paths, wanted, search));
            }
            Action::FindTail { paths, set } => self.dead.find_tail(context, paths, set),
            Action::QuarantineTail { paths, why, old, new, evidence } => {
                self.dead.quarantine_tail(context, paths, why, old, new, evidence)
            }
            Action::TruncateBinlog => self.dead.cut_tail(context),
            Action::ForgetRewind => self.dead.forget(&context),
            Action::CheckLastShutdown(paths) => {
                drop(tokio::spawn(binlog::check_clean_shutdown(context, paths)))
            }
            Action::ChangeServerUuid { data_dir, server_uuid } => {
                tokio::spawn(binlog::rename(context, data_dir, server_uuid));
            }
            Action::Loss(action) => drop(tokio::spawn(losses::run(context, *action))),
            Action::CompareTables { leader, cluster, tables, patience } => {
                let request = copy::CompareRequest { leader, cluster, tables, patience };
                tokio::spawn(async move {
                    let compared = copy::compare(&context, request).await;
                    context.report(xenon_node::Input::Compared(compared)).await;
                });
            }
            Action::VerifyTables { round, order } => {
                tokio::spawn(async move {
                    let result = copy::verify_tables(&context, *order).await;
                    context.report(xenon_node::Input::TablesVerified { round, result }).await;
                });
            }
            Action::Rebuild { id, work, request } => self.rebuild.begin(context, id, work, *request),
            Action::AbortRebuild => self.rebuild.abandon(),
            Action::DryRun { request, caller } => {
                drop(tokio::spawn(rebuild::dry_run(context, request, caller)))
            }
            Action::Backup(request) => self.backup.begin(context, request),
            Action::Archive(round) => self.archiver.begin(context, round),
            Action::Drill { data_dir } => drop(tokio::spawn(store::drill::run(context, data_dir))),
            Action::CancelBackup => self.backup.cancel(),
            Action::RemoveBackup { number, to } => drop(tokio::spawn(backup::remove(context, number, to))),
            Action::DescribeDonor { request, caller } => {
                tokio::spawn(rebuild::describe_donor(context, *request, caller));
            }
            Action::ListBlockers { pause, target, history, dry_run_ports } => {
                tokio::spawn(agents::list_blockers(context, pause, target, history, dry_run_ports));
            }
            Action::DrainPorts { drain, ports, timeout_ms } => {
                let task = tokio::spawn(drain::drain_ports(context, drain, ports, timeout_ms));
                // The rounds of an aborted handover would disturb the new one.
                if let Some(earlier) = self.drain.replace(task.abort_handle()) {
                    earlier.abort();
                }
            }
            Action::LogIn { attempt, host, port, timeout, .. } => {
                tokio::spawn(agents::log_in(context, attempt, host, port, timeout));
            }
            Action::AskAgents { inquiry, nodes, request, timeout } => {
                tokio::spawn(agents::ask_all(context, inquiry, nodes, request, timeout));
            }
            Action::AskSources { own, servers } => {
                tokio::spawn(agents::ask_sources(context, own, servers));
            }
            Action::ForwardXaDecisions { leader, decisions } => {
                tokio::spawn(xa_decisions::forward(context, leader, decisions));
            }
            Action::ObservePrimaryTasks { source, known } => {
                tokio::spawn(duties::observe(context, source, known));
            }
            Action::Purge { within } => {
                self.is_purge_stopped = Arc::default();
                tokio::spawn(questions::purge(context, within, Arc::clone(&self.is_purge_stopped)));
            }
            Action::StopPurge => self.is_purge_stopped.store(true, Ordering::Relaxed),
            Action::SurveyMembers(request) => drop(tokio::spawn(host::survey(context, request))),
            Action::InspectNewcomers { newcomers, known } => {
                tokio::spawn(host::inspect(context, newcomers, known));
            }
            Action::CompareData { leader } => {
                tokio::spawn(host::compare_data(context, leader));
            }
            Action::Address(request) => self.address.on_request(request),
            Action::RunHook { command, environment, up, bound } => {
                let hook = hooks::Hook { command, environment, up, bound };
                self.hook = Some(hooks::spawn(
                    hook,
                    Arc::new(context.config_in_use()),
                    context.inputs.clone(),
                    self.hook.take(),
                ));
            }
            Action::Fence(action) => self.fencer.carry_out(context, action),
            Action::KillHook => {
                if let Some(hook) = self.hook.take() {
                    tokio::spawn(hook.supersede());
                }
            }
            // The driver executes these actions.
            Action::Save(_)
            | Action::WriteState(_)
            | Action::Answer { .. }
            | Action::Log { .. }
            | Action::Warn(_)
            | Action::Admin { .. }
            | Action::BeginTrace { .. }
            | Action::StoreReport(_)
            | Action::AmendReport { .. }
            | Action::ClosePorts
            | Action::AwaitDrain { .. }
            | Action::ListPinned { .. }
            | Action::Stream { .. } => {}
        }
    }

    fn send(&mut self, to: &NodeId, envelope: &Envelope) {
        let Ok(body) = serde_json::to_vec(envelope) else { return };
        let now = Instant::now();
        if !self.links.contains_key(to) {
            self.links.retain(|_, (_, used)| now.duration_since(*used) < LINK_IDLE_MAX);
        }
        let (link, used) = self.links.entry(to.clone()).or_insert_with(|| {
            (Link::spawn(self.context.client.clone(), to.as_str(), PATH_PEER, LINK_QUEUE), now)
        });
        *used = now;
        link.send(body.into());
    }

    /// Begins a stream for another agent.
    pub(crate) fn serve(&self, stream: ServedStream) -> StreamedAnswer {
        let context = Arc::clone(&self.context);
        let (writer, answer) = xenon_channel::stream();
        match stream {
            ServedStream::Tail(request) => {
                tokio::spawn(rescue_server::serve(context, request, writer));
            }
            ServedStream::Checksums { tables, is_requested } => {
                tokio::spawn(async move {
                    copy::serve_checksums(context.mysql_client.clone(), tables, is_requested, writer).await;
                    context.report(xenon_node::Input::ChecksumsServed).await;
                });
            }
            ServedStream::LockedChecksum { table, hold, is_requested } => {
                let mysql_client = context.mysql_client.clone();
                tokio::spawn(copy::serve_locked_checksum(mysql_client, table, hold, is_requested, writer));
            }
            ServedStream::Copy { to, method, throttle_mib_s, data_dir } => {
                let request = rebuild::Donation { to, method, throttle_mib_s, data_dir };
                tokio::spawn(rebuild::serve_copy(context, request, writer));
            }
        }
        answer
    }
}
