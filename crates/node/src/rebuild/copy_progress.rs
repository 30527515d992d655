//! Reports copy progress to the donor, so that its status explains the load. The donor's mysqld does not report a
//! CLONE, and for a stream the donor knows only the bytes sent.

use super::{Job, Rebuild};
use crate::{Action, Context, Out};
use std::time::{Duration, Instant};
use xenon_api::{CopyMethod, GivenCopy, Reply, Request};
use xenon_election::NodeId;
use xenon_plan::rebuild::Phase;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The donor assumes that the recipient is gone after this long without a report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

impl Rebuild {
    /// The copy that is being made from here.
    pub(crate) fn served_copy(&self, now: Instant) -> Option<GivenCopy> {
        let (copy, until) = self.served_copy.as_ref()?;
        (*until > now).then(|| copy.clone())
    }
}

impl Job {
    fn copies(&self) -> bool {
        let has_member_as_donor = self.journal.backup.is_none() && self.journal.import.is_none();
        self.is_active() && self.journal.phase == Phase::Copy && has_member_as_donor
    }
}

impl Rebuild {
    /// Reports to the donor how far this node's copy is.
    pub(super) fn report_to_donor(&mut self, cx: &Context, out: &mut Out) {
        let (me, now) = (cx.core.id().clone(), cx.now);
        let Some(job) = &mut self.job else { return };
        let over = !job.copies();
        let waits = if over {
            job.reported_at.is_none()
        } else {
            job.reported_at.is_some_and(|at| now - at < REPORT_INTERVAL)
        };
        let Some(donor) = job.journal.donor.as_ref().filter(|_| !waits) else { return };
        job.reported_at = (!over).then_some(now);
        let logical = job.journal.method == CopyMethod::Logical;
        let copy = GivenCopy {
            to: me.clone(),
            method: if logical { CopyMethod::Clone } else { job.journal.method },
            logical,
            bytes_done: job.progress.done,
            bytes_total: job.progress.total,
            bytes_per_s: job.progress.bytes_per_s(),
        };
        // A lost report does not affect the copy.
        let (node, request) = (NodeId::new(donor.id.clone()), Request::Copies { copy, over });
        out.act(Action::Notify { node, request });
    }

    /// Takes the progress of a copy, as its donor.
    pub(crate) fn on_copy_progress(&mut self, cx: &Context, copy: GivenCopy, over: bool) -> Reply {
        if !cx.core.has_member(&copy.to) {
            let what = format!("{} is not a member of this node's cluster", copy.to);
            return Reply::refused(what, "add it first: xenoncli cluster add");
        }
        self.served_copy = (!over).then(|| (copy, cx.now + REPORT_TIMEOUT));
        Reply::done("seen")
    }
}
