//! Removes a MariaDB replica's errant GTIDs by resetting its binary log, which cannot be trimmed selectively.
//!
//! The GTID state is empty between `RESET MASTER` and the following `SET`. A file in the data directory preserves it
//! across a crash in that window.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::{Instant, timeout};
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::{Position, last_of_domains, uuid_of};
use xenon_host::replace_file;
use xenon_plan::SqlError;

use super::copy_position;
use super::gtid_waits::run_interrupting_waits;
use super::observe::Applied;
use crate::control::Control;
use crate::link::{Link, Purpose, text, until};
use crate::literal::quoted;
use crate::process_list::kill;

const STATE_FILE: &str = "xenon-binlog-state";
const STATE_BYTES_MAX: u64 = 1 << 20;
const DISK_TIMEOUT: Duration = Duration::from_secs(1);

/// Blocks every write to the binary log, including those of privileged accounts and `FLUSH`. Reads continue.
const LOCK: &str = "FLUSH NO_WRITE_TO_BINLOG TABLES WITH READ LOCK";
const LOG_READERS: &str = "SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND = 'Binlog Dump'";

impl Control {
    /// Removes errant GTIDs by resetting the replica's binary log. Leaves replication stopped.
    pub async fn forget_own(&mut self, gtids: &GtidSet, deadline: Duration) -> Result<(), SqlError> {
        let what = "removing this replica's local transactions from its binary log";
        let until = until(deadline);
        self.finish_crash_recovery(what, until).await?;
        let link = self.link()?;
        if !link.dialect().is_mariadb() {
            return Err(SqlError::unsupported(what, "only MariaDB needs it"));
        }
        link.run(what, "STOP SLAVE FOR CHANNEL ''", until).await?;
        // Without the lock, the reset would erase the only trace of a row written after the check below. The lock has
        // its own connection, so that an error or a cancellation releases it.
        let client = link.client.upgrade().ok_or_else(|| SqlError::lost(what, "the client is closed"))?;
        let link = &mut client.open(Purpose::Changing, until).await?;
        link.run(what, LOCK, until).await?;
        let position = Applied::of(what, link.query(what, Applied::SQL, until).await?.first())?;
        let kept = position.set.subtract(gtids);
        // A MariaDB position cannot have gaps, and later transactions are not yet known to be harmless.
        if gtids.intervals().any(|own| kept.last_number(&own.uuid) > Some(own.first))
            || ends_with_local_write(&kept, &position, gtids)
        {
            return Err(SqlError::unsupported(what, "other transactions follow them in the binary log"));
        }
        // Continue if the write fails. At worst, a crash during the reset then requires a rebuild.
        write(&position.data_dir, &kept).await;
        let last: Vec<String> =
            resume_position(&position.from_source, &kept).iter().map(ToString::to_string).collect();
        let sql = format!(
            "RESET MASTER; SET GLOBAL gtid_binlog_state = {}; UNLOCK TABLES; SET GLOBAL gtid_slave_pos = {}",
            copy_position::state(&kept),
            quoted(&last.join(",")),
        );
        let reset = run_interrupting_waits(link, what, sql, until).await;
        let disconnected = disconnect_log_readers(link, what, until).await;
        reset?;
        remove(&position.data_dir).await;
        disconnected
    }

    /// Completes a [`Control::forget_own`] that a crash has interrupted.
    pub(super) async fn finish_binlog_reset(&mut self, what: &str, until: Instant) -> Result<(), SqlError> {
        let link = self.link()?;
        let position = Applied::of(what, link.query(what, Applied::SQL, until).await?.first())?;
        let kept = saved_binlog_state(&position.data_dir, &position.logged).await;
        if kept.is_empty() {
            return Ok(());
        }
        link.run(what, format!("SET GLOBAL gtid_binlog_state = {}", copy_position::state(&kept)), until)
            .await?;
        remove(&position.data_dir).await;
        Ok(())
    }
}

/// Returns whether this server wrote a transaction after the forgotten ones, which may be another server's.
fn ends_with_local_write(kept: &GtidSet, position: &Applied, forgotten: &GtidSet) -> bool {
    let last_forgotten = last_of_domains(forgotten).iter().map(|last| last.number).max();
    kept.last_number(&uuid_of(0, position.server_id)) > last_forgotten
}

/// Makes replicas reconnect, so that the server checks their positions against the new log.
async fn disconnect_log_readers(link: &mut Link, what: &str, until: Instant) -> Result<(), SqlError> {
    let sets = link.query(what, LOG_READERS, until).await?;
    let ids: Vec<u32> = sets.iter().flatten().filter_map(|row| text(row, 0)?.parse().ok()).collect();
    for id in ids {
        kill(link, id, what, until).await?;
    }
    Ok(())
}

/// Returns the new `gtid_slave_pos`. A former primary's position may name its own removed GTID, which no source has.
fn resume_position(from_source: &GtidSet, kept: &GtidSet) -> Vec<Position> {
    let kept_last = last_of_domains(kept);
    let is_kept =
        |last: &Position| kept.last_number(&uuid_of(last.domain, last.server_id)) >= Some(last.number);
    // A cluster's first primary never had a source, and the server rejects an empty position if it has own GTIDs.
    let last = last_of_domains(if from_source.is_empty() { kept } else { from_source }).into_iter();
    last.filter_map(|last| {
        let instead = kept_last.iter().find(|kept| kept.domain == last.domain).copied();
        if is_kept(&last) { Some(last) } else { instead }
    })
    .collect()
}

/// Returns the saved GTID state if the binary log is empty after an interrupted reset, or else the empty set.
pub(super) async fn saved_binlog_state(data_dir: &str, logged: &GtidSet) -> GtidSet {
    if !logged.is_empty() {
        return GtidSet::new();
    }
    let path = Path::new(data_dir).join(STATE_FILE);
    let read = move || {
        let mut text = String::new();
        std::fs::File::open(path).ok()?.take(STATE_BYTES_MAX).read_to_string(&mut text).ok()?;
        text.trim().parse().ok()
    };
    run_blocking(read).await.flatten().unwrap_or_default()
}

async fn write(data_dir: &str, kept: &GtidSet) {
    let (dir, text) = (PathBuf::from(data_dir), kept.to_string());
    let write = move || {
        let like = std::fs::metadata(&dir).ok();
        replace_file(&dir.join(STATE_FILE), text.as_bytes(), like.as_ref())
    };
    if let Some(Err(error)) = run_blocking(write).await {
        tracing::debug!("{STATE_FILE} cannot be written: {error}");
    }
}

/// Errors are ignored, because a leftover file is read only while the binary log is empty.
async fn remove(data_dir: &str) {
    let path = Path::new(data_dir).join(STATE_FILE);
    run_blocking(move || std::fs::remove_file(path)).await;
}

pub(super) async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    timeout(DISK_TIMEOUT, tokio::task::spawn_blocking(work)).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_gtid::mariadb::set_of;

    #[test]
    fn resume_position_excludes_removed_gtids() {
        let last = |from: &str, kept: &str| {
            let last = resume_position(&set_of(from).unwrap(), &set_of(kept).unwrap());
            last.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
        };
        assert_eq!(last("0-1-40", "0-1-40"), "0-1-40");
        assert_eq!(last("0-2-2199023255552", "0-1-40,0-3-12"), "0-1-40", "its own marker");
        assert_eq!(last("0-2-9", ""), "", "from the beginning");
    }
}
