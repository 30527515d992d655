//! D6: proves that a replica has the commits for which a MariaDB primary has said OK.
//!
//! **A client hears OK only for a commit that a majority has.** A hard `KILL` ends the wait of a whole commit group, and the
//! server reports success to its clients. It counts those commits, so a counter that has not moved between a command and its
//! reply is the proof. Otherwise the leader must vouch for everything that its server has logged.

use crate::errors::{Obstacle, code_of};
use crate::login::{self, Source};
use crate::peers::Peers;
use crate::routes::Target;
use crate::server::{Failure, Server};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const COUNTER: &str = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_master_no_tx'";
/// An older reading is repeated before a command, so that earlier kills or a closed connection do not delay its reply.
const BASELINE_AGE_MAX: Duration = Duration::from_secs(1);
const QUESTION_INTERVAL: Duration = Duration::from_millis(50);
/// The replies of a replaced primary may still be on their way.
const PRIMARIES_MAX: usize = 2;

/// The watches of the latest primaries.
#[derive(Default)]
pub(crate) struct Acknowledgements(Mutex<Vec<Arc<Watch>>>);

impl Acknowledgements {
    pub(crate) fn of(&self, primary: &Target) -> Arc<Watch> {
        let mut watches = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_wanted =
            |it: &&Arc<Watch>| it.primary.term == primary.term && it.primary.is_same_server(primary);
        if let Some(watch) = watches.iter().find(is_wanted) {
            return Arc::clone(watch);
        }
        let watch = Arc::new(Watch {
            primary: primary.clone(),
            known: Mutex::default(),
            counter: tokio::sync::Mutex::default(),
            question: tokio::sync::Mutex::default(),
        });
        watches.insert(0, Arc::clone(&watch));
        watches.truncate(PRIMARIES_MAX);
        watch
    }
}

/// The evidence about the commits of one term. Sessions take turns, so one reading or answer serves all that wait for it.
pub(crate) struct Watch {
    primary: Target,
    known: Mutex<Known>,
    counter: tokio::sync::Mutex<Option<Counter>>,
    question: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Known {
    /// The start of the last reading that has ended, with or without a value.
    read_at: Option<Instant>,
    /// The server has released no commit between these times.
    steady: Option<(Instant, Instant)>,
    /// A majority has every commit that ended before this time.
    replicated_until: Option<Instant>,
    has_warned: bool,
}

/// A session that reads the counter. Values of different connections are never compared, because a restart resets it.
struct Counter {
    server: Server,
    value: u64,
    steady_since: Instant,
}

impl Counter {
    async fn open(primary: &Target, source: Source, peers: &dyn Peers) -> Result<Counter, Failure> {
        let (user, password) = peers.replication_account();
        let mut server = login::log_in_as(primary, source, &user, &password).await?;
        let value = read_value(&mut server).await?;
        Ok(Counter { server, value, steady_since: Instant::now() })
    }

    async fn read(mut self) -> Result<Counter, Failure> {
        let value = read_value(&mut self.server).await?;
        if value != self.value && !may_commit_alone(&mut self.server).await? {
            self.steady_since = Instant::now();
        }
        Ok(Counter { value, ..self })
    }
}

async fn read_value(server: &mut Server) -> Result<u64, Failure> {
    let answer = server.query(COUNTER).await?;
    let [_, value] = answer.values()?;
    value.number()
}

/// C5: a primary that is part of every majority counts its commits too while no replica is connected.
async fn may_commit_alone(server: &mut Server) -> Result<bool, Failure> {
    let answer = server.select("@@global.rpl_semi_sync_master_wait_no_slave + 0").await?;
    let [waits] = answer.values()?;
    Ok(waits.number()? == 0)
}

impl Watch {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_new(&self) -> bool {
        self.known().read_at.is_none()
    }

    pub(crate) fn has_baseline(&self) -> bool {
        self.known().read_at.is_some_and(|at| at.elapsed() < BASELINE_AGE_MAX)
    }

    /// Makes sure of a reading that has begun after `time`.
    pub(crate) async fn read_after(&self, time: Instant, source: Source, peers: &dyn Peers) {
        let mut counter = self.counter.lock().await;
        if self.known().read_at.is_some_and(|at| at >= time) {
            return;
        }
        let began = Instant::now();
        if let Some(open) = counter.take() {
            *counter = open.read().await.ok();
        }
        if counter.is_none() {
            // A server that has refused a login gets the next one when that attempt is outdated.
            if self.has_baseline() && self.known().steady.is_none() {
                return;
            }
            let opened = Box::pin(Counter::open(&self.primary, source, peers)).await;
            *counter = opened.inspect_err(|failure| self.warn_once(failure)).ok();
        }
        let mut known = self.known();
        known.read_at = Some(began);
        known.steady = counter.as_ref().map(|counter| (counter.steady_since, began));
    }

    fn warn_once(&self, failure: &Failure) {
        if let Failure::Refused(error) = failure
            && matches!(failure.obstacle(), None | Some(Obstacle::Full))
            && !std::mem::replace(&mut self.known().has_warned, true)
        {
            let error = code_of(error);
            tracing::warn!(
                error,
                "the primary refuses the replication account, so the client port delays each commit until the leader has confirmed it"
            );
        }
    }

    /// Returns whether the counter proves the commits of a command that was sent and answered at these times.
    pub(crate) fn was_steady(&self, sent_at: Instant, replied_at: Instant) -> bool {
        self.known().steady.is_some_and(|(from, until)| from <= sent_at && replied_at <= until)
    }

    /// Resolves when the leader has vouched for the commits that ended before `time`.
    pub(crate) async fn until_replicated(&self, time: Instant, peers: &dyn Peers) {
        let _turn = self.question.lock().await;
        let is_replicated = || self.known().replicated_until.is_some_and(|until| until >= time);
        while !is_replicated() {
            let asked_at = Instant::now();
            if let Some(age) = peers.replication_age(&self.primary).await {
                // The leader's clock may run slower, as for a lease (L8).
                self.known().replicated_until = asked_at.checked_sub(age + age / 8);
            }
            if !is_replicated() {
                sleep(QUESTION_INTERVAL).await;
            }
        }
    }
}
