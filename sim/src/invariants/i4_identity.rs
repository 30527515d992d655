//! I4: two transactions never share a GTID.

use crate::mysqld::Tx;
use xenon_gtid::GtidSet;

impl super::History {
    /// Protocol 12.19: MariaDB assigns the numbers of a replica's removed writes again. No server may still have them.
    pub(crate) fn release_gtids(&mut self, unused: &GtidSet) {
        self.identities.retain(|gtid, tx| tx.term > 0 || !unused.contains(gtid));
    }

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
