//! Restores a backup. A restore is a rebuild with another data source, and shares its phases, journal and rollback.

use super::{Job, Rebuild, new_journal};
use crate::{Caller, Context, Out};
use xenon_api::{Reply, RestoreOptions};
use xenon_election::State;
use xenon_plan::rebuild::Journal;

impl Rebuild {
    /// Starts a restore. The caller is answered after the admission check.
    pub(crate) fn on_restore_call(
        &mut self,
        cx: &Context,
        out: &mut Out,
        options: RestoreOptions,
        who: &str,
        reply: Caller,
    ) {
        if let Some(refusal) = self.cannot_restore(cx) {
            return out.answer(reply, refusal);
        }
        let mut journal =
            new_journal(cx.unix_ms, who.to_owned(), "an operator asked for it".to_owned(), false);
        journal.backup = Some(options.from);
        journal.force = options.force;
        self.begin(Job { reply: Some(reply), ..Job::new(cx.now, journal, None) });
    }

    fn cannot_restore(&self, cx: &Context) -> Option<Reply> {
        if cx.config.raft.witness {
            return Some(Reply::refused("this node is a witness: it has no data", "name a node with data"));
        }
        if cx.leads() {
            return Some(Reply::refused(
                "this node leads, and a backup cannot replace a leader's data",
                "restore on a fresh node; or hand over first: xenoncli switchover",
            ));
        }
        self.other_job().or_else(|| refuse_unknown_process(cx))
    }
}

/// Returns whether the cluster relies on the data that a restore discards. It does not for a fresh or disabled node.
pub(super) fn cluster_needs_data(cx: &Context, journal: &Journal) -> bool {
    let fresh = cx.server.observed().is_some_and(|server| server.executed.is_empty());
    let takes_part = cx.core.record().config.is_some() && cx.core.state() != State::Stopped;
    journal.force && !fresh && takes_part
}

pub(super) fn refuse_unknown_process(cx: &Context) -> Option<Reply> {
    (cx.server.mysqld().is_none() && cx.server.observed().is_some()).then(|| {
        Reply::refused(
            "mysqld answers, but its process is not known to the agent, so the agent cannot stop it",
            "run the agent on mysqld's host, as mysqld's user or root",
        )
    })
}
