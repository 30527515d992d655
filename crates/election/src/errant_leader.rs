//! F2: where every node that is left is INVALID, nobody campaigns. An operator who knows that the others are gone for
//! good lets one lead.

use crate::core::{Election, Out};
use crate::effect::Delay;
use crate::event::Timer;
use xenon_gtid::GtidSet;

impl Election {
    /// The node asks for votes as any candidate does (V1, V3), so that it is not elected while a leader is heard, or
    /// without what another voter has in common with the group.
    pub(crate) fn lead_with_errant(&mut self, out: &mut Out) {
        if let Some(leader) = self.leader() {
            let what = format!("{leader} leads");
            return out.refuse(what, "rebuild this node from it: xenoncli mysql rebuildme");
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
        if let Some(why) = self.unfit_whatever_its_priority() {
            self.chosen_by_operator = false;
            return out
                .refuse(format!("this node may not lead: {why}"), "repair that, and repeat the command");
        }
        out.arm(Timer::Election, Delay::Now);
        out.answer(format!(
            "this node asks for votes; when it leads, its {} errant transaction(s) become the cluster's",
            self.record.errant.count()
        ));
    }

    /// What a leader has is what the others are compared with.
    pub(crate) fn own_what_was_errant(&mut self) {
        self.chosen_by_operator = false;
        if !self.record.errant.is_empty() {
            self.record.errant = GtidSet::new();
            self.dirty = true;
        }
    }
}
