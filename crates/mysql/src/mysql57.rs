//! MySQL 5.7 variants of server operations, each called from its 8.0 counterpart.
//!
//! | since 8.0 | MySQL 5.7 |
//! |---|---|
//! | a replica may take back what it wrote itself | not with `log_slave_updates`: it needs another `server_id` |
//! | positions of replication are in tables | only when it is told so |
//! | a table says who has set a variable | a value that is not the default counts as chosen |
//! | `gtid_purged` can be added to | it is set as a whole, on a server that has no GTIDs |
//! | the times of transactions are known | a replica's lag is in whole seconds |
//!
//! Source: the manual of 5.7, and a server of 5.7.41.

use xenon_gtid::GtidSet;

use crate::literal::quoted;

/// Whether an operator has chosen how long a receiver waits for its source, whose default is 60 s.
pub(crate) const CHOSEN_SILENCE: &str = "SELECT @@GLOBAL.slave_net_timeout <> 60, @@skip_name_resolve";

/// Returns a lower bound on the lag. The server counts second boundaries, so a fresh transaction can appear a second
/// old, which must not delay a switchover.
pub(crate) fn behind_us(seconds: u64) -> u64 {
    seconds.saturating_sub(1).saturating_mul(1_000_000)
}

/// The statements by which a server's data says that it has these transactions, too.
pub fn note_executed(position: &GtidSet) -> String {
    format!(
        "SET @had = @@GLOBAL.gtid_executed; RESET MASTER; SET GLOBAL gtid_purged = CONCAT(@had, ',', {})",
        quoted(&position.to_string())
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_that_has_just_begun_is_no_lag() {
        assert_eq!([0, 1, 2, 61].map(behind_us), [0, 0, 1_000_000, 60_000_000]);
    }

    #[test]
    fn a_position_is_set_as_a_whole() {
        let set = "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5".parse().expect("a set");
        assert_eq!(
            note_executed(&set),
            "SET @had = @@GLOBAL.gtid_executed; RESET MASTER; SET GLOBAL gtid_purged = CONCAT(@had, ',', \
             '3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5')"
        );
    }
}
