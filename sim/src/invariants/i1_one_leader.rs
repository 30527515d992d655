//! I1: at most one leader per term.

use crate::world::World;
use xenon_election::State;

impl World {
    /// Detects a new leader. Runs after every turn of an agent.
    pub(crate) fn check_leadership(&mut self, at: usize) {
        let Some(agent) = self.nodes[at].agent.as_mut() else { return };
        let leads = agent.core().state() == State::Leader;
        if leads == agent.led {
            return;
        }
        agent.led = leads;
        if leads {
            self.on_elected(at);
        }
    }

    fn on_elected(&mut self, at: usize) {
        let Some(agent) = self.nodes[at].agent.as_ref() else { return };
        let term = agent.core().record().term;
        self.log_event(at, "leader", || format!("leads in term {term}"));
        match self.history.leaders.get(&term) {
            // T3: the same leader has resumed its term.
            Some((other, _)) if *other == at => {}
            Some((other, _)) => {
                let (other, me) = (self.nodes[*other].id.clone(), self.nodes[at].id.clone());
                self.history.violate("I1", format!("both {other} and {me} lead in term {term}"));
            }
            None => {
                let received = self.nodes[at].mysqld.on_disk();
                self.check_config_of_winner(at);
                self.check_winner_has_all(at, term, &received);
                self.history.leaders.insert(term, (at, received));
                self.check_winner_has_archive(at, term);
            }
        }
    }
}
