//! Acknowledges waiting commits on behalf of the voters that have received them, and never any other commit (D2).
//!
//! A replica that reconnects by GTID does not acknowledge what it already has. A later transaction cannot make up for
//! that: a second commit group waits behind the first with the binary log locked, so nothing more is written. But the
//! server counts the position at which a semi-sync reader starts as acknowledged (seen on 10.11).

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use mysql_async::Opts;
use tokio::time::{Instant, timeout_at};
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::last_of_domains;
use xenon_plan::SqlError;

use super::observe::position;
use super::writes::NO_OP_PREFIX;
use crate::control::Control;
use crate::dump_session::{Dump, DumpSession};
use crate::link::{text, until};

const WHAT: &str = "acknowledging commits that the voters have";
const SESSION: &str = "SET @rpl_semi_sync_slave = 1, @mariadb_slave_capability = 4, @master_binlog_checksum = @@global.binlog_checksum";
/// The flag that ends the dump at the end of the log.
const DUMP_NON_BLOCK: u16 = 1;

impl Control {
    /// Releases the waiting commits if `held` has the last logged transaction of every domain.
    ///
    /// Returns false if the binary log has more. The acknowledgement of that later transaction releases them instead.
    pub async fn acknowledge_commits(
        &mut self,
        held: &GtidSet,
        deadline: Duration,
    ) -> Result<bool, SqlError> {
        let until = until(deadline);
        match Box::pin(self.acknowledge_end_of_log(held, until)).await {
            Err(error @ SqlError::Unsupported { .. }) => {
                // This still releases a single commit group.
                tracing::warn!(%error, "writing a statement that changes nothing instead");
                self.link()?.run(WHAT, format!("{NO_OP_PREFIX}release`"), until).await?;
                Ok(true)
            }
            outcome => outcome,
        }
    }

    async fn acknowledge_end_of_log(&mut self, held: &GtidSet, until: Instant) -> Result<bool, SqlError> {
        // SHOW MASTER STATUS would wait for the lock of the binary log.
        let data_dir = PathBuf::from(self.read_global("datadir", until).await?);
        let index = data_dir.join(self.read_global("log_bin_index", until).await?);
        let (file, offset) = end_of_log(&index, &data_dir, until).await?;
        // The server assigns a GTID before it writes the transaction. A position that is read after the file's length
        // therefore covers everything up to that length.
        let logged = position(&self.read_global("gtid_binlog_pos", until).await?)?;
        let held = last_of_domains(held);
        if !last_of_domains(&logged).iter().all(|last| held.contains(last)) {
            return Ok(false);
        }
        let socket = data_dir.join(self.read_global("socket", until).await?);
        let login = self.link()?.options().ok_or_else(|| SqlError::lost(WHAT, "the connection is closed"))?;
        let dump = Dump { file: &file, offset, flags: DUMP_NON_BLOCK, server_id: 0 };
        let sent = timeout_at(until, request_and_hang_up(&login, &socket, dump)).await;
        sent.unwrap_or_else(|late| Err(late.into()))
            .map_err(|error| SqlError::unsupported(WHAT, error.to_string()))?;
        Ok(true)
    }

    async fn read_global(&mut self, name: &str, until: Instant) -> Result<String, SqlError> {
        let sets = self.link()?.query(WHAT, format!("SELECT @@global.{name}"), until).await?;
        let value = sets.iter().flatten().find_map(|row| text(row, 0));
        value.ok_or_else(|| SqlError::decode(WHAT, format!("{name} has no value")))
    }
}

/// Returns when the server has begun the dump.
async fn request_and_hang_up(login: &Opts, socket: &Path, dump: Dump<'_>) -> io::Result<()> {
    let mut session = DumpSession::open(login, socket).await?;
    session.run(SESSION).await?;
    session.request(dump).await?;
    // A dump thread ends, and flushes its output, only after an event on a semi-sync socket. This is such an event.
    session.stop_writing().await?;
    session.read().await.map(drop)
}

/// Returns the name and length of the last binary log file.
async fn end_of_log(index: &Path, data_dir: &Path, until: Instant) -> Result<(String, u32), SqlError> {
    let files = xenon_mysqld::log_files(index, data_dir, until.saturating_duration_since(Instant::now()))
        .await
        .map_err(|error| SqlError::unsupported(WHAT, error.to_string()))?;
    let end = files.last().and_then(|last| {
        let name = last.path.file_name()?.to_str()?;
        Some((name.to_owned(), u32::try_from(last.bytes).ok()?))
    });
    end.ok_or_else(|| SqlError::unsupported(WHAT, "the last binary log is missing or larger than 4 GiB"))
}
