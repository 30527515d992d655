//! Executes the node's actions on the simulated host.

use super::ReplyTo;
use super::observer::connection_error;
use crate::schedule::text::node_of;
use crate::world::World;
use crate::world::queue::{Event, MS};
use std::net::{IpAddr, Ipv4Addr};
use xenon_api::{Envelope, Reply, Request};
use xenon_election::NodeId;
use xenon_node::{Action, FollowUp, Input, StateWrite};
use xenon_plan::HostError;

impl World {
    pub(super) fn execute(&mut self, at: usize, action: Action) {
        match action {
            Action::Save(record) => {
                if let Some(agent) = self.nodes[at].agent.as_mut() {
                    agent.saving = Some(record);
                }
                self.save(at);
            }
            Action::WriteState(note) => self.write_note(at, note),
            Action::Send { to, envelope } => self.send(at, &to, *envelope),
            Action::Notify { node, request } => self.call(at, &node, request, ReplyTo::Nobody),
            Action::SendFollowUps { leader, follow_up } => {
                for FollowUp { what, quarantined, decide } in follow_up {
                    let node = self.nodes[at].id.clone();
                    let request = Request::FollowUp { node, what, quarantined, decide };
                    self.call(at, &leader, request, ReplyTo::Nobody);
                }
            }
            Action::Answer { caller, reply } => self.on_answer(caller, Some(reply)),
            Action::Log { text, .. } | Action::Warn(text) => self.log_event(at, "log", || text),
            Action::Throttle(step) => self.throttle(at, step),
            Action::HoldIdleReaders(wanted) => self.hold_idle_readers(at, wanted.count),
            Action::Observe => self.request_observation(at),
            Action::Operate { id, op, clear } => self.operate(at, id, *op, clear),
            Action::AbortOperation => self.abandon(at),
            Action::Query(question) => self.ask(at, question),
            Action::StartMysqld { offline, .. } => self.start_mysqld(at, offline),
            Action::FindMysqld { .. } => self.find_mysqld(at),
            Action::KillMysqld { pid } if self.runs_as(at, pid) => {
                self.end_server(at, "killed by its agent");
            }
            Action::TerminateMysqld { pid } if self.runs_as(at, pid) => self.shut_server_down(at),
            Action::WatchDisk(target) => self.watch_disk(at, target),
            Action::KillSessions { sessions, .. } => {
                sessions.into_iter().for_each(|session| self.close_at_source(session));
            }
            Action::ClassifyTransactions { reading, wanted, search, .. } => {
                self.classify(at, reading, &wanted, &search)
            }
            Action::FindTail { set, .. } => self.find_tail(at, &set),
            Action::QuarantineTail { new, .. } => self.quarantine_tail(at, new),
            Action::TruncateBinlog => self.cut_tail(at),
            Action::ForgetRewind => self.nodes[at].rewind_state.rewind = None,
            Action::CheckLastShutdown(_) => self.ask_end(at),
            Action::ChangeServerUuid { server_uuid, .. } => self.rename_server(at, server_uuid),
            Action::Loss(action) => self.look_for_losses(at, *action),
            Action::VerifyTables { round, order } => self.verify_table(at, round, &order.leader),
            Action::CompareTables { .. } => {
                // Simulated servers have no tables that could differ.
                self.send_input(at, 5 * MS, Input::Compared(Ok(Default::default())));
            }
            Action::Rebuild { id, work, request } => self.work_on_rebuild(at, id, work, &request),
            Action::ListBlockers { pause, .. } => {
                let server = &self.nodes[at].mysqld;
                let work =
                    server.accepts_agent().then(|| server.work()).ok_or_else(|| connection_error(server));
                let (purged, activity) = Default::default();
                let work =
                    Input::Preflight(Box::new(xenon_node::Preflight { work, login: None, purged, activity }));
                let pause = u64::try_from(pause.as_micros()).unwrap_or(0);
                self.send_input(at, pause + 2 * MS, work);
            }
            // Simulated nodes have no client ports. Some drains take their full time, so that faults can strike during one.
            Action::DrainPorts { drain, timeout_ms, .. } => {
                let delay = if drain.term % 5 == 0 { timeout_ms * MS } else { 0 };
                self.send_input(at, delay, Input::PortsDrained { drain, late: Vec::new() });
            }
            Action::ClosePorts => self.send_input(at, 20 * MS, Input::PortsClosed),
            Action::AwaitDrain { .. } | Action::ListPinned { .. } => {}
            Action::LogIn { attempt, node, timeout, .. } => self.log_in(at, attempt, &node, timeout),
            Action::AskAgents { inquiry, nodes, request, timeout } => {
                self.ask_agents(at, inquiry, nodes, &request, timeout);
            }
            Action::AskSources { own, servers } => {
                let answers = servers.into_iter().filter_map(|(id, ..)| {
                    let server = &self.nodes[node_of(id.as_str())?];
                    let replication =
                        server.mysqld.accepts_agent().then(|| self.server_state(server.at).replication)?;
                    Some((id, replication.and_then(|replication| replication.source_uuid)))
                });
                let servers = answers.collect();
                self.send_input(at, 3 * MS, Input::Sources { own, servers });
            }
            Action::ForwardXaDecisions { leader, decisions } => {
                if let Some(to) = node_of(leader.as_str()).filter(|to| self.reaches(at, *to)) {
                    decisions.iter().for_each(|decision| self.repeat_xa_decision(at, to, decision.gtid));
                }
            }
            Action::ObservePrimaryTasks { .. } => {
                self.send_input(at, 2 * MS, Input::PrimaryTasks(Box::default()));
            }
            Action::Purge { within } => self.purge(at, within.as_ref()),
            // A simulated purge has only one step.
            Action::StopPurge => {}
            Action::SurveyMembers(request) => {
                self.start_procedure(at, |host| async move {
                    xenon_node::survey(&host, request, async { Ok(()) }).await
                });
            }
            Action::InspectNewcomers { newcomers, known } => {
                self.start_procedure(
                    at,
                    |host| async move { xenon_node::inspect(&host, newcomers, known).await },
                );
            }
            Action::CompareData { leader } => {
                let me = self.nodes[at].id.clone();
                self.start_procedure(at, |host| async move {
                    Input::MissingData(xenon_node::compare_data(&host, &me, &leader).await)
                });
            }
            Action::Admin { request: Request::FormationFacts, caller, snapshot } => {
                self.send_input(at, 2 * MS, Input::Answered(caller, self.formation_facts(at, *snapshot)));
            }
            Action::DescribeDonor { request, caller } => {
                self.send_input(
                    at,
                    2 * MS,
                    Input::Answered(caller, super::facts::donor_facts(request.facts)),
                );
            }
            Action::Address(request) => self.on_address_request(at, request),
            Action::RunHook { up, .. } => self.run_hook(at, up),
            Action::Fence(action) => self.on_fence_action(at, action),
            Action::KillHook => self.end_hook(at),
            Action::Stream { caller, stream } => {
                self.stream(at, caller, stream.map_err(|refusal| refusal.to_string()))
            }
            Action::Admin { caller, .. } | Action::DryRun { caller, .. } => {
                self.on_answer(
                    caller,
                    Some(Reply::refused("nothing is known of that here", "ask a real one")),
                );
            }
            Action::StoreReport(report) => self.reports.push(report.head),
            // These actions have no effect in the simulation.
            Action::KillMysqld { .. }
            | Action::TerminateMysqld { .. }
            | Action::BeginTrace { .. }
            | Action::AmendReport { .. }
            | Action::WatchMysqld { .. }
            | Action::CloseIdle
            | Action::UnwatchDisk(_)
            | Action::SetMaxConnections(_)
            | Action::AbortRebuild
            | Action::Archive(_)
            | Action::Backup(_)
            | Action::CancelBackup
            | Action::Drill { .. }
            | Action::RemoveBackup { .. } => {}
        }
    }

    /// Saves the election record. The agent blocks until the disk responds, for at most two seconds.
    fn save(&mut self, at: usize) {
        const TIMEOUT: u64 = 2_000 * MS;
        if let Some((landed, for_ms)) = self.nodes[at].kill_at_save.take() {
            if landed {
                self.persist_record(at);
            }
            self.kill_agent(at, for_ms);
            return;
        }
        let disk = &self.nodes[at].state_disk;
        let (delay, landed, answered) = match (disk.fail, disk.stall) {
            // A failed write may still reach the disk.
            (true, _) => (self.rng.between(MS / 10, 5 * MS), self.rng.percent(30), false),
            (_, true) if (self.now..self.now + TIMEOUT).contains(&disk.stall_ends) => {
                (disk.stall_ends - self.now, true, true)
            }
            (_, true) => (TIMEOUT, self.rng.percent(50), false),
            _ => (self.rng.skewed(MS / 10, 20 * MS), true, true),
        };
        let Some(agent) = self.nodes[at].agent.as_ref().map(|agent| agent.number) else { return };
        self.enqueue(delay, Event::Saved { at, agent, landed, answered });
    }

    fn persist_record(&mut self, at: usize) {
        let record = self.nodes[at].agent.as_ref().and_then(|agent| agent.saving.clone());
        if let Some(record) = record {
            self.nodes[at].notices.follow(record.config.as_ref());
            self.nodes[at].record = Some(*record);
            self.record_settled_config();
            self.check_one_cluster(at);
        }
    }

    pub(crate) fn on_saved(&mut self, at: usize, number: u64, landed: bool, answered: bool) {
        if self.agent(at, number).is_none() {
            return;
        }
        if landed {
            self.persist_record(at);
        }
        let Some(agent) = self.agent(at, number) else { return };
        agent.saving = None;
        let result = if answered { Ok(()) } else { Err("the disk does not answer".to_owned()) };
        self.turn(at, Input::Saved(result.map_err(HostError::from)));
        self.run_agent(at);
    }

    /// Writes a state file to the disk that holds the election record.
    fn write_note(&mut self, at: usize, note: StateWrite) {
        if let Some(agent) = &mut self.nodes[at].agent {
            agent.unwritten.insert(note.file, note.text);
        }
        self.write_notes(at);
        if let Some((caller, message, _)) = note.answer {
            self.on_answer(caller, Some(Reply::done(message)));
        }
    }

    /// Writes the pending state files. After a disk fault they stay pending until it ends or the agent dies.
    pub(crate) fn write_notes(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(agent) = node.agent.as_mut().filter(|_| !node.state_disk.fail && !node.state_disk.stall)
        else {
            return;
        };
        for (file, text) in std::mem::take(&mut agent.unwritten) {
            match text {
                Some(text) => drop(node.notes.insert(file, text)),
                None => drop(node.notes.remove(&file)),
            }
        }
    }

    fn send(&mut self, at: usize, to: &NodeId, envelope: Envelope) {
        let Some(to) = node_of(to.as_str()).filter(|to| *to < self.nodes.len()) else { return };
        self.messages += 1;
        if self.log.is_wanted() && self.setup.logs_messages {
            let text = format!("→ {} {:?}", self.nodes[to].id, envelope.message);
            self.log_event(at, "send", || text);
        }
        if !self.nodes[to].host_up || self.network.agents_cut(at, to) || self.network.loses(&mut self.rng) {
            return;
        }
        let Some(receiver) = self.nodes[to].agent.as_ref().map(|agent| agent.number) else { return };
        let times = 1 + usize::from(self.network.repeats(&mut self.rng));
        for envelope in std::iter::repeat_n(envelope, times) {
            let delay = self.network.agent_delay(&mut self.rng) + self.network.link_delay(at, to);
            let input = Box::new(Input::Peer(Box::new(envelope), address(at)));
            self.enqueue(delay, Event::Input { at: to, agent: receiver, input });
        }
    }
}

/// Returns a host's IP address.
fn address(at: usize) -> IpAddr {
    let number = u32::try_from(at).unwrap_or(0) + 1;
    IpAddr::V4(Ipv4Addr::from(u32::from(Ipv4Addr::new(127, 1, 0, 0)) + number))
}
