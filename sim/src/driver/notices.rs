//! Exchanges tokens and delivers notices, as `crates/agent/src/notices.rs` does. A call takes no time.

use crate::mutants::Mutant;
use crate::schedule::text::node_of;
use crate::world::World;
use crate::world::queue::{Event, MS, SECOND};
use xenon_election::Token;
use xenon_node::Input;

impl World {
    /// Runs one round on every agent, and schedules the next.
    pub(crate) fn on_notice_round(&mut self) {
        let round = self.now / SECOND;
        for at in 0..self.nodes.len() {
            if self.is_responsive(at) {
                self.grant_tokens(at, round);
                self.deliver_notices(at, round);
            }
        }
        self.check_one_primary();
        self.enqueue(SECOND, Event::NoticeRound);
    }

    fn grant_tokens(&mut self, at: usize, round: u64) {
        if !self.can_save(at) {
            return;
        }
        let node = &mut self.nodes[at];
        let mut count = 0;
        let new_token = || {
            count += 1;
            Token::new(format!("{at} {round} {count}"))
        };
        for (member, grant) in node.notices.grants(&node.id, round, new_token) {
            let to = node_of(member.as_str()).filter(|to| self.reaches(at, *to) && self.can_save(*to));
            if to.is_some_and(|to| self.nodes[to].notices.accept(&member, grant.clone())) {
                self.nodes[at].notices.confirm(&member, &grant);
            }
        }
    }

    fn deliver_notices(&mut self, at: usize, round: u64) {
        for (id, notice) in self.nodes[at].notices.due(round) {
            let Some(to) = node_of(id.as_str()).filter(|to| self.are_connected(at, *to)) else { continue };
            let is_distrusted = self.network.secrets_differ(at, to);
            if self.nodes[at].notices.is_listed(&id) && !is_distrusted {
                continue;
            }
            if self.setup.mutant == Some(Mutant::NoticeNeedsTheSecret) && is_distrusted {
                continue;
            }
            if self.nodes[to].notices.accepted().any(|token| *token == notice.token) {
                self.send_input(to, 2 * MS, Input::Notice(Box::new(notice.config)));
            }
        }
    }

    /// Returns whether both agents run and the network between them works, whatever their credentials are.
    pub(crate) fn are_connected(&self, one: usize, other: usize) -> bool {
        self.is_responsive(one)
            && self.is_responsive(other)
            && !self.network.is_link_cut(one, other)
            && !self.network.is_link_cut(other, one)
    }

    fn is_responsive(&self, at: usize) -> bool {
        self.nodes.get(at).and_then(|node| node.agent.as_ref()).is_some_and(|agent| !agent.hung)
    }

    fn can_save(&self, at: usize) -> bool {
        let disk = self.nodes[at].state_disk;
        !disk.fail && !disk.stall
    }
}
