//! I6: after the faults end, one leader serves within a bounded time. Every member follows it, has all transactions and
//! reports no possible loss.

use super::RECOVERY_TIMEOUT;
use crate::schedule::text::node_of;
use crate::world::World;
use crate::world::queue::{Event, MS, SECOND, Us};
use xenon_election::{Directive, Standing};

const POLL_INTERVAL: Us = 250 * MS;

impl World {
    pub(crate) fn inspect(&mut self) {
        let Some(healed) = self.healed else { return };
        let problem = if self.is_reverted() { None } else { self.convergence_problem() };
        match problem {
            _ if self.awaits_primary.is_some() => self.check_no_dead_end(healed),
            None if self.now > healed + 3 * SECOND => {
                self.settled = Some(self.now);
                self.check_outcomes();
                return self.log_event(0, "settled", || "all is well".to_owned());
            }
            Some(what) if self.now > healed + RECOVERY_TIMEOUT => {
                let message = format!("{} s after everything healed {what}", RECOVERY_TIMEOUT / SECOND);
                return self.history.violate("I6", message);
            }
            _ => {}
        }
        self.follow_status();
        self.enqueue(POLL_INTERVAL, Event::Inspect);
    }

    /// Returns the first reason why the cluster has not converged.
    fn convergence_problem(&self) -> Option<String> {
        let Some(leader) = self.leader() else { return Some("nobody leads".to_owned()) };
        let node = &self.nodes[leader];
        let core = node.agent.as_ref()?.core();
        let marker = core
            .record()
            .config
            .as_ref()
            .and_then(|config| node.mysqld.executed.last_number(&config.cluster));
        if !core.is_open_leader() || !node.mysqld.is_mariadb && marker != Some(core.record().term) {
            return Some(format!("{} leads and its term's marker is not acknowledged", node.id));
        }
        if !node.mysqld.takes_writes() {
            return Some(format!("{} leads and lets nobody write: {}", node.id, node.mysqld.why_closed()));
        }
        if !node.address_held {
            return Some(format!("{} leads and does not hold the address", node.id));
        }
        let acknowledged = self.history.all_acknowledged();
        if !node.mysqld.executed.contains_set(&acknowledged) {
            let lost = acknowledged.subtract(&node.mysqld.executed);
            return Some(format!("{} leads without {lost}, which was acknowledged", node.id));
        }
        let config = core.record().config.as_ref()?;
        let mut members = config.members.iter();
        if let Some((id, _)) = members.find(|(_, member)| member.standing == Standing::Leaving) {
            return Some(format!("{id} no longer votes, and is not let go"));
        }
        // An operator who sets priority 0 on all servers of the target site has stopped the move.
        let may_move = |site| config.servers_of(site).any(|id| config.priority(id) > 0);
        if let Some(waits_for) = core.site_move_waits_for()
            && config.active_site().is_none_or(may_move)
        {
            return Some(format!("the site switchover waits for {waits_for}"));
        }
        if let Some(id) = self.lost_site_members().first() {
            return Some(format!("{id} has not rejoined"));
        }
        (0..self.nodes.len())
            .filter(|at| *at != leader && config.members.contains_key(&self.nodes[*at].id))
            .find_map(|at| self.not_following(at, leader))
    }

    /// Returns whether a server replicates from the leader's, or from that leader's relay (G6).
    pub(crate) fn replicates_from(&self, at: usize, leader: usize) -> bool {
        let relay = self.nodes[leader].agent.as_ref().and_then(|agent| agent.core().relay());
        let relay = relay
            .and_then(|id| node_of(id.as_str()))
            .filter(|relay| self.site_of(*relay) != self.site_of(at));
        let server = &self.nodes[at].mysqld;
        server.receives_from(leader) || relay.is_some_and(|relay| server.receives_from(relay))
    }

    fn not_following(&self, at: usize, leader: usize) -> Option<String> {
        let (node, source) = (&self.nodes[at], &self.nodes[leader]);
        let Some(agent) = &node.agent else { return Some(format!("{}'s agent does not run", node.id)) };
        if let Some(loss) = &agent.core().record().possible_loss {
            return Some(format!("{} is still in doubt: {}", node.id, loss.reason));
        }
        if node.witness {
            let heard = agent.core().leader() == Some(&source.id);
            return (!heard).then(|| format!("{} does not hear {}", node.id, source.id));
        }
        let follows =
            matches!(agent.core().directive(), Directive::Follow { leader, .. } if *leader == source.id);
        let server = &node.mysqld;
        if !follows || !self.replicates_from(at, leader) {
            let directive = agent.core().directive();
            return Some(format!("{} does not follow {}: it has {directive:?}", node.id, source.id));
        }
        // A MariaDB replica that is already past a new leader's FLUSH never receives it. That costs no rows, and strict mode
        // rejects the lower number, so only a rebuild could deliver it.
        let passed = source.mysqld.binlog.iter().filter(|tx| tx.is_empty() && server.refuses(&tx.gtid));
        let behind =
            source.mysqld.executed.subtract(&server.executed).subtract(&passed.map(|tx| tx.gtid).collect());
        if !behind.is_empty() {
            return Some(format!("{} lacks {behind} of its leader {}", node.id, source.id));
        }
        // F2: the marker of a failed term is not errant.
        let more = server.executed.subtract(&source.mysqld.executed);
        let more = self.history.clusters.iter().fold(more, |more, cluster| more.without_uuid(cluster));
        // A MariaDB rescue may skip a marker or a FLUSH. It changes no rows, and the leader's position covers it.
        let covered = self.visible_set(leader, &source.mysqld.executed);
        let skipped = server.binlog.iter().filter(|tx| tx.is_empty() && covered.contains(&tx.gtid));
        let more = more.subtract(&skipped.map(|tx| tx.gtid).collect());
        if !more.is_empty() {
            return Some(format!("{} has {more}, which its leader {} never took over", node.id, source.id));
        }
        if server.table_loss != source.mysqld.table_loss {
            return Some(format!(
                "{} has other rows than {} in the table that is not crash-safe",
                node.id, source.id
            ));
        }
        if server.pooled.is_some() {
            return Some(format!("{} follows, and has a client left that takes it for the primary", node.id));
        }
        if server.takes_writes() || node.address_held {
            return Some(format!("{} follows and is open, or holds the address", node.id));
        }
        None
    }
}
