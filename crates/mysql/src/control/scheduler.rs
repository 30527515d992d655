//! Pauses MariaDB's event scheduler while the server is not writable (D1, L5), because an event's definer may be exempt
//! from `read_only`. MySQL pauses its scheduler by itself.

use std::sync::atomic::{AtomicBool, Ordering};

use mysql_async::Row;
use tokio::time::Instant;
use xenon_dialect::Dialect;
use xenon_plan::SqlError;

use super::Control;
use crate::link::text;

const VALUE: &str = "SELECT @@global.event_scheduler";
const VALUE_AND_ORIGIN: &str = "SELECT GLOBAL_VALUE, GLOBAL_VALUE_ORIGIN, @@global.read_only \
     FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_NAME = 'EVENT_SCHEDULER'";

/// Records that an agent or a restart has switched the event scheduler off, until the server becomes writable.
#[derive(Debug, Default)]
pub struct PausedScheduler {
    at_close: AtomicBool,
    at_start: AtomicBool,
    may_be_reset: AtomicBool,
}

impl PausedScheduler {
    /// Records that the scheduler ran until the server was closed for writes.
    pub fn on_close(&self) {
        self.at_close.store(true, Ordering::Relaxed);
    }

    /// Records whether the server's current process was started with a paused scheduler.
    pub fn on_process(&self, is_paused: bool) {
        self.at_start.store(is_paused, Ordering::Relaxed);
    }

    /// Records whether a restart may have returned `event_scheduler` to the value in the option file.
    pub fn set_may_be_reset(&self, may_be_reset: bool) {
        self.may_be_reset.store(may_be_reset, Ordering::Relaxed);
    }

    /// Returns whether a restart may explain a scheduler that is off.
    pub fn may_be_reset(&self) -> bool {
        self.may_be_reset.load(Ordering::Relaxed)
    }

    pub(crate) fn clear(&self) {
        self.at_close.store(false, Ordering::Relaxed);
        self.at_start.store(false, Ordering::Relaxed);
    }

    fn is_possible(&self, dialect: &Dialect) -> bool {
        let is_recorded = self.at_close.load(Ordering::Relaxed) || self.at_start.load(Ordering::Relaxed);
        is_recorded && !dialect.has_super_read_only()
    }

    /// Returns a query whose first column is the value of `event_scheduler`.
    pub(crate) fn query(&self, dialect: &Dialect) -> &'static str {
        if self.is_possible(dialect) { VALUE_AND_ORIGIN } else { VALUE }
    }

    /// Takes the result of [`Self::query`]. A `SET GLOBAL` since the start ends a pause that began there.
    pub(crate) fn is_paused(&self, row: &Row) -> bool {
        let (Some(value), Some(origin)) = (text(row, 0), text(row, 1)) else { return false };
        let is_paused_since_start = self.at_start.load(Ordering::Relaxed) && origin != "SQL";
        value == "OFF" && (is_paused_since_start || self.at_close.load(Ordering::Relaxed))
    }

    /// Takes the result of [`Self::query`]. Returns whether the pause continues although the server is writable.
    pub(crate) fn is_left_paused(&self, row: &Row) -> bool {
        self.is_paused(row) && matches!(text(row, 2).as_deref(), Some("0" | "OFF"))
    }
}

impl Control {
    pub(super) async fn pause_scheduler(&mut self, until: Instant) -> Result<(), SqlError> {
        self.mysql_client.paused_scheduler().on_close();
        self.link()?.run("pausing scheduled events", "SET GLOBAL event_scheduler = OFF", until).await
    }

    pub(super) async fn resume_scheduler(&mut self, until: Instant) -> Result<(), SqlError> {
        let what = "resuming scheduled events";
        let dialect = self.dialect()?;
        let pause = self.mysql_client.paused_scheduler();
        if !pause.is_possible(&dialect) && !pause.may_be_reset() {
            return Ok(());
        }
        let sql = pause.query(&dialect);
        let sets = self.link()?.query(what, sql, until).await?;
        let is_paused = sets.iter().flatten().any(|row| self.mysql_client.paused_scheduler().is_paused(row));
        if is_paused {
            self.link()?.run(what, "SET GLOBAL event_scheduler = ON", until).await?;
        }
        // Once the scheduler runs on the open server, only an operator switches it off.
        if is_paused || sets.iter().flatten().any(|row| text(row, 0).as_deref() == Some("ON")) {
            self.mysql_client.paused_scheduler().set_may_be_reset(false);
        }
        self.mysql_client.paused_scheduler().clear();
        Ok(())
    }
}
