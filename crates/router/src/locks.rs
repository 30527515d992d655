//! Work never outlives its lock: when a session loses a named lock or a table lock on the primary, the other sessions of
//! its client host close too. A migration tool, for example, holds its lock on one connection and works on another.
//!
//! A host's sessions can be at several agents' ports, and a port can be lost together with the primary. Each port therefore
//! tells the others which hosts hold locks, before the client learns that it has one.

use crate::listener::Shared;
use crate::routes::Port;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use xenon_api::{LockReport, LockUser};

const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// The locks of a port that is silent for this long count as lost. The primary's agent releases them later than that.
const LEASE: Duration = Duration::from_secs(5);
/// A host stays in the reports after its last lock, so that frequent short locks need no message each.
const LINGER: Duration = Duration::from_secs(5);
/// The longest delay of a client by an agent that does not answer.
const DELIVERY_WAIT: Duration = Duration::from_millis(200);

#[derive(Default)]
struct Table {
    /// The sessions of this port that may hold a lock, by id.
    holders: HashMap<u32, LockUser>,
    /// The users in this port's reports, with the time at which they last took or released a lock.
    listed: HashMap<LockUser, Instant>,
    /// The recent losses at this port, with their version and time.
    lost: Vec<(LockUser, u64, Instant)>,
    version: u64,
    /// The last report of each other port, with the time of its arrival.
    others: HashMap<u64, (LockReport, Instant)>,
}

impl Table {
    fn add_loss(&mut self, user: LockUser) {
        self.version += 1;
        self.lost.retain(|(known, ..)| *known != user);
        self.lost.push((user, self.version, Instant::now()));
    }

    /// Drops what is outdated, and returns the users whose locks are gone.
    fn update(&mut self, term: u64, must_be_exact: bool) -> Vec<LockUser> {
        let mut gone: Vec<_> =
            self.holders.extract_if(|_, user| user.term < term).map(|(_, user)| user).collect();
        gone.iter().for_each(|user| self.add_loss(*user));
        let listed = self.listed.len();
        self.listed.retain(|user, at| {
            !must_be_exact && user.term >= term && at.elapsed() < LINGER
                || self.holders.values().any(|held| held == user)
        });
        self.version += u64::from(self.listed.len() != listed);
        self.lost.retain(|(.., at)| at.elapsed() < LEASE);
        self.others.retain(|_, (report, at)| {
            let has_expired = at.elapsed() >= LEASE;
            gone.extend(report.users.extract_if(.., |user| has_expired || user.term < term));
            !has_expired
        });
        gone
    }
}

#[derive(Default)]
pub(crate) struct Locks {
    table: Mutex<Table>,
    changed: Notify,
    /// The last version that the other ports have received, or had their time to receive.
    delivered: watch::Sender<u64>,
}

impl Locks {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn hold(&self, session: u32, user: LockUser) {
        let mut table = self.table();
        table.holders.insert(session, user);
        if table.listed.insert(user, Instant::now()).is_none() {
            table.version += 1;
        }
    }

    pub(crate) fn release(&self, session: u32) {
        let mut table = self.table();
        if let Some(user) = table.holders.remove(&session) {
            table.listed.insert(user, Instant::now());
        }
    }

    /// Waits until the other ports know of all changes so far.
    pub(crate) async fn deliver(&self) {
        let version = self.table().version;
        if *self.delivered.borrow() < version {
            self.changed.notify_one();
            // The wait cannot fail, because `self` holds the sender.
            let _ = self.delivered.subscribe().wait_for(|delivered| *delivered >= version).await;
        }
    }
}

impl Shared {
    fn close_dependents(&self, users: impl IntoIterator<Item = LockUser>) {
        for LockUser { host, term } in users {
            self.sessions.close_dependents(host, Port::Primary, term);
        }
    }

    /// Closes the sessions that may depend on a lock of this user, here and at the other ports.
    pub(crate) async fn lose_lock(&self, user: LockUser) {
        self.close_dependents([user]);
        self.locks.table().add_loss(user);
        self.locks.deliver().await;
    }

    /// Closes the sessions that may depend on a lock on a former primary, or at a silent port.
    pub(crate) fn check_locks(&self) {
        let routes = self.routes.borrow();
        let term = routes.primary.as_ref().map_or(0, |primary| primary.term);
        // The other ports decide by the last report before a switchover, or before this port falls silent.
        let must_be_exact = routes.draining || *self.stopping.borrow();
        drop(routes);
        // The table stays locked, so that no other caller finds the users gone while their sessions are still open.
        let mut table = self.locks.table();
        self.close_dependents(table.update(term, must_be_exact));
    }

    /// Tells the other ports which locks remain.
    pub(crate) async fn report_remaining_locks(&self) {
        self.check_locks();
        self.locks.deliver().await;
    }

    pub(crate) fn on_lock_report(&self, report: LockReport) {
        let mut table = self.locks.table();
        let known = table.others.get(&report.port).map_or(0, |(known, _)| known.version);
        if report.version >= known {
            self.close_dependents(
                report.lost.iter().filter(|(_, version)| *version > known).map(|(user, _)| *user),
            );
            table.others.insert(report.port, (report, Instant::now()));
        }
        drop(table);
        self.check_locks();
        self.locks.changed.notify_one();
    }

    /// Sends this port's reports and expires those of the others. Never returns.
    pub(crate) async fn exchange_lock_reports(&self) {
        let mut routes = self.routes.clone();
        let mut sent_at = Instant::now();
        loop {
            self.check_locks();
            let (report, has_others) = {
                let table = self.locks.table();
                let users = table.listed.keys().copied().collect();
                let lost = table.lost.iter().map(|(user, version, _)| (*user, *version)).collect();
                (LockReport { port: self.id, version: table.version, users, lost }, !table.others.is_empty())
            };
            let version = report.version;
            let has_news = version > *self.locks.delivered.borrow();
            let needs_renewal = !report.users.is_empty() || !report.lost.is_empty();
            if has_news || needs_renewal && sent_at.elapsed() >= RENEWAL_INTERVAL {
                sent_at = Instant::now();
                if let Some(peers) = &self.options.peers {
                    let _ = timeout(DELIVERY_WAIT, peers.report_locks(report)).await;
                }
                self.locks.delivered.send_replace(version);
            }
            tokio::select! {
                () = self.locks.changed.notified() => {}
                Ok(()) = routes.changed() => {}
                () = sleep(RENEWAL_INTERVAL / 2), if needs_renewal || has_others => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USER: LockUser = LockUser { host: std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), term: 3 };

    #[tokio::test(start_paused = true)]
    async fn locks_of_a_silent_port_count_as_lost() {
        let mut table = Table::default();
        let report = LockReport { port: 1, version: 1, users: vec![USER], lost: Vec::new() };
        table.others.insert(1, (report, Instant::now()));
        assert_eq!(table.update(3, false), []);
        tokio::time::advance(LEASE).await;
        assert_eq!(table.update(3, false), [USER]);
        assert_eq!(table.update(4, false), []);
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_locks_need_one_report_until_a_drain() {
        let locks = Locks::default();
        for _ in 0..3 {
            locks.hold(7, USER);
            locks.release(7);
            locks.table().update(3, false);
        }
        assert_eq!(locks.table().version, 1);
        locks.table().update(3, true);
        assert!(locks.table().listed.is_empty());
        assert_eq!(locks.table().version, 2);
    }
}
