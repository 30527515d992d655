//! Handles the replicated transactions that MariaDB does not log, because they changed nothing (12.50 to 12.52).
//!
//! Examples are a logged `ROLLBACK`, and a tagged commit without rows. Only `gtid_slave_pos` has such a GTID. A former
//! replica refuses it as a position, and if it ended a primary's history, the members' sets would differ for good.

use std::sync::{Mutex, PoisonError};

use tokio::time::Instant;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::{Position, last_of_domains, last_term, uuid_of};
use xenon_plan::SqlError;

use super::NO_OP_PREFIX;
use super::observe::Applied;
use super::reset_binlog::disconnect_log_readers;
use crate::control::Control;
use crate::link::{Purpose, text};

const IS_WAITING: &str = "SELECT @@global.rpl_semi_sync_master_enabled";

/// What the agent remembers of a server's unlogged transactions.
#[derive(Default)]
pub(super) struct Omitted(Mutex<Memory>);

#[derive(Default)]
struct Memory {
    /// The transactions that were applied without `log_slave_updates`, and may have changed rows.
    unlogged: GtidSet,
    /// The binary log's state at the last step back, and the GTIDs that left the position then.
    step_back: Option<(GtidSet, GtidSet)>,
}

impl Omitted {
    pub(super) fn on_unlogged_applier(&self, from_source: &GtidSet) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).unlogged = from_source.clone();
    }

    /// Returns the GTIDs of the last step back until the log grows. Without them the server would seem to have lost some.
    pub(super) fn left_behind(&self, logged: &GtidSet) -> GtidSet {
        match &self.0.lock().unwrap_or_else(PoisonError::into_inner).step_back {
            Some((logged_then, gtids)) if logged_then == logged => gtids.clone(),
            _ => GtidSet::new(),
        }
    }

    /// Returns the GTIDs that a new position must leave out, so that it ends with a logged transaction.
    pub(super) fn step_back(&self, applied: &Applied) -> GtidSet {
        let gtids = self.without_effect(applied);
        self.0.lock().unwrap_or_else(PoisonError::into_inner).step_back =
            Some((applied.logged.clone(), gtids.clone()));
        gtids
    }

    /// Returns the applied GTIDs behind the end of the log that are known to have changed nothing.
    fn without_effect(&self, applied: &Applied) -> GtidSet {
        let from_source = applied.from_source.union(&self.left_behind(&applied.logged));
        let memory = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Before its first marker, a server may have applied real changes without logging them.
        let has_marker = last_term(&applied.logged).is_some_and(|term| term > 0);
        if !has_marker || !beyond_log(&memory.unlogged, &applied.logged).is_empty() {
            return GtidSet::new();
        }
        let mut gtids = GtidSet::new();
        for last in beyond_log(&from_source, &applied.logged) {
            let writer = uuid_of(last.domain, last.server_id);
            if let Some(logged) = applied.logged.last_number(&writer) {
                gtids.insert_range(writer, None, logged + 1, last.number);
            }
        }
        gtids
    }
}

impl Control {
    /// Logs a no-op for the last omitted GTIDs of a server that has applied everything and is about to lead.
    pub(crate) async fn mariadb_log_omitted(&mut self, what: &str, until: Instant) -> Result<(), SqlError> {
        let link = self.link()?;
        let sets = link.query(what, format!("{}; {IS_WAITING}", Applied::SQL), until).await?;
        let commits_wait = sets.get(1).and_then(|rows| text(rows.first()?, 0)).as_deref() != Some("0");
        if commits_wait {
            return Ok(());
        }
        let gtids = link.mariadb_cache.omitted.without_effect(&Applied::of(what, sets.first())?);
        self.log_no_ops(what, &last_of_domains(&gtids), until).await
    }

    /// Logs the GTIDs that end a repair (C6), if the applier has skipped all their rows.
    pub(crate) async fn mariadb_log_skipped(&mut self, what: &str, until: Instant) -> Result<(), SqlError> {
        let applied = Applied::of(what, self.link()?.query(what, Applied::SQL, until).await?.first())?;
        self.log_no_ops(what, &beyond_log(&applied.from_source, &applied.logged), until).await
    }

    async fn log_no_ops(&mut self, what: &str, gtids: &[Position], until: Instant) -> Result<(), SqlError> {
        if gtids.is_empty() {
            return Ok(());
        }
        // The session keeps the other server's id, so it is not used again.
        let mut link = self.mysql_client.open(Purpose::Changing, until).await?;
        // The former primary would get the no-op although it has logged the original, and its applier would stop with
        // error 1950. After a reconnect, the server finds its position in the log and sends only what follows.
        disconnect_log_readers(&mut link, None, what, until).await?;
        for Position { domain, server_id, number } in gtids {
            let gtid = format!("gtid_domain_id = {domain}, server_id = {server_id}, gtid_seq_no = {number}");
            link.run(what, format!("SET SESSION {gtid}; {NO_OP_PREFIX}omitted`"), until).await?;
        }
        Ok(())
    }
}

/// Returns the last GTIDs of `applied` that lie behind the end of their domains in the binary log.
fn beyond_log(applied: &GtidSet, logged: &GtidSet) -> Vec<Position> {
    let ends = last_of_domains(logged);
    let is_logged =
        |gtid: &Position| ends.iter().any(|end| end.domain == gtid.domain && end.number >= gtid.number);
    last_of_domains(applied).into_iter().filter(|gtid| !is_logged(gtid)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_gtid::mariadb::{first_number, set_of};

    fn at(term: u64, number: u64) -> GtidSet {
        set_of(&format!("0-1-{}", first_number(term) + number)).expect("a position")
    }

    fn applied(logged: GtidSet, from_source: GtidSet) -> Applied {
        let set = logged.union(&from_source);
        Applied {
            set,
            logged,
            from_source,
            server_id: 2,
            data_dir: String::new(),
            relay_index: String::new(),
        }
    }

    #[test]
    fn a_step_back_counts_as_executed_until_the_log_grows() {
        let omitted = Omitted::default();
        let gtids = at(3, 9).subtract(&at(3, 7));
        assert_eq!(omitted.step_back(&applied(at(3, 7), at(3, 9))), gtids);
        assert_eq!(omitted.step_back(&applied(at(3, 7), at(3, 7))), gtids, "at a second change of source");
        assert_eq!(omitted.left_behind(&at(3, 7)), gtids);
        assert!(omitted.left_behind(&at(3, 10)).is_empty());
    }

    #[test]
    fn transactions_that_may_have_changed_rows_are_not_fetched_again() {
        let omitted = Omitted::default();
        assert!(omitted.step_back(&applied(at(0, 7), at(0, 9))).is_empty(), "before the first marker");
        omitted.on_unlogged_applier(&at(3, 8));
        assert!(omitted.step_back(&applied(at(3, 7), at(3, 9))).is_empty(), "without log_slave_updates");
        assert!(!omitted.step_back(&applied(at(3, 10), at(3, 11))).is_empty());
    }
}
