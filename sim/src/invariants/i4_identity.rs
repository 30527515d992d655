//! I4: two transactions never share a GTID.

use crate::mysqld::Tx;

impl super::History {
    /// Checks a transaction that is written or applied to a binlog.
    pub(crate) fn check_identity(&mut self, _at: usize, tx: &Tx) {
        let known = self.identities.entry(tx.gtid).or_insert(*tx);
        if known.content != tx.content {
            let message =
                format!("{} stands for two transactions (of terms {} and {})", tx.gtid, known.term, tx.term);
            self.violate("I4", message);
        }
    }
}
