//! The MySQL 5.7 variants of SQL operations, checked against 5.7.41.
//!
//! 5.7 does not show who set a variable, cannot append to `gtid_purged`, and reports lag only in whole seconds.

use xenon_gtid::GtidSet;

use crate::literal::quoted;

/// Treats any value except the default as the operator's choice.
pub(crate) const NET_TIMEOUT_QUERY: &str = "SELECT @@GLOBAL.slave_net_timeout <> 60, @@skip_name_resolve";

/// Returns a lower bound on the lag. The server counts second boundaries, so a fresh transaction can appear a second
/// old, which must not delay a switchover.
pub(crate) fn behind_us(seconds: u64) -> u64 {
    seconds.saturating_sub(1).saturating_mul(1_000_000)
}

/// Returns the SQL that records `position` as executed.
pub fn mysql57_set_position_sql(position: &GtidSet) -> String {
    format!(
        "SET @had = @@GLOBAL.gtid_executed; RESET MASTER; SET GLOBAL gtid_purged = CONCAT(@had, ',', {})",
        quoted(&position.to_string())
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_a_lower_bound() {
        assert_eq!([0, 1, 2, 61].map(behind_us), [0, 0, 1_000_000, 60_000_000]);
    }

    #[test]
    fn a_position_is_set_as_a_whole() {
        let set = "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5".parse().expect("a set");
        assert_eq!(
            mysql57_set_position_sql(&set),
            "SET @had = @@GLOBAL.gtid_executed; RESET MASTER; SET GLOBAL gtid_purged = CONCAT(@had, ',', \
             '3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5')"
        );
    }
}
