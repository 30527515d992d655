//! Starts and ends each kind of fault.

use super::World;
use super::queue::{Event, MS, SECOND, Us};
use crate::schedule::{Fault, Traffic};

/// The time that an agent gets to recover from a fault before I5 applies again.
const RECOVERY_GRACE: Us = 3 * SECOND;

impl Traffic {
    pub(crate) fn agents(self) -> bool {
        matches!(self, Traffic::Agents | Traffic::All)
    }

    fn servers(self) -> bool {
        matches!(self, Traffic::Servers | Traffic::All)
    }
}

impl World {
    pub(crate) fn begin_fault(&mut self, index: usize) {
        let Some(fault) = self.schedule.entries.get(index).map(|entry| entry.fault) else { return };
        if self.healed.is_some() || self.history.health.is_on_trial() || !self.targets_existing_nodes(fault) {
            return;
        }
        self.log.write(self.now, "-", "fault", || fault.to_string());
        self.record_fault(&fault.kind(), fault.node());
        self.note_fault_for_harm(fault);
        self.history.health.restart();
        self.history.needless_outage = 0;
        use Fault as F;
        match fault {
            F::AgentKill { node, for_ms } => {
                self.disturb(node, for_ms);
                self.kill_agent(node, for_ms);
            }
            F::AgentKillAtSave { node, landed, for_ms } => {
                self.nodes[node].kill_at_save = Some((landed, for_ms));
            }
            F::AgentHang { node, for_ms } => {
                self.disturb(node, for_ms);
                self.hang_agent(node, true);
            }
            F::ServerKill { node } => self.end_server(node, "killed"),
            F::ServerHang { node, .. } => self.hang_server(node),
            F::Overload { node, for_ms } => {
                self.disturb(node, for_ms);
                self.hang_server(node);
                self.nodes[node].mysqld.is_busy = true;
            }
            F::PortClosed { node, .. } => self.network.set_port_closed(node, true),
            F::ThreadsExhausted { node, .. } => self.nodes[node].mysqld.lacks_threads = true,
            F::RenameHost { node, for_ms } => self.rename_host(node, for_ms),
            F::RollBack { node, .. } => self.take_snapshot(node),
            F::ResetBinlog { node } => self.reset_binlog(node),
            F::ServerStop { node } => self.stop_server_externally(node),
            F::ServerSlow { node, for_ms } => {
                self.disturb(node, for_ms);
                self.nodes[node].mysqld.slow = true;
            }
            F::ApplierSlow { node, .. } => self.nodes[node].mysqld.applier_slow = true,
            F::ApplierBroken { node, .. } => self.nodes[node].mysqld.has_stray_row = true,
            F::VolumeLoss { node, for_ms } => self.lose_volume(node, for_ms),
            F::PowerLoss { node, for_ms } => {
                self.disturb(node, for_ms);
                self.cut_power(node);
            }
            F::Cut { from, to, traffic, .. } => {
                self.network.cut(from, to, traffic.agents(), traffic.servers());
            }
            F::Split { group, traffic, .. } => self.split(group, traffic, true),
            F::Loss { percent, .. } => self.network.loss_percent = percent,
            F::Delay { up_to_ms, .. } => self.network.agent_delay = up_to_ms * MS,
            F::Lag { up_to_ms, .. } => self.network.server_delay = up_to_ms * MS,
            F::Repeat { percent, .. } => self.network.repeat_percent = percent,
            F::LostAcks { percent, .. } => self.network.lost_acks_percent = percent,
            F::SavesFail { node, for_ms } => {
                self.disturb(node, for_ms);
                self.nodes[node].state_disk.fail = true;
            }
            F::SavesStall { node, for_ms } => {
                self.disturb(node, for_ms);
                self.nodes[node].state_disk.stall = true;
                let ends = self.now + for_ms * MS;
                self.nodes[node].state_disk.stall_ends = ends.min(self.schedule.length_ms * MS);
            }
            F::DiskFull { node, .. } => self.nodes[node].mysqld.disk_full = true,
            F::AgentDenied { node, .. } => self.nodes[node].mysqld.denies_agent = true,
            F::ConnectionsFull { node, .. } => {
                let server = &mut self.nodes[node].mysqld;
                server.is_full = server.answers();
            }
            F::LongStatement { node, .. } => self.begin_writing(node, false),
            F::HugeStatement { node, .. } => self.begin_writing(node, true),
            F::DropRelayLogs { node } => self.drop_relay_logs(node),
            F::Flush { node } => self.flush(node),
            F::AgentRestart { node, for_ms } => {
                self.disturb(node, for_ms + 15_000);
                self.stop_agent(node, for_ms);
            }
            F::Switchover { target, in_ms } => self.ask_switchover(target, in_ms),
            F::Rebuild { node } => self.ask_rebuild(node),
            F::LeaderLost => {
                if let Some(leader) = self.leader() {
                    self.lose_host(leader);
                }
            }
            F::HostLost { node } => self.lose_host(node),
            F::RelaxSync { node } => (self.nodes[node].relaxed, self.nodes[node].synced) = (true, false),
            F::SkipErrors { node, .. } => self.nodes[node].skips_errors = self.leader() != Some(node),
            F::ErrantWrite { node } => self.write_on_replica(node),
            F::DelayReplica { node } => self.set_delay(node, true),
            F::ChangeSecret => self.change_secret(),
            F::Pause { .. } => self.ask_pause(true),
            // Maintenance expires by itself.
            F::Maintenance { node, for_ms } => self.ask_maintenance(node, for_ms),
            F::Prefer { node, priority } => self.ask_prefer(node, priority),
            F::HandOver { target } => self.ask_handover(target),
            F::Add { node } => self.ask_add(node),
            F::Remove { node } => self.ask_remove(node),
            F::SwitchSite { node } => self.ask_switch_site(node),
            F::Promote { node } => self.ask_promotion(node),
            F::CutOver => self.ask_cutover(),
            F::Revert => self.ask_revert(),
            F::Disable { node, .. } => self.ask_disable(node, true),
        }
    }

    pub(crate) fn end_fault(&mut self, index: usize) {
        let Some(fault) = self.schedule.entries.get(index).map(|entry| entry.fault) else { return };
        if self.healed.is_some() || self.history.health.is_on_trial() || !self.targets_existing_nodes(fault) {
            return;
        }
        self.log.write(self.now, "-", "over", || fault.to_string());
        self.history.needless_outage = 0;
        use Fault as F;
        match fault {
            F::AgentHang { node, .. } => self.hang_agent(node, false),
            F::ServerHang { node, .. } => self.continue_server(node),
            F::Overload { node, .. } => {
                self.nodes[node].mysqld.is_busy = false;
                self.continue_server(node);
            }
            F::PortClosed { node, .. } => self.network.set_port_closed(node, false),
            F::ThreadsExhausted { node, .. } => self.nodes[node].mysqld.lacks_threads = false,
            F::RollBack { node, .. } => self.restore_snapshot(node),
            F::ServerSlow { node, .. } => self.nodes[node].mysqld.slow = false,
            F::ApplierSlow { node, .. } => self.nodes[node].mysqld.applier_slow = false,
            F::ApplierBroken { node, .. } => self.nodes[node].mysqld.has_stray_row = false,
            F::SkipErrors { node, .. } => self.nodes[node].skips_errors = false,
            F::PowerLoss { node, .. } | F::VolumeLoss { node, .. } => self.restore_power(node),
            F::Cut { from, to, traffic, .. } => {
                self.network.join(from, to, traffic.agents(), traffic.servers());
            }
            F::Split { group, traffic, .. } => self.split(group, traffic, false),
            F::Loss { .. } => self.network.loss_percent = 0,
            F::Delay { .. } => self.network.agent_delay = 0,
            F::Lag { .. } => self.network.server_delay = 0,
            F::Repeat { .. } => self.network.repeat_percent = 0,
            F::LostAcks { .. } => self.network.lost_acks_percent = 0,
            F::SavesFail { node, .. } => {
                self.nodes[node].state_disk.fail = false;
                self.write_notes(node);
            }
            F::SavesStall { node, .. } => {
                self.nodes[node].state_disk.stall = false;
                self.write_notes(node);
            }
            F::DiskFull { node, .. } => self.fill_disk(node, false),
            F::AgentDenied { node, .. } => self.nodes[node].mysqld.denies_agent = false,
            F::ConnectionsFull { node, .. } => self.nodes[node].mysqld.is_full = false,
            F::LongStatement { node, .. } | F::HugeStatement { node, .. } => self.end_writing(node),
            F::Pause { .. } => self.ask_pause(false),
            F::Disable { node, .. } => self.ask_disable(node, false),
            _ => {}
        }
    }

    /// A shrunk or handwritten schedule may name nodes that do not exist.
    fn targets_existing_nodes(&self, fault: Fault) -> bool {
        use Fault as F;
        let count = self.nodes.len();
        match fault {
            F::Cut { from, to, .. } => from < count && to < count && from != to,
            F::HandOver { target } | F::Switchover { target, .. } => target.is_none_or(|node| node < count),
            _ => fault.node().is_none_or(|node| node < count),
        }
    }

    pub(crate) fn disturb(&mut self, at: usize, for_ms: u64) {
        let until = self.now + for_ms * MS + RECOVERY_GRACE;
        let node = &mut self.nodes[at];
        node.disturbed_until = node.disturbed_until.max(until);
    }

    fn split(&mut self, group: u32, traffic: Traffic, cut: bool) {
        let count = self.nodes.len();
        let inside = |node: usize| node < 32 && group & (1 << node) != 0;
        for (from, to) in (0..count).flat_map(|from| (0..count).map(move |to| (from, to))) {
            if inside(from) == inside(to) {
                continue;
            }
            if cut {
                self.network.cut(from, to, traffic.agents(), traffic.servers());
            } else {
                self.network.join(from, to, traffic.agents(), traffic.servers());
            }
        }
    }

    fn fill_disk(&mut self, at: usize, full: bool) {
        self.nodes[at].mysqld.disk_full = full;
        self.wake_operation(at);
    }

    pub(crate) fn cut_power(&mut self, at: usize) {
        if !self.nodes[at].host_up {
            return;
        }
        self.log_event(at, "host", || "loses power".to_owned());
        self.drop_agent(at);
        self.lose_power(at);
    }

    fn lose_host(&mut self, at: usize) {
        self.nodes[at].is_lost = true;
        self.cut_power(at);
    }

    fn change_secret(&mut self) {
        let absent = self.nodes.iter().filter(|node| !node.host_up);
        self.network.old_secret.extend(absent.map(|node| node.at));
        self.nodes.iter_mut().filter(|node| node.host_up).for_each(|node| node.notices.renew());
    }

    /// Ends the last faults. The bound of I6 counts from here.
    pub(crate) fn return_lost_hosts(&mut self) {
        for at in 0..self.nodes.len() {
            let was_delayed = self.nodes[at].mysqld.is_delayed();
            if was_delayed {
                self.set_delay(at, false);
            }
            if self.schedule.disaster && self.nodes[at].agent.is_some() {
                self.command(at, xenon_api::Request::Maintenance { until_unix_ms: None });
            }
            let node = &mut self.nodes[at];
            let returns = !self.schedule.disaster && std::mem::take(&mut node.is_lost);
            let had_stray_row = std::mem::take(&mut node.mysqld.has_stray_row);
            if returns || had_stray_row || was_delayed {
                self.healed = Some(self.now);
                self.restore_power(at);
            }
        }
    }

    pub(crate) fn restore_power(&mut self, at: usize) {
        if self.nodes[at].host_up || self.nodes[at].is_lost {
            return;
        }
        self.nodes[at].host_up = true;
        self.log_event(at, "host", || "has power again".to_owned());
        let boots = self.rng.between(200 * MS, 2 * SECOND);
        self.enqueue(boots, Event::AgentStarts { at });
    }

    /// Ends every fault except lost hosts and stray rows. A pause or a disabled node is left for the operator to find.
    pub(crate) fn heal(&mut self) {
        self.healed = Some(self.now);
        self.log.write(self.now, "-", "heal", || "every fault ends".to_owned());
        self.network.heal();
        for at in 0..self.nodes.len() {
            let node = &mut self.nodes[at];
            node.state_disk = super::DiskFaults::default();
            node.kill_at_save = None;
            node.skips_errors = false;
            node.mysqld.slow = false;
            node.mysqld.applier_slow = false;
            node.mysqld.applier_busy = false;
            node.mysqld.denies_agent = false;
            node.mysqld.is_full = false;
            node.mysqld.is_busy = false;
            node.mysqld.lacks_threads = false;
            self.write_notes(at);
            self.end_writing(at);
            self.fill_disk(at, false);
            self.continue_server(at);
            self.hang_agent(at, false);
            self.restore_power(at);
        }
        self.awaits_primary = Some(self.history.acknowledged_count());
        self.enqueue(SECOND, Event::Inspect);
    }
}
