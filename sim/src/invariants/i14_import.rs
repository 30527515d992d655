//! I14: the source of an import and the cluster never both acknowledge writes, and the source opens only with
//! everything. I2 checks that the cluster's leaders have the source's transactions.

use crate::mysqld::Tx;
use crate::world::World;
use crate::world::import::Import;
use xenon_gtid::GtidSet;

impl World {
    /// Records a commit that the source acknowledges before the cutover.
    pub(crate) fn check_source_ok(&mut self, tx: &Tx) {
        self.history.acknowledged.entry(tx.term).or_default().insert(tx.gtid);
        if !self.history.leaders.is_empty() {
            self.history
                .violate("I14", format!("the source acknowledges {}, and the cluster has a leader", tx.gtid));
        }
    }

    /// Checks a commit that a node acknowledges.
    pub(super) fn check_source_is_closed(&mut self, at: usize, tx: &Tx) {
        if self.import.as_ref().is_some_and(Import::is_source_open) {
            let message = format!("{} acknowledges {} while the source is open", self.nodes[at].id, tx.gtid);
            self.history.violate("I14", message);
        }
    }

    pub(crate) fn check_source_opens(&mut self, executed: &GtidSet) {
        let lost = self.history.all_acknowledged().subtract(executed);
        if !lost.is_empty() {
            self.history.violate("I14", format!("the source opens without {lost}, which was acknowledged"));
        }
    }
}
