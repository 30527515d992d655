//! The steps of flow control on a simulated server.

use crate::world::World;
use crate::world::queue::{MS, Us};
use xenon_node::{Input, StateFile, ThrottleStep};
use xenon_plan::HostError;

/// The share of delays that stay in force, so that the agent must restore the variables.
const LOST_DELAYS_PERCENT: u64 = 2;

impl World {
    pub(super) fn throttle(&mut self, at: usize, step: ThrottleStep) {
        let node = &mut self.nodes[at];
        let (server, mut takes) = (&mut node.mysqld, MS);
        let outcome = match step {
            ThrottleStep::Delay(..) | ThrottleStep::Forget
                if node.state_disk.fail || node.state_disk.stall =>
            {
                Err("the disk does not answer".to_owned())
            }
            ThrottleStep::Forget => {
                node.notes.remove(&StateFile::Throttle);
                Ok(None)
            }
            _ if !server.accepts_agent() => Err("mysqld does not answer".to_owned()),
            ThrottleStep::Hold(time) => {
                takes = time.as_micros() as Us;
                server.commits_held_until = self.now + takes;
                Ok(None)
            }
            ThrottleStep::Read => Ok(Some(server.group_commit)),
            ThrottleStep::Delay(change, time) => {
                takes = time.as_micros() as Us;
                node.notes.insert(StateFile::Throttle, ThrottleStep::note(&change));
                server.group_commit = change.applied_to(server.group_commit);
                let delay = server.group_commit.delay_us.saturating_sub(change.own.delay_us);
                server.commits_held_until = self.now + delay;
                if self.rng.percent(LOST_DELAYS_PERCENT) {
                    Err("the connection broke before the delay was undone".to_owned())
                } else {
                    server.group_commit = change.undone().applied_to(server.group_commit);
                    Ok(Some(server.group_commit))
                }
            }
            ThrottleStep::Restore(change) => {
                server.group_commit = change.applied_to(server.group_commit);
                Ok(Some(server.group_commit))
            }
        };
        self.send_input(at, takes, Input::Throttled(outcome.map_err(HostError::from)));
    }
}
