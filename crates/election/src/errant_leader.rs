//! F2: lets an operator promote a node with errant transactions when all eligible nodes are permanently lost.

use crate::core::{Election, Out};
use crate::effect::Delay;
use crate::event::Timer;
use xenon_gtid::GtidSet;

impl Election {
    /// Starts an ordinary election (V1, V3). The node therefore cannot win while a leader is heard, or if it lacks a
    /// voter's non-errant transactions.
    pub(crate) fn lead_with_errant(&mut self, out: &mut Out) {
        if let Some(leader) = self.leader() {
            let what = format!("{leader} leads");
            return out.refuse(what, "rebuild this node from it: xenoncli rebuild");
        }
        if self.record.errant.is_empty() {
            let why = self.unfit().map_or_else(String::new, |why| format!(", and may not lead: {why}"));
            return out.refuse(
                format!("this node has no errant transactions{why}"),
                "see why no leader is elected: xenoncli explain",
            );
        }
        if let Some(loss) = self.record.possible_loss.as_ref().filter(|loss| loss.rows || loss.holes) {
            let what = format!("this node may not lead: its data may be incomplete ({})", loss.reason);
            return out.refuse(what, "run the command that xenoncli status prints");
        }
        self.chosen_by_operator = true;
        if let Some(why) = self.unfit_ignoring_priority() {
            self.chosen_by_operator = false;
            return out.refuse(
                format!("this node may not lead: {why}"),
                "resolve this fault (xenoncli status shows how), and repeat the command",
            );
        }
        out.arm(Timer::Election, Delay::Now);
        out.answer(format!(
            "this node asks for votes; when it leads, its {} errant transaction(s) become the cluster's",
            self.record.errant.counted()
        ));
    }

    /// Clears the errant set of a new leader, whose history is now the cluster's.
    pub(crate) fn adopt_errant_transactions(&mut self) {
        self.chosen_by_operator = false;
        if !self.record.errant.is_empty() {
            self.record.errant = GtidSet::new();
            self.dirty = true;
        }
    }
}
