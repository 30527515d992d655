//! Adds later information about a former primary to the leader's failover report.

use super::Reports;
use crate::{Action, Context, FollowUp, Out};
use xenon_api::{Reply, Report, ReportHead, ReportOutcome, TaskCode};
use xenon_election::NodeId;

/// The limit on follow-ups that wait for a leader or a report.
pub(crate) const WAITING_MAX: usize = 16;
/// The limit on follow-ups in one report.
const FOLLOW_UPS_MAX: usize = 50;

impl FollowUp {
    /// Returns whether the report describes a promotion that replaced `node`.
    pub fn is_about(head: &ReportHead, node: &NodeId) -> bool {
        head.outcome == ReportOutcome::Promoted && head.old_primary.as_ref() == Some(node)
    }

    /// Adds this follow-up to a report. `back` removes the open task of bringing the old primary back.
    pub fn add_to(self, report: &mut Report, back: bool, unix_ms: u64) {
        let FollowUp { what, quarantined, decide } = self;
        let after = unix_ms.saturating_sub(report.head.began_unix_ms) as f64 / 1e3;
        report.follow_up.push(format!("+{after:.1} s: {what}"));
        report.follow_up.truncate(FOLLOW_UPS_MAX);
        if back {
            report.remove_tasks(TaskCode::OldPrimaryAway);
        }
        report.quarantined = report.quarantined.union(&quarantined);
        if decide {
            let (code, task) = match quarantined.is_empty() {
                true => (TaskCode::Other, what),
                // About every second failover under load quarantines transactions, and none was acknowledged to a
                // client.
                false => (
                    TaskCode::ReviewQuarantine,
                    format!("nothing urgent: {what}; summary.txt there says what they changed"),
                ),
            };
            report.add_task(code, task);
        }
    }

    /// Returns the action that amends the latest report about `node`. `away` is the old primary that is still missing.
    pub(crate) fn amend(self, node: &NodeId, away: Option<&NodeId>) -> Action {
        Action::AmendReport { node: node.clone(), follow_up: self, back: away != Some(node) }
    }
}

impl Reports {
    /// Reports expired traces and a returned primary, and sends queued follow-ups. Runs in every turn.
    pub(crate) fn flush_reports(&mut self, cx: &Context, out: &mut Out) {
        if let Some(trace) = out.take_expired_trace() {
            self.report_aborted(cx, out, Some(trace), "no further events".to_owned());
        }
        if let Some(away) = &self.context.away
            && cx.core.is_followed_by(away)
        {
            let away = away.clone();
            self.context.away = None;
            let what = format!("{away} follows this node again");
            out.act(FollowUp { what, ..FollowUp::default() }.amend(&away, None));
        }
        if let Some(leader) = cx.core.leader().filter(|leader| *leader != cx.core.id()) {
            out.send_follow_ups(leader);
        }
    }

    /// Handles a follow-up from another member.
    pub(crate) fn on_follow_up(
        &mut self,
        cx: &Context,
        out: &mut Out,
        node: NodeId,
        mut follow_up: FollowUp,
    ) -> Reply {
        if !cx.core.has_member(&node) {
            return Reply::refused("the sender is not a member of this node's cluster", "nothing to do");
        }
        follow_up.what = follow_up.what.chars().filter(|c| !c.is_control()).take(1000).collect();
        // During a promotion the report does not exist yet, and older reports describe other failovers.
        let is_reported = self.context.reported.as_ref() == Some(&node) && !cx.core.is_opening();
        // The agent finds reports from before its restart on disk.
        if is_reported || cx.core.is_open_leader() {
            out.act(follow_up.amend(&node, self.away()));
            return Reply::done("noted");
        }
        self.context.early.truncate(WAITING_MAX - 1);
        self.context.early.push_back((cx.now, node, follow_up));
        Reply::done("noted")
    }

    /// The old primary that the last report says is away.
    pub(crate) fn away(&self) -> Option<&NodeId> {
        self.context.away.as_ref()
    }
}
