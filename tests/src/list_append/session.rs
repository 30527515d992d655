//! A session at a write port, which runs transactions and records exactly what it knows about each.

use super::history::{Mode, Outcome, Step, Transaction, Value};
use super::{IMPATIENT, Shared};
use mysql_async::Error;
use std::sync::Arc;
use std::time::Duration;
use xenon_testkit::Sql;

/// The errors of a commit that promise that it had no effect: rolled back, no primary, read-only and offline.
const REFUSALS: [u16; 4] = [1213, 3168, 1290, 3032];
/// An impatient client cancels its statement after this, through a second connection, as drivers do.
const QUERY_TIMEOUT: Duration = Duration::from_millis(200);
/// The port must carry these settings to each new primary.
const SETTINGS: [&str; 2] =
    ["SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE", "SET innodb_lock_wait_timeout = 2"];

pub(super) struct Session {
    shared: Arc<Shared>,
    sql: Sql,
    port: usize,
    /// The timeout of each statement.
    patience: Duration,
}

enum Failure {
    /// No statement that commits an append was sent.
    BeforeCommit(Error),
    AtCommit(Error),
}

impl Failure {
    fn classify(self) -> (Outcome, Error) {
        match self {
            Self::BeforeCommit(error) => (Outcome::Failed, error),
            Self::AtCommit(Error::Server(answer)) if REFUSALS.contains(&answer.code) => {
                (Outcome::Failed, Error::Server(answer))
            }
            Self::AtCommit(error) => (Outcome::Unknown, error),
        }
    }
}

impl Session {
    /// Returns `None` if the port does not serve at present.
    pub(super) async fn open(shared: Arc<Shared>, port: usize, patience: Duration) -> Option<Self> {
        let mut sql = Sql::connect_to(*shared.ports.get(port)?, &shared.account).await.ok()?;
        for statement in SETTINGS {
            sql.run(statement, patience).await.ok()?;
        }
        Some(Self { shared, sql, port, patience })
    }

    /// Runs and records a transaction. Returns the session if it can run another.
    pub(super) async fn run(mut self, mode: Mode, plan: Vec<Step>) -> Option<Self> {
        let mut steps = Vec::new();
        let begun = self.shared.started.elapsed();
        let (outcome, error) = match self.execute(mode, plan, &mut steps).await.map_err(Failure::classify) {
            Ok(()) => (Outcome::Ok, None),
            Err((outcome, error)) => (outcome, Some(error.to_string())),
        };
        let ended = self.shared.started.elapsed();
        let transaction = Transaction { port: self.port, mode, steps, begun, ended, outcome, error };
        self.shared.history().transactions.push(transaction);
        if outcome != Outcome::Ok {
            // Some errors leave the transaction open, and the next BEGIN would commit it.
            self.send("ROLLBACK").await.ok()?;
        }
        Some(self)
    }

    async fn execute(&mut self, mode: Mode, plan: Vec<Step>, steps: &mut Vec<Step>) -> Result<(), Failure> {
        let begin = match mode {
            Mode::ReadWrite => "BEGIN",
            Mode::ReadOnly => "START TRANSACTION READ ONLY",
            Mode::AutocommitAppend => return self.send_steps(plan, steps).await.map_err(Failure::AtCommit),
            Mode::AutocommitRead | Mode::IdleRead => {
                return self.send_steps(plan, steps).await.map_err(Failure::BeforeCommit);
            }
        };
        self.send(begin).await.map_err(Failure::BeforeCommit)?;
        self.send_steps(plan, steps).await.map_err(Failure::BeforeCommit)?;
        self.send("COMMIT").await.map(drop).map_err(Failure::AtCommit)
    }

    async fn send_steps(&mut self, plan: Vec<Step>, steps: &mut Vec<Step>) -> Result<(), Error> {
        for step in plan {
            match step {
                Step::Append(key, value) => {
                    steps.push(step);
                    let statement = format!(
                        "INSERT INTO app.lists VALUES ({key}, '{value}') \
                         ON DUPLICATE KEY UPDATE items = CONCAT(items, ',{value}')"
                    );
                    self.send(&statement).await?;
                }
                Step::Read(key, _) => {
                    let rows = self.send(&format!("SELECT items FROM app.lists WHERE id = {key}")).await?;
                    steps.push(Step::Read(key, rows.iter().flat_map(|items| parse_list(items)).collect()));
                }
            }
        }
        Ok(())
    }

    async fn send(&mut self, statement: &str) -> Result<Vec<String>, Error> {
        let id = self.sql.id().filter(|_| self.patience == IMPATIENT);
        let port = self.shared.ports.get(self.port).copied();
        let cancel = async {
            tokio::time::sleep(QUERY_TIMEOUT).await;
            if let (Some(id), Some(port)) = (id, port)
                && let Ok(mut other) = Sql::connect_to(port, &self.shared.account).await
            {
                // The session may have ended meanwhile.
                let _ = other.run(&format!("KILL QUERY {id}"), IMPATIENT).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            answer = self.sql.ask(statement, self.patience) => answer,
            never = cancel => never,
        }
    }
}

/// Damaged text becomes a value that nobody has appended, so that the checker reports it.
pub(super) fn parse_list(items: &str) -> Vec<Value> {
    items.split(',').map(|item| item.parse().unwrap_or(Value::MAX)).collect()
}
