//! Simulates moving the service address. Each run uses either hooks, or the agent's native moves with their watchdog.

use crate::world::World;
use crate::world::queue::{Event, MS, Us};
use std::time::Instant;
use xenon_node::{AddressEvent, AddressRequest, HookFailure, Input};

/// The delay before a failed hook is retried. I5 is not enforced meanwhile, even if the server stays writable.
const HOOK_RETRY_MS: u64 = 5_000;

impl World {
    pub(super) fn run_hook(&mut self, at: usize, up: bool) {
        let Some(agent) = self.nodes[at].agent.as_mut() else { return };
        agent.hook = (agent.hook.0 + 1, Some(up));
        let (agent, hook) = (agent.number, agent.hook.0);
        let delay = self.rng.skewed(2 * MS, 100 * MS);
        let done = !self.rng.percent(2);
        self.enqueue(delay, Event::Hook { at, agent, hook, up, done });
    }

    /// Kills a running start command.
    pub(super) fn end_hook(&mut self, at: usize) {
        if let Some(agent) = self.nodes[at].agent.as_mut().filter(|agent| agent.hook.1 == Some(true)) {
            agent.hook.0 += 1;
        }
    }

    /// Completes a hook, unless its agent has exited.
    pub(crate) fn on_hook_ends(&mut self, at: usize, number: u64, hook: u64, up: bool, done: bool) {
        let Some(agent) = self.agent(at, number).filter(|agent| agent.hook.0 == hook) else { return };
        agent.hook.1 = None;
        if done {
            self.hold_address(at, up);
        } else {
            self.disturb(at, HOOK_RETRY_MS);
        }
        let result = if done { Ok(String::new()) } else { Err(HookFailure::NotDone("killed".to_owned())) };
        self.send_input(at, MS / 10, Input::Hook { up, result });
    }

    fn hold_address(&mut self, at: usize, held: bool) {
        if self.nodes[at].address_held != held {
            self.nodes[at].address_held = held;
            self.log_event(at, "address", || if held { "held here" } else { "not here" }.to_owned());
        }
    }

    pub(super) fn on_address_request(&mut self, at: usize, order: AddressRequest) {
        match order {
            AddressRequest::Prepare => {}
            AddressRequest::Take { until } => {
                let delay = self.rng.skewed(MS / 10, 20 * MS);
                self.extend_address(at, until);
                self.nodes[at].address_wanted = true;
                self.enqueue(delay, Event::AddressTaken { at });
            }
            AddressRequest::Hold { until } => self.extend_address(at, until),
            AddressRequest::Drop => {
                self.nodes[at].address_wanted = false;
                let removed = usize::from(self.nodes[at].address_held);
                self.hold_address(at, false);
                let event = AddressEvent::Dropped { removed, reset: 0, ms: 0.1 };
                self.send_input(at, MS / 10, Input::Address(Box::new(event)));
            }
        }
    }

    fn extend_address(&mut self, at: usize, until: Instant) {
        let until = self.virtual_time(at, until);
        if self.nodes[at].address_until != until {
            self.nodes[at].address_until = until;
            self.queue.enqueue(until, Event::AddressLapses { at, until });
        }
    }

    pub(crate) fn on_address_taken(&mut self, at: usize) {
        let node = &self.nodes[at];
        if !node.address_wanted || !node.host_up || node.agent.is_none() || node.address_until <= self.now {
            return;
        }
        self.hold_address(at, true);
        let places = vec![("192.0.2.1/32".to_owned(), "eth0".to_owned())];
        let event = AddressEvent::Taken { places, missing: Vec::new(), others: Vec::new(), ms: 0.1 };
        self.send_input(at, MS / 10, Input::Address(Box::new(event)));
    }

    /// I5: the watchdog removes an expired address, even if the agent is dead.
    pub(crate) fn on_address_lapses(&mut self, at: usize, until: Us) {
        if self.nodes[at].address_until == until && self.nodes[at].address_wanted {
            self.nodes[at].address_wanted = false;
            self.hold_address(at, false);
            self.send_input(at, MS / 10, Input::Address(Box::new(AddressEvent::Expired)));
        }
    }
}
