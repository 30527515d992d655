//! M1: the physical copy of an import. It is a rebuild of an empty node without a cluster, and shares its phases,
//! journal and rollback. The import has chosen the donor and the method, and decides about another attempt.

use super::{Job, Rebuild, new_journal};
use crate::{Admission, Context, ImportCopyRequest, Out};

impl Rebuild {
    /// Begins the copy, unless the node has a cluster or another job. The import sees the result in the status.
    pub(crate) fn on_import_copy(&mut self, cx: &Context, request: ImportCopyRequest) {
        if cx.core.config().is_some() || self.other_job().is_some() {
            return;
        }
        let reason = "it imports a server".to_owned();
        let mut journal = new_journal(cx.unix_ms, "the import".to_owned(), reason, false);
        journal.import = Some(request.import);
        journal.donor = Some(request.donor);
        journal.method = request.method;
        journal.throttle_mib_s = Some(request.throttle_mib_s);
        // No cluster relies on the old data, and a failure says nothing about a later rebuild.
        journal.force = true;
        journal.outlived = true;
        self.begin(Job::new(cx.now, journal, None));
    }

    /// Admits the first attempt, and ends a job that an earlier agent has left.
    pub(super) fn check_import_copy(&mut self, cx: &Context, out: &mut Out) {
        let Some(journal) = self.job.as_ref().map(|job| &job.journal) else { return };
        match journal.donor.clone() {
            Some(donor) if journal.tries == 0 => {
                let admission = Admission { donor, method: journal.method, lines: Vec::new() };
                self.on_checked(cx, out, Ok(admission));
            }
            _ => self.attempt_failed(cx, out, "the agent was restarted", false),
        }
    }
}
