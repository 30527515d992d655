//! A seeded banking application that runs against a cluster, and a checker for its data.
//!
//! An unprivileged account moves money with ordinary transactions, XA and stored procedures, and migrates the schema
//! meanwhile. A trigger audits every ledger entry. The clients record each outcome in a journal, which the checker
//! compares with the data of every node. The seed determines the operations and pauses, but not their interleaving.

mod checker;
mod client;
mod deployment;
mod journal;
mod schema;
mod snapshot;

pub use checker::{Defect, Violation};
pub use client::Job;
pub use deployment::{Deployment, Servers};

use crate::HEALS;
use anyhow::{Context, Result, ensure};
use client::{Client, Shared};
use journal::{Method, Outcome};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};
use tokio::task::JoinSet;
use xenon_testkit::{Account, Sql, random_text};

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Each entry is one concurrent client. Together they commit about 30 transactions a second.
const TELLERS: [Method; 7] = [
    Method::Plain,
    Method::Plain,
    Method::Xa,
    Method::Xa,
    Method::XaOnePhase,
    Method::Procedure,
    Method::PrivilegedProcedure,
];

/// The running application. Dropping it aborts its clients.
pub struct Workload {
    shared: Arc<Shared>,
    random: StdRng,
    tellers: Vec<Method>,
    clients: JoinSet<()>,
    resumed: SystemTime,
    /// The primary's ledger at the last check.
    ledger: snapshot::Entries,
    _xa_recovery: JoinSet<()>,
}

impl Workload {
    /// Creates the account and the database `bank` on the primary, and starts the clients.
    ///
    /// # Errors
    /// There is no primary, or it refuses the schema.
    pub async fn start(cluster: &impl Deployment, seed: u64) -> Result<Self> {
        Self::start_tellers(cluster, seed, TELLERS.to_vec()).await
    }

    /// Like [`Workload::start`], for Galera, which refuses XA.
    ///
    /// # Errors
    /// See [`Workload::start`].
    pub async fn start_without_xa(cluster: &impl Deployment, seed: u64) -> Result<Self> {
        let tellers = TELLERS.into_iter().filter(|method| !matches!(method, Method::Xa | Method::XaOnePhase));
        Self::start_tellers(cluster, seed, tellers.collect()).await
    }

    async fn start_tellers(cluster: &impl Deployment, seed: u64, tellers: Vec<Method>) -> Result<Self> {
        let account = Account { user: "bank".to_owned(), password: random_text(20) };
        schema::create(cluster, &account).await.context("creating the workload's schema")?;
        let shared = Arc::new(Shared::new(cluster.client_addresses(), account));
        let mut random = StdRng::seed_from_u64(seed);
        let recovery = JoinSet::from_iter([Client::new(&shared, random.random()).run_xa_recovery()]);
        let mut workload = Self {
            shared,
            random,
            tellers,
            clients: JoinSet::new(),
            resumed: SystemTime::now(),
            ledger: snapshot::Entries::new(),
            _xa_recovery: recovery,
        };
        workload.resume();
        Ok(workload)
    }

    /// Starts the clients again after a check.
    pub fn resume(&mut self) {
        self.resumed = SystemTime::now();
        self.shared.stopping.store(false, Ordering::Relaxed);
        for method in self.tellers.iter().copied() {
            self.clients.spawn(Client::new(&self.shared, self.random.random()).run_transfers(method));
        }
        self.clients.spawn(Client::new(&self.shared, self.random.random()).run_migrations());
    }

    /// Suspends or continues the schema changes.
    pub fn set_migrations(&self, are_on: bool) {
        self.shared.migrates.store(are_on, Ordering::Relaxed);
    }

    /// Starts a long operation in the background, which is retried until it is acknowledged or a check begins.
    pub fn begin(&mut self, job: Job) {
        self.clients.spawn(Client::new(&self.shared, self.random.random()).run_job(job));
    }

    /// Waits until a new transfer of every method has been acknowledged.
    ///
    /// # Errors
    /// The bound passes.
    pub async fn wait_for_progress(&self, cluster: &impl Deployment, bound: Duration) -> Result<()> {
        let first = self.shared.journal().next_id();
        let progressed = async || {
            let journal = self.shared.journal();
            self.tellers
                .iter()
                .all(|method| journal.has_acknowledged(*method, first))
                .then_some(())
                .with_context(|| journal.last_errors())
        };
        cluster.eventually(bound, "every client of the workload commits", progressed).await
    }

    /// Waits until the journal has an acknowledged large transaction and acknowledged DDL.
    ///
    /// # Errors
    /// That takes longer than [`HEALS`].
    pub async fn wait_for_coverage(&self, cluster: &impl Deployment) -> Result<()> {
        let covered = async || {
            let journal = self.shared.journal();
            (journal.has_acknowledged(Method::Large, 0) && !journal.live_objects().is_empty())
                .then_some(())
                .with_context(|| journal.last_errors())
        };
        cluster.eventually(HEALS, "a large transaction and DDL commit", covered).await
    }

    /// Describes the longest time without an acknowledged commit, the slowest operation and the errors since the clients last started.
    pub fn disruption(&self) -> String {
        self.shared.journal().disruption_since(self.resumed)
    }

    /// Returns the longest time without an acknowledged commit since `time`.
    pub fn longest_pause_since(&self, time: SystemTime) -> Duration {
        self.shared.journal().longest_pause_since(time).0
    }

    /// Accepts that the commits since `time` may be lost, and returns the ids of the acknowledged transfers among them.
    pub fn write_off(&self, time: SystemTime) -> Vec<usize> {
        self.shared.journal().write_off(time)
    }

    /// Returns whether the primary had this transfer at the last check.
    pub fn has_kept(&self, transfer: usize) -> bool {
        self.ledger.contains_key(&transfer)
    }

    /// Stops the clients, waits for replication, and returns everything that is wrong on any node.
    ///
    /// # Errors
    /// Prepared branches stay on the primary, or a node does not catch up within the bound.
    pub async fn violations(&mut self, cluster: &impl Deployment, bound: Duration) -> Result<Vec<Violation>> {
        self.shared.stopping.store(true, Ordering::Relaxed);
        while let Some(ended) = self.clients.join_next().await {
            ended?;
        }
        let (primary, snapshots) = snapshot::of_all_nodes(cluster, bound).await?;
        self.ledger.clone_from(&snapshots.get(primary).context("the primary's snapshot")?.ledger);
        Ok(checker::check(&self.shared.journal(), &snapshots, primary))
    }

    /// Like [`Workload::violations`], but fails on a violation and returns a summary otherwise.
    ///
    /// # Errors
    /// The data is wrong or cannot be read.
    pub async fn check(&mut self, cluster: &impl Deployment, bound: Duration) -> Result<String> {
        let found: Vec<String> =
            self.violations(cluster, bound).await?.iter().map(ToString::to_string).collect();
        ensure!(
            found.is_empty(),
            "the workload's data is wrong:\n{}\n{}",
            found.join("\n"),
            cluster.describe().await
        );
        Ok(format!("{}; all nodes are equal", self.shared.journal().summary()))
    }

    /// Compares a server that was restored to `time` with the journal, and returns a summary. Call [`Workload::check`]
    /// first, which establishes the fate of unanswered transfers.
    ///
    /// # Errors
    /// The data is wrong or cannot be read.
    pub async fn check_restored(&self, sql: &mut Sql, time: SystemTime) -> Result<String> {
        let mut snapshot = snapshot::read(sql).await?;
        // A restore can stop between the two phases. A branch that should have been committed is reported as lost.
        snapshot.prepared.clear();
        let journal = self.shared.journal().as_of(time, |id| self.ledger.contains_key(&id));
        let found: Vec<_> =
            checker::check(&journal, &[snapshot], 0).iter().map(ToString::to_string).collect();
        ensure!(found.is_empty(), "the restored data is wrong:\n{}", found.join("\n"));
        let [present, absent, unknown] =
            [Outcome::Acknowledged, Outcome::Refused, Outcome::Unknown].map(|outcome| journal.count(outcome));
        Ok(format!(
            "{present} earlier transactions present, {absent} later or refused absent, {unknown} in flight or unanswered"
        ))
    }
}
