//! Clients for flow control: transactions of several sizes, a shared row, and sessions at a client port.
//!
//! The waits for a hold, for the shared row and at a port are charged to the client after its commit.

use super::World;
use super::queue::{Event, MS, SECOND, Us};
use crate::mysqld::{OPERATORS_GROUP_COMMIT, Tx};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;
use xenon_api::{PacedAccount, PortLoad};
use xenon_plan::flow::{Pacer, PeakRate};

/// The time that the primary needs for a row. Its sessions run in parallel.
const WRITE_ROW: Us = 100;
/// The time that a replica needs for a row. It applies one transaction after another.
const APPLY_ROW: Us = 50;
/// The size of a row in the binary log.
const ROW_BYTES: u64 = 400;
/// The time for which an undelayed commit keeps the shared row locked.
const COMMIT: Us = 2 * MS;
/// An account counts as paced for this long after a wait.
const PACED_TIME: Us = 5 * SECOND;

/// A client that repeats one transaction.
#[derive(Debug, Clone, Copy)]
pub struct Writer {
    /// The name of its account.
    pub user: &'static str,
    /// The size of the transaction.
    pub rows: u64,
    /// The transaction updates the row that all such writers share.
    pub shares_row: bool,
    /// The time between two transactions.
    pub pause: Duration,
    /// The node whose client port it uses, as 1 for `n1`. `None` connects directly.
    pub port: Option<usize>,
}

#[derive(Debug)]
struct Session {
    writer: Writer,
    pacer: Pacer,
    /// The end of the last wait at the port.
    resumed: Us,
    paced_until: Us,
    commits: u64,
}

/// The writers of a run.
#[derive(Debug, Default)]
pub(crate) struct Writers {
    /// By the index of the client.
    sessions: BTreeMap<usize, Session>,
    /// By the transaction's content.
    rows: BTreeMap<u64, u64>,
    /// By the index of the port's node.
    peaks: BTreeMap<usize, PeakRate>,
    shared_row_free_at: Us,
}

impl Writers {
    pub(crate) fn has(&self, client: usize) -> bool {
        self.sessions.contains_key(&client)
    }

    pub(crate) fn on_write(&mut self, client: usize, tx: &Tx) {
        if let Some(session) = self.sessions.get(&client) {
            self.rows.insert(tx.content, session.writer.rows);
        }
    }

    /// Returns the time that a replica needs for the transaction's rows.
    pub(crate) fn apply_time(&self, tx: &Tx) -> Us {
        self.rows.get(&tx.content).map_or(0, |rows| rows * APPLY_ROW)
    }

    pub(crate) fn bytes(&self, tx: &Tx) -> u64 {
        self.rows.get(&tx.content).map_or(0, |rows| rows * ROW_BYTES)
    }

    pub(crate) fn commits_of(&self, user: &str) -> u64 {
        self.sessions.values().filter(|it| it.writer.user == user).map(|it| it.commits).sum()
    }

    pub(crate) fn stop(&mut self, user: &str) {
        for session in self.sessions.values_mut().filter(|it| it.writer.user == user) {
            session.writer.pause = Duration::from_secs(3600);
        }
    }

    pub(crate) fn port_load(&self, at: usize, now: Us) -> PortLoad {
        let paced =
            self.sessions.values().filter(|it| it.writer.port == Some(at + 1) && now < it.paced_until);
        let account = |it: &Session| PacedAccount {
            user: it.writer.user.to_owned(),
            client: Ipv4Addr::LOCALHOST.into(),
        };
        PortLoad {
            peak_rate: self.peaks.get(&at).map_or(0, |peak| peak.rows_per_s(now / MS)),
            paced: paced.map(account).collect(),
            stalled_hosts: Vec::new(),
        }
    }
}

impl World {
    pub(crate) fn add_writer(&mut self, writer: Writer) {
        let client = self.clients.len();
        self.clients.push(super::Client::default());
        let session =
            Session { writer, pacer: Pacer::default(), resumed: self.now, paced_until: 0, commits: 0 };
        self.writers.sessions.insert(client, session);
        let delay = self.rng.between(0, 100 * MS);
        self.enqueue(delay, Event::Client { client, turn: 0 });
    }

    /// Returns the time until a server releases a commit that arrives now.
    pub(super) fn commit_delay(&self, at: usize) -> Us {
        let server = &self.nodes[at].mysqld;
        server.group_commit.delay_us.saturating_sub(OPERATORS_GROUP_COMMIT.delay_us)
            + server.commits_held_until.saturating_sub(self.now)
    }

    /// Takes a commit on this server. Returns the time until the client's next commit, if the client is a [`Writer`].
    pub(super) fn on_writer_commit(&mut self, at: usize, client: usize) -> Option<Us> {
        let delay = self.commit_delay(at);
        let Writers { sessions, peaks, shared_row_free_at, .. } = &mut self.writers;
        let session = sessions.get_mut(&client)?;
        let writer = session.writer;
        session.commits += 1;
        let mut done = self.now + delay + COMMIT;
        if writer.shares_row {
            done = done.max(*shared_row_free_at + COMMIT);
            *shared_row_free_at = done;
        }
        if let Some(port) = writer.port.map(|node| node - 1) {
            let pacing = self.nodes[port].agent.as_ref().map(|agent| agent.node.client_routes().pacing);
            let row_wait = Duration::from_nanos(pacing.map_or(0, |pacing| pacing.row_wait_ns));
            let elapsed = Duration::from_micros(done.saturating_sub(session.resumed));
            let wait = session.pacer.on_commit(writer.rows, elapsed, row_wait);
            session.pacer.on_waited(wait);
            peaks.entry(port).or_default().record(self.now / MS, &session.pacer);
            done += wait.as_micros() as Us;
            session.resumed = done;
            if !wait.is_zero() {
                session.paced_until = done + PACED_TIME;
            }
        }
        let work = writer.rows * WRITE_ROW + writer.pause.as_micros() as Us;
        Some(done - self.now + self.rng.between(work * 8 / 10, work * 12 / 10))
    }
}
