//! Tracks the health and progress of the applier (SQL thread).
//!
//! A failed applier counts as broken until it passes the failing transaction. After a restart it looks healthy for a
//! moment, and the node must not be elected then.

use crate::observation::ServerState;
use crate::stopwatch::Stopwatch;
use xenon_gtid::GtidSet;

/// Error-free progress for this long also clears a failure, because the backlog may never reach zero.
const RECOVERED_AFTER_MS: u64 = 5_000;

/// A restarted applier that has run this long without progress is busy or waiting, rather than about to repeat an error.
const TRIAL_MS: u64 = 1_000;

/// Error texts for an unreadable relay log, before and since MySQL 8.0.
const RELAY_LOG_ERRORS: [&str; 9] = [
    "Relay log read failure",
    "Could not parse relay log event entry",
    "corrupted data in log event",
    "bogus data in log event",
    "truncated in the middle of event",
    "crc check",
    "invalid event in binary log",
    // A relay log file or the index is missing.
    "failed to initialize applier metadata",
    "failed to initialize relay log info",
];

/// Returns whether the applier stopped on a damaged relay log, in which case a retry cannot help.
pub fn relay_log_is_torn(applier_error: &str) -> bool {
    // MySQL undoes a partly received transaction with a plain ROLLBACK, which fails inside an XA branch (seen on 9.7.4).
    let is_partial_xa = applier_error.contains("XAER_RMFAIL") && applier_error.contains("Query: 'ROLLBACK'");
    is_partial_xa || RELAY_LOG_ERRORS.iter().any(|text| applier_error.contains(text))
}

/// An applier error that a forced repair resolves (C6).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conflict {
    /// A duplicate key or a missing row.
    Row,
    /// A missing parent row, or a local child row.
    ForeignKey,
    /// A local write on MariaDB has taken the transaction's sequence number.
    GtidOrder,
}

impl Conflict {
    /// Classifies the server's error.
    pub fn of(errno: u32, error: &str) -> Option<Self> {
        match errno {
            1950 => Some(Self::GtidOrder),
            // A logged statement has no row images, and idempotent mode does not affect it. Only the server's text shows this.
            _ if error.contains("' on query.") => None,
            1022 | 1032 | 1062 | 1586 => Some(Self::Row),
            1216 | 1217 | 1451 | 1452 => Some(Self::ForeignKey),
            _ => None,
        }
    }
}

/// Watches the applier of one server.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ApplierWatch {
    broken: Option<Broken>,
    trial: Option<Trial>,
}

/// An applier that was seen stopped with transactions left to apply.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Trial {
    executed: GtidSet,
    running_since_ms: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Broken {
    error: String,
    errno: u32,
    executed: GtidSet,
    progress: Stopwatch,
}

impl ApplierWatch {
    /// Processes an observation.
    pub fn on_observation(&mut self, now_ms: u64, server: &ServerState) {
        let Some(replication) = &server.replication else {
            *self = Self::default();
            return;
        };
        if !replication.applier_running {
            self.trial = Some(Trial { executed: server.executed.clone(), running_since_ms: None });
        }
        self.trial.take_if(|trial| {
            let has_lasted = replication.applier_running
                && now_ms.saturating_sub(*trial.running_since_ms.get_or_insert(now_ms)) >= TRIAL_MS;
            has_lasted || trial.executed != server.executed || server.unapplied().is_empty()
        });
        if !replication.applier_running && !replication.applier_error.is_empty() {
            self.broken = Some(Broken {
                error: replication.applier_error.clone(),
                errno: replication.applier_errno,
                executed: server.executed.clone(),
                progress: Stopwatch::default(),
            });
            return;
        }
        let Some(broken) = &mut self.broken else { return };
        if replication.applier_running && broken.executed != server.executed {
            broken.progress.tick(now_ms);
        }
        if server.unapplied().is_empty() || broken.progress.waited_ms() >= RECOVERED_AFTER_MS {
            self.broken = None;
        }
    }

    /// Returns whether the applier has yet to get past the transaction at which it last stopped. A restart of mysqld
    /// clears the error, so this does not depend on one.
    pub fn is_unproven(&self) -> bool {
        self.trial.is_some()
    }

    /// Returns whether the applier has stopped because local changes conflict with the relay log.
    pub fn has_conflict(&self) -> bool {
        self.broken.as_ref().is_some_and(|broken| Conflict::of(broken.errno, &broken.error).is_some())
    }

    /// Returns the error of a broken applier.
    pub fn error(&self) -> Option<&str> {
        self.broken.as_ref().map(|broken| broken.error.as_str())
    }
}

/// C3: tracks whether a replica has applied the history that its leader had when the replica began to follow it. The
/// target is fixed, so that a replica that always lags under load reaches it too.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HistoryWatch {
    /// The leader's term and its GTID set.
    target: Option<(u64, GtidSet)>,
    is_applied: bool,
}

impl HistoryWatch {
    /// Takes in an observation, with the term and the GTID set of the leader if one is followed.
    pub fn on_observation(&mut self, server: &ServerState, leader: Option<(u64, &GtidSet)>) {
        let Some((term, history)) = leader else {
            *self = Self::default();
            return;
        };
        let replication = server.replication.as_ref();
        let is_applying = replication.is_some_and(|it| it.applier_running);
        // While the applier is stopped, the target advances, so that it includes the failed transaction.
        self.target.take_if(|(target_term, _)| *target_term != term || !is_applying);
        let (_, target) = self.target.get_or_insert_with(|| (term, history.union(&server.unapplied())));
        self.is_applied = server.reaches(&server.executed, target);
    }

    /// Returns whether the last observation showed the history applied.
    pub fn is_applied(&self) -> bool {
        self.is_applied
    }
}
