//! The clients of the workload.
//!
//! Like a driver with a list of hosts, a client connects to the first server with `read_only=0` and stays there until a
//! statement fails. It never asks an agent, so it keeps writing to a deposed primary for as long as that is possible.

use super::STATEMENT_TIMEOUT;
use super::journal::{Journal, Method, Object, Operation, Outcome, Transfer, object_name};
use super::schema::ACCOUNTS;
use super::snapshot::prepared_branches;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use xenon_testkit::{Account, Sql};

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Migrations drop the oldest object when there are this many.
const LIVE_OBJECTS: usize = 4;
/// Errors that prove that nothing was committed: read-only (two codes), lock wait timeout, deadlock, and a missing table
/// or column (three codes). With the last three, a later drop or rename cannot hide a lost migration.
const REFUSALS: [u16; 7] = [1290, 1836, 1205, 1213, 1051, 1091, 1146];

/// A long operation that a test starts just before a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Job {
    /// A transfer that also rewrites 8 MB of documents.
    LargeTransaction,
    /// An `ALTER TABLE` that copies the documents.
    CopyingAlter,
}

pub(super) struct Shared {
    nodes: Vec<SocketAddr>,
    account: Account,
    journal: Mutex<Journal>,
    pub(super) stopping: AtomicBool,
    pub(super) migrates: AtomicBool,
}

impl Shared {
    pub(super) fn new(nodes: Vec<SocketAddr>, account: Account) -> Self {
        Self {
            nodes,
            account,
            journal: Mutex::default(),
            stopping: AtomicBool::new(false),
            migrates: AtomicBool::new(true),
        }
    }

    pub(super) fn journal(&self) -> MutexGuard<'_, Journal> {
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A failed statement, and the outcome that the failure implies.
struct Failure(Outcome, mysql_async::Error);

pub(super) struct Client {
    shared: Arc<Shared>,
    random: StdRng,
    node: usize,
    connection: Option<Sql>,
}

impl Client {
    pub(super) fn new(shared: &Arc<Shared>, seed: u64) -> Self {
        Self { shared: shared.clone(), random: StdRng::seed_from_u64(seed), node: 0, connection: None }
    }

    pub(super) async fn run_transfers(mut self, method: Method) {
        while !self.is_stopping() {
            let transfer = self.draw_transfer(method);
            self.attempt(transfer).await;
            self.pause(0..400).await;
        }
    }

    pub(super) async fn run_migrations(mut self) {
        while !self.is_stopping() {
            let live = self.shared.journal().live_objects();
            let operation = match live.first() {
                Some((Object::Table, id)) if self.random.random_bool(0.3) => Operation::Rename(*id),
                Some((object, id)) if live.len() >= LIVE_OBJECTS => Operation::Drop(*object, *id),
                _ if self.random.random_bool(0.5) => Operation::Create(Object::Table),
                _ => Operation::Create(Object::ColumnOf("accounts")),
            };
            if self.shared.migrates.load(Ordering::Relaxed) {
                self.attempt(operation).await;
            }
            self.pause(500..3_000).await;
        }
    }

    pub(super) async fn run_job(mut self, job: Job) {
        let operation = match job {
            Job::LargeTransaction => self.draw_transfer(Method::Large),
            Job::CopyingAlter => Operation::Create(Object::ColumnOf("documents")),
        };
        while !self.is_stopping() && self.attempt(operation).await != Outcome::Acknowledged {
            self.pause(500..1_500).await;
        }
    }

    /// Runs the transaction manager's periodic recovery scan until the task is aborted.
    pub(super) async fn run_xa_recovery(mut self) {
        loop {
            if let Some(mut sql) = self.take_connection().await
                && self.resolve_branches(&mut sql).await.is_some()
            {
                self.connection = Some(sql);
            }
            self.pause(200..400).await;
        }
    }

    /// Commits the prepared branches that have a commit decision, and rolls back the others (presumed abort).
    ///
    /// A transaction manager forgets its decision once the commit is acknowledged. If that commit is lost and the branch
    /// reappears, it is therefore rolled back, and the checker reports the loss.
    async fn resolve_branches(&self, sql: &mut Sql) -> Option<()> {
        let branches = prepared_branches(sql).await.ok()?;
        require_writable(sql).await?;
        for id in branches.iter().filter_map(|xid| xid.parse::<usize>().ok()) {
            let recorded = self.shared.journal().entries.get(id)?.outcome;
            let (verb, outcome) = match recorded {
                Outcome::Running => continue,
                Outcome::CommitDecided => ("COMMIT", Outcome::Acknowledged),
                Outcome::Acknowledged | Outcome::Refused | Outcome::Unknown => ("ROLLBACK", recorded),
            };
            // A branch may have ended since the scan, or still belong to a session. The next scan sees what is left.
            if send(sql, &format!("XA {verb} '{id}'")).await.is_ok() {
                let mut journal = self.shared.journal();
                journal.finish(id, outcome, None);
                journal.recovered += 1;
            }
        }
        Some(())
    }

    fn is_stopping(&self) -> bool {
        self.shared.stopping.load(Ordering::Relaxed)
    }

    async fn pause(&mut self, range_ms: Range<u64>) {
        tokio::time::sleep(Duration::from_millis(self.random.random_range(range_ms))).await;
    }

    fn draw_transfer(&mut self, method: Method) -> Operation {
        let payer = self.random.random_range(0..ACCOUNTS);
        let payee = (payer + self.random.random_range(1..ACCOUNTS)) % ACCOUNTS;
        Operation::Transfer(Transfer { method, payer, payee, amount: self.random.random_range(1..100) })
    }

    /// Returns the current connection, or tries each node once for a new one.
    async fn take_connection(&mut self) -> Option<Sql> {
        for _ in 0..self.shared.nodes.len() {
            if self.connection.is_none() {
                self.node = (self.node + 1) % self.shared.nodes.len();
                self.connection = connect(*self.shared.nodes.get(self.node)?, &self.shared.account).await;
            }
        }
        self.connection.take()
    }

    /// Runs one operation and records its outcome. A failure closes the connection, which rolls back what is open.
    async fn attempt(&mut self, operation: Operation) -> Outcome {
        let Some(mut sql) = self.take_connection().await else { return Outcome::Refused };
        let id = self.shared.journal().begin(operation, self.node);
        let (outcome, error) = match self.execute(&mut sql, id, operation).await {
            Ok(outcome) => {
                self.connection = Some(sql);
                (outcome, None)
            }
            Err(Failure(outcome, error)) => (outcome, Some(error.to_string())),
        };
        self.shared.journal().finish(id, outcome, error);
        outcome
    }

    async fn execute(&mut self, sql: &mut Sql, id: usize, operation: Operation) -> Result<Outcome, Failure> {
        let ddl = match operation {
            Operation::Transfer(transfer) => return self.transfer(sql, id, transfer).await,
            Operation::Create(Object::Table) => {
                format!("CREATE TABLE {} (id INT PRIMARY KEY)", object_name(id))
            }
            Operation::Create(Object::ColumnOf(table)) => {
                format!(
                    "ALTER TABLE {table} ADD {} INT NOT NULL DEFAULT {id}, ALGORITHM=COPY",
                    object_name(id)
                )
            }
            Operation::Rename(created) => {
                format!("RENAME TABLE {} TO {}", object_name(created), object_name(id))
            }
            Operation::Drop(Object::Table, created) => format!("DROP TABLE {}", object_name(created)),
            Operation::Drop(Object::ColumnOf(table), created) => {
                format!("ALTER TABLE {table} DROP {}", object_name(created))
            }
        };
        commit(sql, &ddl).await
    }

    async fn transfer(&mut self, sql: &mut Sql, id: usize, transfer: Transfer) -> Result<Outcome, Failure> {
        let Transfer { method, payer, payee, amount } = transfer;
        let call = |procedure: &str| format!("CALL {procedure}({id}, {payer}, {payee}, {amount})");
        match method {
            Method::Procedure => commit(sql, &call("transfer")).await,
            Method::PrivilegedProcedure => commit(sql, &call("privileged_transfer")).await,
            Method::Plain | Method::Large => {
                send(sql, "BEGIN").await?;
                if method == Method::Large {
                    send(
                        sql,
                        &format!(
                            "UPDATE documents SET revision = revision + 1, body = REPEAT('{id:010}', 400)"
                        ),
                    )
                    .await?;
                }
                book(sql, id, transfer).await?;
                commit(sql, "COMMIT").await
            }
            Method::Xa | Method::XaOnePhase => {
                send(sql, &format!("XA START '{id}'")).await?;
                book(sql, id, transfer).await?;
                send(sql, &format!("XA END '{id}'")).await?;
                if method == Method::XaOnePhase {
                    return commit(sql, &format!("XA COMMIT '{id}' ONE PHASE")).await;
                }
                self.commit_in_two_phases(sql, id).await
            }
        }
    }

    async fn commit_in_two_phases(&mut self, sql: &mut Sql, id: usize) -> Result<Outcome, Failure> {
        send(sql, &format!("XA PREPARE '{id}'")).await?;
        // The transaction manager prepares its other branches meanwhile, and sometimes one of them fails.
        self.pause(0..200).await;
        if self.random.random_bool(0.1) {
            return send(sql, &format!("XA ROLLBACK '{id}'")).await.map(|()| Outcome::Refused);
        }
        commit(sql, &format!("XA COMMIT '{id}'"))
            .await
            .map_err(|Failure(_, error)| Failure(Outcome::CommitDecided, error))
    }
}

async fn connect(address: SocketAddr, account: &Account) -> Option<Sql> {
    let mut sql = Sql::connect_to(address, account).await.ok()?;
    require_writable(&mut sql).await?;
    for statement in ["USE bank", "SET lock_wait_timeout = 5, innodb_lock_wait_timeout = 5"] {
        sql.run(statement, PROBE_TIMEOUT).await.ok()?;
    }
    Some(sql)
}

async fn require_writable(sql: &mut Sql) -> Option<()> {
    (sql.row::<u8>("SELECT @@read_only", PROBE_TIMEOUT).await.ok()? == 0).then_some(())
}

async fn book(sql: &mut Sql, id: usize, transfer: Transfer) -> Result<(), Failure> {
    for (account, amount) in transfer.entries() {
        send(sql, &format!("UPDATE accounts SET balance = balance + {amount} WHERE id = {account}")).await?;
        send(
            sql,
            &format!("INSERT INTO ledger (transfer, account, amount) VALUES ({id}, {account}, {amount})"),
        )
        .await?;
    }
    Ok(())
}

/// Sends a statement that does not commit.
async fn send(sql: &mut Sql, statement: &str) -> Result<(), Failure> {
    let answer = sql.ask::<mysql_async::Row>(statement, STATEMENT_TIMEOUT).await;
    answer.map(drop).map_err(|error| Failure(Outcome::Refused, error))
}

/// Sends a statement that commits.
async fn commit(sql: &mut Sql, statement: &str) -> Result<Outcome, Failure> {
    send(sql, statement).await.map(|()| Outcome::Acknowledged).map_err(|Failure(_, error)| match &error {
        mysql_async::Error::Server(answer) if REFUSALS.contains(&answer.code) => {
            Failure(Outcome::Refused, error)
        }
        _ => Failure(Outcome::Unknown, error),
    })
}
