//! Keeps the commits that the cluster has lost in the operator's sight: first on the removed members that still have
//! them, and after their rebuilds in the directories that keep them.

mod counting;
mod kept;
mod returned;
mod tasks;

pub(crate) use tasks::tasks_after_loss;

use crate::{Context, LossEvent, Out};
use counting::Counting;
use kept::KeptWatch;
use returned::ReturnWatch;

#[derive(Default)]
pub(crate) struct Losses {
    pub(crate) returned: ReturnWatch,
    pub(crate) counting: Counting,
    pub(crate) kept: KeptWatch,
}

impl Losses {
    /// Called in every turn.
    pub(crate) fn check(&mut self, cx: &Context, out: &mut Out, is_rebuilding: bool) {
        self.returned.check(cx, out);
        self.kept.check(cx, out, is_rebuilding);
    }

    pub(crate) fn on_event(&mut self, cx: &Context, out: &mut Out, event: LossEvent) {
        match event {
            LossEvent::Counted(result) => self.counting.on_counted(out, result),
            LossEvent::Kept(directories) => self.kept.on_listed(cx.now, directories),
        }
    }
}
