//! Executes plan steps on the simulated server, with the safety checks of `crates/mysql/src/control`.

use super::operation::StatementState;
use crate::mutants::Mutant;
use crate::mysqld::{Channel, Closing, MARKER, Tx, Waiter};
use crate::world::World;
use xenon_gtid::Gtid;
use xenon_node::StepOutcome;
use xenon_plan::Step;
use xenon_plan::observation::{ReceiverState, SourceAddress};

const RELAY_LOG_REFUSAL: &str =
    "received transactions are not applied yet, and would be lost, or a thread runs (S3)";

fn refused(why: &str) -> StatementState {
    StatementState::Failed(why.to_owned())
}

impl World {
    /// Executes or polls a step on a responsive server. `late` is set once its deadline has passed.
    pub(crate) fn statement(&mut self, at: usize, step: &Step, late: bool) -> StatementState {
        let unchecked = self.setup.mutant.as_ref().is_some_and(|mutant| mutant.skips_the_checks());
        if self.nodes[at].mysqld.is_mariadb
            && let Some(turn) = self.mariadb_statement(at, step, late, unchecked)
        {
            return turn;
        }
        let server = &mut self.nodes[at].mysqld;
        let unapplied = !server.retrieved.subtract(&server.executed).is_empty();
        let threads = server.receiver != ReceiverState::Stopped || server.applier;
        match step {
            Step::StartMysqld | Step::KillMysqld | Step::AddressUp | Step::AddressDown => {}
            Step::CloseWrites => return self.close(at, late),
            Step::KillSessions => self.kill_sessions(at),
            Step::EnsureAccount { .. } => {
                return StatementState::Ended(StepOutcome::Account(Default::default()));
            }
            Step::SetVariables { .. } => {}
            Step::StartApplier => self.start_applier(at),
            Step::RepairData
                if !server.applier
                    && !server.has_stray_row
                    && server.relay.front().is_some_and(|tx| {
                        !server.in_binlog.contains(&tx.gtid) && server.refuses(&tx.gtid)
                    }) =>
            {
                return refused("the next transaction is out of order");
            }
            Step::RepairData => {
                server.has_stray_row = false;
                self.nodes[at].skips_errors = false;
                self.start_applier(at);
                let set = self.server_state(at).received();
                return self.statement(at, &Step::WaitApplied { set }, late);
            }
            Step::RepairTables { .. } => self.on_table_accepted(at),
            Step::RaiseAutoIncrements => {}
            Step::EndDelay => {
                server.applier = false;
                if let Some(channel) = &mut server.channel {
                    channel.is_delayed = false;
                    channel.configured = false;
                }
                self.stop_receiver(at);
            }
            Step::StopReceiver => self.stop_receiver(at),
            Step::StartReceiver => self.start_receiver(at),
            Step::StopReplication => {
                server.applier = false;
                self.stop_receiver(at);
            }
            Step::ForgetSource => {
                if unapplied || threads {
                    return refused("received transactions are not applied yet, or a thread runs");
                }
                server.forget_source();
            }
            Step::WaitApplied { set } => {
                return match (self.has_applied(at, set), late) {
                    (true, _) => StatementState::Ended(StepOutcome::Done(None)),
                    (false, true) => StatementState::Ended(StepOutcome::NotYet),
                    (false, false) => StatementState::Waits,
                };
            }
            Step::ResetSource { source } => {
                if unapplied && !unchecked || threads {
                    return refused("received transactions are not applied yet, or a thread runs (S3)");
                }
                self.reset_source(at, source);
            }
            Step::Repoint { source } => return self.repoint(at, source, unchecked),
            // The simulated server receives acknowledgements from new replicas without delay.
            Step::AwaitReplicas { .. } => {}
            Step::SemiSyncSourceOn { acknowledgements, only_while_connected } => {
                if !server.source_on {
                    server.acknowledged.clear();
                    server.fell_back_to_async = false;
                }
                server.source_on = true;
                server.source_is_set_up = true;
                server.only_while_connected = *only_while_connected;
                server.fell_back_to_async &= *only_while_connected;
                server.wait_for = *acknowledgements;
                self.count_clients(at);
                self.release(at);
            }
            Step::StopWaiting => {
                server.source_on = false;
                self.release(at);
            }
            Step::GoOffline => {
                server.offline = true;
                self.kill_sessions(at);
            }
            Step::GoOnline => {
                server.offline = false;
                server.connect_pool();
            }
            Step::SemiSyncSourceOff => {
                if !server.source_on {
                    return StatementState::Ended(StepOutcome::Done(None));
                }
                if !unchecked && !server.super_read_only {
                    return refused("waiting commits would be acknowledged to their clients");
                }
                if !unchecked && server.has_pending_client_commits() {
                    return if late {
                        refused("commits under way do not end")
                    } else {
                        StatementState::Waits
                    };
                }
                server.source_on = false;
                self.release(at);
            }
            Step::SemiSyncReplica { on } => server.replica_on = *on,
            Step::AllowOwnWrites => {
                server.read_only = true;
                server.super_read_only = false;
            }
            Step::WriteMarker { markers, term } => {
                return self.write_marker(at, Gtid::untagged(*markers, *term), late);
            }
            Step::ReleaseCommits { gtid } => {
                if !server.disk_full && !server.in_binlog.contains(gtid) {
                    self.contents += 1;
                    let tx = Tx { gtid: *gtid, content: self.contents, term: server.term };
                    self.append(at, tx, Waiter::Marker);
                }
            }
            Step::AcknowledgeCommits { held } => return self.acknowledge_commits(at, held),
            Step::ForgetOwn { .. } => return refused("only MariaDB needs it"),
            Step::WriteEmpties { gtids } => self.write_empties(at, gtids),
            Step::Open => {
                self.opened += 1;
                self.adopt_term(at);
                self.open_server(at);
            }
        }
        StatementState::Ended(StepOutcome::Done(None))
    }

    /// Executes the steps that differ on MariaDB. Returns `None` for the others.
    fn mariadb_statement(
        &mut self,
        at: usize,
        step: &Step,
        late: bool,
        unchecked: bool,
    ) -> Option<StatementState> {
        let unapplied = !unchecked && !self.server_state(at).unapplied().is_empty();
        let counts_one = self.setup.mutant != Some(Mutant::FourthVoter);
        let server = &mut self.nodes[at].mysqld;
        let threads = server.receiver != ReceiverState::Stopped || server.applier;
        let refusal = match step {
            Step::ForgetOwn { .. } if self.setup.mutant == Some(Mutant::KeepOwnFlush) => "a planted mistake",
            Step::AcknowledgeCommits { .. } if self.setup.mutant == Some(Mutant::ReleaseNothing) => {
                "a planted mistake"
            }
            Step::StartReceiver if !server.applier && unapplied => RELAY_LOG_REFUSAL,
            Step::ForgetSource | Step::ResetSource { .. } if unapplied || threads => RELAY_LOG_REFUSAL,
            Step::Repoint { .. } => "relay logs would be lost",
            Step::SemiSyncSourceOn { acknowledgements, .. } if *acknowledgements > 1 && counts_one => {
                "MariaDB's commits wait for one acknowledgement, and more are needed"
            }
            Step::WriteEmpties { .. } => "MariaDB writes no empty transactions",
            Step::ForgetSource => {
                server.forget_source();
                return Some(StatementState::Ended(StepOutcome::Done(None)));
            }
            Step::ResetSource { source } => {
                server.slave_pos = server.resume_position();
                self.reset_source(at, source);
                return Some(StatementState::Ended(StepOutcome::Done(None)));
            }
            // `read_only` does not apply to the agent's account.
            Step::AllowOwnWrites => return Some(StatementState::Ended(StepOutcome::Done(None))),
            Step::ForgetOwn { gtids } => {
                server.applier = false;
                server.forget_own(gtids);
                let unused =
                    self.nodes.iter().fold(gtids.clone(), |left, node| left.subtract(&node.mysqld.on_disk()));
                self.history.release_gtids(&unused);
                self.stop_receiver(at);
                self.close_all_of(at);
                return Some(StatementState::Ended(StepOutcome::Done(None)));
            }
            Step::WriteMarker { term, .. } => return Some(self.write_mariadb_marker(at, *term, late)),
            _ => return None,
        };
        Some(refused(refusal))
    }

    /// Sets `super_read_only`, which waits for pending commits until its deadline.
    fn close(&mut self, at: usize, late: bool) -> StatementState {
        let server = &mut self.nodes[at].mysqld;
        if server.read_only && server.super_read_only {
            return StatementState::Ended(StepOutcome::Done(None));
        }
        if late {
            server.closing = Closing::No;
            // A killed statement leaves `read_only` either on or off. Both were seen on real servers.
            server.read_only = !server.is_mariadb && self.rng.percent(50);
            return StatementState::Ended(StepOutcome::DrainTimedOut);
        }
        server.closing = Closing::Wanted;
        self.close_if_drained(at);
        if self.nodes[at].mysqld.closing == Closing::No {
            StatementState::Ended(StepOutcome::Done(None))
        } else {
            StatementState::Waits
        }
    }

    /// Sets `read_only=0`.
    pub(crate) fn open_server(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        server.read_only = false;
        server.super_read_only = false;
        server.closing = Closing::No;
        server.connect_pool();
    }

    /// T1: lets a handover's target write in its own term while it has only the previous term's marker.
    fn adopt_term(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(core) = node.agent.as_ref().map(|agent| agent.core()).filter(|core| core.opens_at_once())
        else {
            return;
        };
        let term = core.record().term;
        if let Some(config) = core.record().config.as_ref().filter(|_| node.mysqld.term != term) {
            (node.mysqld.term, node.mysqld.marker) = (term, Some(Gtid::untagged(config.cluster, term - 1)));
        }
    }

    fn write_marker(&mut self, at: usize, gtid: Gtid, late: bool) -> StatementState {
        let server = &mut self.nodes[at].mysqld;
        if !server.in_binlog.contains(&gtid) && !server.disk_full {
            if server.term != gtid.number {
                (server.term, server.marker) = (gtid.number, Some(gtid));
            }
            self.history.clusters.insert(gtid.uuid);
            let content = MARKER | (at as u64) << 40 | gtid.number;
            self.append(at, Tx { gtid, content, term: gtid.number }, Waiter::Marker);
        }
        match (self.nodes[at].mysqld.executed.contains(&gtid), late) {
            (true, _) => {
                self.history.marker_acknowledged(gtid.number);
                StatementState::Ended(StepOutcome::Done(None))
            }
            (false, true) => refused("nobody acknowledged the marker in time"),
            (false, false) => StatementState::Waits,
        }
    }

    fn reset_source(&mut self, at: usize, source: &SourceAddress) {
        self.check_relay_logs(at);
        let server = &mut self.nodes[at].mysqld;
        server.delete_relay_logs();
        server.channel =
            Some(Channel { source: source.clone(), configured: true, is_delayed: server.is_delayed() });
    }

    fn repoint(&mut self, at: usize, source: &SourceAddress, unchecked: bool) -> StatementState {
        let server = &mut self.nodes[at].mysqld;
        if server.receiver != ReceiverState::Stopped {
            return refused("the receiver runs");
        }
        if !server.applier && !unchecked {
            return refused("the applier does not run, so the relay logs would be lost");
        }
        match &mut server.channel {
            Some(channel) => channel.source = source.clone(),
            None => return refused("no replication is configured"),
        }
        if server.has_stray_row && server.hit_stray_row {
            // A restarted applier fails again between the check and the statement, which then deletes the relay logs.
            self.reset_source(at, source);
        }
        StatementState::Ended(StepOutcome::Done(None))
    }
}
