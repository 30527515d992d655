//! Checks `mysql.gtid_slave_pos`, without which MariaDB starts and answers, but cannot replicate.
//!
//! Each `SET GLOBAL gtid_slave_pos` creates the table's file anew. Crash recovery can lose that file if earlier attempts have
//! failed on a full disk (seen on 10.11).

use tokio::time::Instant;
use xenon_plan::SqlError;

use crate::link::Link;

const WHAT: &str = "reading mysql.gtid_slave_pos";
const READ: &str = "SET STATEMENT lock_wait_timeout = 0 FOR SELECT 1 FROM mysql.gtid_slave_pos LIMIT 1";
/// `ER_GET_ERRNO`, `ER_TABLESPACE_MISSING`, `ER_TABLE_CORRUPT` and `ER_NO_SUCH_TABLE_IN_ENGINE`.
const DAMAGED: [u16; 4] = [1030, 1812, 1877, 1932];

/// Returns whether InnoDB cannot read the table. The damage shows at a start, so one successful read serves for a link.
pub(super) async fn is_damaged(link: &mut Link, until: Instant) -> Result<bool, SqlError> {
    if link.has_read_position_table {
        return Ok(false);
    }
    match link.run(WHAT, READ, until).await {
        Ok(()) => {
            link.has_read_position_table = true;
            Ok(false)
        }
        // Any other refusal, such as for a lock, says nothing about the file.
        Err(error) => error.code().map(|code| DAMAGED.contains(&code)).ok_or(error),
    }
}
