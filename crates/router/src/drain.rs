//! The port's side of a drain.
//!
//! An open transaction can wait for a statement on another connection, which the drain holds back. The leader therefore
//! drains in short rounds. Each port names the client hosts whose open work has stalled, and in the next round all ports
//! let the statements of those hosts pass.

use crate::listener::Router;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use xenon_api::DrainPass;

/// Open work has stalled when its client has sent nothing for this long.
pub(crate) const STALL: Duration = Duration::from_millis(20);
/// A session whose last transaction has stalled is probably the outer one of a pair. Letting it begin another would only
/// prolong the drain, so it passes after this time only. By then it has proved to be needed, as can happen in a pool.
const OUTER_SESSION_WAIT: Duration = Duration::from_millis(250);
/// A pass lasts for this many rounds if the leader does not renew or end it.
const PASS_ROUNDS: u32 = 4;

/// The statement or login that a drain holds back.
#[derive(Clone, Copy)]
pub(crate) struct Held {
    pub(crate) since: Instant,
    /// The statement may begin a transaction or take a lock.
    pub(crate) opens_work: bool,
    /// The session's last transaction or lock has stalled.
    pub(crate) has_stalled: bool,
}

/// The pass of the current round.
pub(crate) struct Pass {
    clients: DrainPass,
    until: Instant,
}

impl Pass {
    pub(crate) fn admits(&self, host: IpAddr, held: Held) -> bool {
        let may_begin =
            self.clients.may_begin && (!held.has_stalled || held.since.elapsed() >= OUTER_SESSION_WAIT);
        Instant::now() < self.until && self.clients.hosts.contains(&host) && (!held.opens_work || may_begin)
    }
}

impl Router {
    /// Runs one round of a drain.
    ///
    /// # Errors
    /// The port has not drained, which is always so in a round with a pass. The error lists the stalled client hosts.
    pub async fn drain_round(&self, clients: DrainPass, round: Duration) -> Result<(), Vec<IpAddr>> {
        if clients.hosts.is_empty() {
            self.shared.pass.send_if_modified(|pass| pass.take().is_some());
            if timeout(round, self.drained()).await.is_ok() {
                return Ok(());
            }
        } else {
            self.shared
                .pass
                .send_replace(Some(Pass { clients, until: Instant::now() + round * PASS_ROUNDS }));
            sleep(round).await;
        }
        Err(self.shared.sessions.stalled_hosts().into_iter().collect())
    }

    /// Resolves when the routes are draining, no session of the write port needs the old primary any more, and the other
    /// ports know which locks remain.
    pub async fn drained(&self) {
        let mut routes = self.shared.routes.clone();
        let mut busy = self.shared.sessions.busy.subscribe();
        // A session becomes busy before it reads the routes and the pass, so reading in the opposite order misses none.
        loop {
            let is_draining = routes.borrow_and_update().draining;
            if is_draining && *busy.borrow_and_update() == 0 {
                return self.shared.report_remaining_locks().await;
            }
            tokio::select! {
                Ok(()) = routes.changed() => {}
                Ok(()) = busy.changed(), if is_draining => {}
                else => return std::future::pending().await,
            }
        }
    }
}
