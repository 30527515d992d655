//! A throttle does not outlast its reason. After a role change, an agent restart or the end of an overload, the server
//! returns to the operator's settings as soon as its agent can reach it.

use crate::mysqld::OPERATORS_GROUP_COMMIT;
use crate::world::World;
use crate::world::queue::{SECOND, Us};

/// The time for which an agent may run without removing a needless throttle. It covers one retry.
const GRACE: Us = 3 * SECOND;

impl World {
    pub(crate) fn is_throttled(&self, at: usize) -> bool {
        let server = &self.nodes[at].mysqld;
        server.group_commit != OPERATORS_GROUP_COMMIT || server.commits_held_until > self.now
    }

    /// Runs after each turn of an agent.
    pub(crate) fn check_throttle(&mut self, at: usize) {
        let node = &self.nodes[at];
        let is_needless = self.is_throttled(at)
            && node.mysqld.accepts_agent()
            && node.agent.as_ref().is_some_and(|agent| {
                let is_wanted = || {
                    agent.node.status().flow_control.is_some_and(|it| it.delay_us > 0 || it.error.is_some())
                };
                !(agent.core().is_open_leader() && is_wanted())
            });
        // After a gap between turns the agent was frozen, dead or blocked by its disk, and its time starts again.
        let before = self.history.needless_throttles.remove(&at).filter(|(_, last)| self.now < last + SECOND);
        if is_needless {
            let since = before.map_or(self.now, |(since, _)| since);
            self.history.needless_throttles.insert(at, (since, self.now));
            if self.now > since + GRACE {
                self.history
                    .violate("throttle", format!("{} still delays commits without a reason", node.id));
            }
        }
    }
}
