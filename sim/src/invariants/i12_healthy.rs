//! I12: once the status has been HEALTHY for as long as the agents need to judge a fault, new clients can write. If it
//! also predicts a failover, the loss of the primary's host gives a new primary. I2 checks what that primary has.

use crate::world::World;
use crate::world::queue::{SECOND, Us};
use xenon_diagnosis::{Failover, State};

/// L7: the interval between two logins, the time for which they must fail, and one timeout.
const JUDGED_AFTER: Us = 12 * SECOND;
const STATUS_INTERVAL: Us = SECOND;
const FAILOVER_TIMEOUT: Us = 30 * SECOND;

/// The status's claims since the last fault began.
#[derive(Debug, Default)]
pub(crate) struct HealthClaim {
    read_at: Us,
    healthy_since: Option<Us>,
    served_at: Us,
    /// The time at which the primary's host was taken down to test the claim. Other faults neither begin nor end then.
    trial: Option<Us>,
}

impl HealthClaim {
    pub(crate) fn restart(&mut self) {
        self.healthy_since = None;
    }

    pub(crate) fn is_on_trial(&self) -> bool {
        self.trial.is_some()
    }

    fn has_lasted(&self, now: Us) -> bool {
        self.healthy_since.is_some_and(|since| now >= since + JUDGED_AFTER)
    }
}

impl World {
    pub(super) fn check_healthy(&mut self, serves: bool) {
        let now = self.now;
        if let Some(began) = self.history.health.trial {
            return self.judge_trial(began, serves);
        }
        if serves {
            self.history.health.served_at = now;
        }
        if now < self.history.health.read_at + STATUS_INTERVAL {
            return;
        }
        let is_healthy = self.read_status().is_some_and(|health| health.state == State::Healthy);
        let claim = &mut self.history.health;
        claim.read_at = now;
        claim.healthy_since = if is_healthy { claim.healthy_since.or(Some(now)) } else { None };
        if claim.has_lasted(now) && now >= claim.served_at + JUDGED_AFTER && self.is_watched_from_outside() {
            let message =
                format!("HEALTHY for {} s, in which no new client could write", JUDGED_AFTER / SECOND);
            self.history.violate("I12", message);
        }
    }

    /// Returns whether another voter with data makes logins. The only server's agent sees no closed port.
    fn is_watched_from_outside(&self) -> bool {
        let agent = self.leader().and_then(|leader| self.nodes[leader].agent.as_ref());
        agent.is_some_and(|agent| !agent.core().has_the_only_data())
    }

    /// Takes the primary's host down before the faults end, if the status promises a failover. Returns whether it did.
    pub(crate) fn begin_failover_trial(&mut self) -> bool {
        let is_promised = self.history.health.has_lasted(self.now)
            && self
                .read_status()
                .is_some_and(|it| it.state == State::Healthy && it.failover == Failover::Ready);
        let Some(leader) = self.leader().filter(|_| is_promised) else { return false };
        self.log
            .write(self.now, "-", "trial", || "HEALTHY has lasted, so the primary's host is lost".to_owned());
        self.history.health.trial = Some(self.now);
        self.history.harm.excuse();
        self.disturb(leader, 0);
        self.cut_power(leader);
        true
    }

    fn judge_trial(&mut self, began: Us, serves: bool) {
        if serves {
            self.history.health.trial = None;
            self.heal();
        } else if self.now > began + FAILOVER_TIMEOUT {
            let status = self.read_status().map(|health| health.text).unwrap_or_default();
            let message =
                format!("the status was HEALTHY, and no primary has followed the lost one: {status}");
            self.history.violate("I12", message);
        }
    }
}
