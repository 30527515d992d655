//! S5: a server whose table has lost rows in a crash does not serve reads, donate or take writes, unless a leader has announced
//! that loss. I6 requires that all tables are equal in the end.

use crate::mysqld::Process;
use crate::schedule::text::node_of;
use crate::world::World;
use crate::world::queue::MS;
use xenon_election::NodeId;
use xenon_node::{Input, TableVerdict};

/// The share of crashes that damage the table.
const DAMAGE_PERCENT: u64 = 60;

impl World {
    /// The fault. A server has written to the table only if it has replicated or served since its start.
    pub(crate) fn maybe_damage_table(&mut self, at: usize) {
        let server = &self.nodes[at].mysqld;
        let has_written = server.process != Process::Down
            && server.process != Process::Starting
            && server.binlog.iter().skip(server.in_earlier_files).any(|tx| !tx.is_empty());
        if self.schedule.myisam && has_written && self.rng.percent(DAMAGE_PERCENT) {
            self.damage_table(at);
        }
    }

    pub(crate) fn damage_table(&mut self, at: usize) {
        // Servers that crash at the same moment lose different rows.
        let loss = self.now * self.nodes.len() as u64 + at as u64;
        self.nodes[at].mysqld.table_loss = loss;
        self.history.silent_losses.insert(loss);
        self.log_event(at, "mysqld", || "loses rows of the table that is not crash-safe".to_owned());
    }

    pub(crate) fn on_table_accepted(&mut self, at: usize) {
        self.history.silent_losses.remove(&self.nodes[at].mysqld.table_loss);
    }

    pub(crate) fn verify_table(&mut self, at: usize, round: u64, leader: &NodeId) {
        let own = &self.nodes[at].mysqld;
        let source = node_of(leader.as_str()).filter(|leader| !self.network.agents_cut(at, *leader));
        let source = source.map(|leader| &self.nodes[leader].mysqld);
        let result = match source.filter(|source| source.takes_writes() && source.answers() && own.answers())
        {
            None => Err("a server does not answer".into()),
            Some(source) if source.table_loss == own.table_loss => Ok(TableVerdict::Intact),
            Some(_) => Ok(TableVerdict::Damaged("app.myisam differs from the primary's".to_owned())),
        };
        self.send_input(at, 20 * MS, Input::TablesVerified { round, result });
    }

    fn has_silent_loss(&self, at: usize) -> bool {
        self.history.silent_losses.contains(&self.nodes[at].mysqld.table_loss)
    }

    /// Runs after each turn of an agent.
    pub(crate) fn check_lost_rows(&mut self, at: usize) {
        let node = &self.nodes[at];
        if !self.has_silent_loss(at) || node.mysqld.process != Process::Running {
            return;
        }
        let serves_reads = node.agent.as_ref().is_some_and(|agent| agent.node.checks().replica.is_ok());
        if serves_reads || node.mysqld.takes_writes() {
            self.history.violate("S5", format!("{} serves a table that has silently lost rows", node.id));
        }
    }

    pub(crate) fn check_copied_table(&mut self, donor: usize) {
        if self.has_silent_loss(donor) {
            let id = &self.nodes[donor].id;
            self.history.violate("S5", format!("{id} donates a table that has silently lost rows"));
        }
    }
}
