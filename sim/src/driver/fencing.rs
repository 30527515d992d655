//! A fencing command that powers its target off, and the watchdog that kills the command.

use crate::schedule::text::node_of;
use crate::world::World;
use crate::world::queue::{Event, MS, Us};
use xenon_config::FencePolicy;
use xenon_election::Term;
use xenon_node::{FenceAction, Input};
use xenon_plan::HostError;

/// The behaviour of the fencing command in a run.
#[derive(Debug, Clone, Copy)]
pub struct FenceDevice {
    /// The command's run time. It takes effect at its end.
    pub takes_ms: u64,
    /// The command succeeds.
    pub works: bool,
    /// `failover.on-fence-failure`.
    pub policy: FencePolicy,
}

pub(super) struct FenceCommand {
    attempt: u64,
    target: usize,
    term: Term,
    ends: Us,
    killed: Us,
}

impl World {
    pub(super) fn on_fence_action(&mut self, at: usize, action: FenceAction) {
        let running = self.nodes[at].agent.as_mut().and_then(|agent| agent.fence.take());
        let running = match action {
            FenceAction::Run { attempt, target, term, until } => {
                let takes = self.setup.fence_device.map_or(0, |device| device.takes_ms * MS);
                self.enqueue(takes, Event::FenceEnds { at });
                let (ends, killed) = (self.now + takes, self.virtual_time(at, until));
                node_of(target.node.as_str()).map(|target| FenceCommand {
                    attempt,
                    target,
                    term,
                    ends,
                    killed,
                })
            }
            FenceAction::Extend(until) => running.map(|command| match command.killed > self.now {
                true => FenceCommand { killed: self.virtual_time(at, until), ..command },
                false => command,
            }),
            FenceAction::Kill => None,
        };
        if let Some(agent) = &mut self.nodes[at].agent {
            agent.fence = running;
        }
    }

    pub(crate) fn on_fence_ends(&mut self, at: usize) {
        let now = self.now;
        let ended = self.nodes[at].agent.as_mut().and_then(|agent| agent.fence.take_if(|it| it.ends <= now));
        let Some(FenceCommand { attempt, target, term, killed, .. }) = ended else { return };
        let works = killed > now && self.setup.fence_device.is_some_and(|device| device.works);
        if works {
            let core = self.nodes[target].agent.as_ref().map(|agent| agent.core());
            if core.is_some_and(|core| core.is_confirmed_leader() && core.record().term > term) {
                let message =
                    format!("{} powers off the newer leader {}", self.nodes[at].id, self.nodes[target].id);
                self.history.violate("D5", message);
            }
            self.history.fenced.push(target);
            self.cut_power(target);
            if self.healed.is_some() {
                self.restore_power(target);
            }
        }
        let result = if works { Ok(()) } else { Err("the power switch does not answer".to_owned()) };
        self.send_input(at, MS, Input::Fenced(attempt, result.map_err(HostError::from)));
    }
}
