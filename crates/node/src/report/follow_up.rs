//! What becomes known of an old primary after its report was made, and how the leader hears of it.

use super::Reports;
use super::recorder::back_from;
use crate::action::Action;
use crate::{Context, Out};
use xenon_api::{Reply, Report, ReportHead, ReportOutcome, Response};
use xenon_election::NodeId;
use xenon_gtid::GtidSet;

/// Follow-ups that wait for a leader, or for a report.
pub(crate) const WAITING_MAX: usize = 16;
/// Follow-ups that a report holds.
const FOLLOW_UPS_MAX: usize = 50;

/// What became known of an old primary.
#[derive(Debug, Clone, Default)]
pub struct FollowUp {
    /// As a sentence.
    pub what: String,
    /// W3: the transactions that were quarantined.
    pub quarantined: GtidSet,
    /// An operator has to do something about it: what is kept, or what is said.
    pub decide: bool,
}

impl FollowUp {
    /// A report in which this node was the primary before.
    pub fn is_about(head: &ReportHead, node: &NodeId) -> bool {
        head.outcome == ReportOutcome::Promoted && head.old_primary.as_ref() == Some(node)
    }

    /// `back`: the old primary is not waited for any more.
    pub fn add_to(self, report: &mut Report, node: &NodeId, back: bool, unix_ms: u64) {
        let FollowUp { what, quarantined, decide } = self;
        let after = unix_ms.saturating_sub(report.head.began_unix_ms) as f64 / 1e3;
        report.follow_up.push(format!("+{after:.1} s: {what}"));
        report.follow_up.truncate(FOLLOW_UPS_MAX);
        if back {
            report.todo.retain(|todo| !todo.starts_with(&back_from(node)));
        }
        report.quarantined = report.quarantined.union(&quarantined);
        if decide {
            report.todo.push(match quarantined.is_empty() {
                true => what,
                // It comes with every second failover under load, and clients were told of none of it.
                false => format!("nothing urgent: {what}; summary.txt there says what they changed"),
            });
        }
    }

    /// Adds it to the newest report in which that node was the primary before. One that is `away` is still waited for.
    pub(crate) fn amend(self, node: &NodeId, away: Option<&NodeId>) -> Action {
        Action::Amend { node: node.clone(), follow_up: self, back: away != Some(node) }
    }
}

impl Reports {
    /// Called at the end of every turn.
    pub(crate) fn go_on_recording(&mut self, cx: &Context, out: &mut Out) {
        if let Some(trace) = out.trace_faded() {
            self.report_given_up(cx, out, Some(trace), "nothing more happened".to_owned());
        }
        if let Some(away) = &self.trace_context.away
            && cx.core.is_followed_by(away)
        {
            let away = away.clone();
            self.trace_context.away = None;
            let what = format!("{away} follows this node again");
            out.act(FollowUp { what, ..FollowUp::default() }.amend(&away, None));
        }
        if let Some(leader) = cx.core.leader().filter(|leader| *leader != cx.core.id()) {
            out.send_follow_ups(leader);
        }
    }

    /// Another node reports what became known there.
    pub(crate) fn hear_follow_up(
        &mut self,
        cx: &Context,
        out: &mut Out,
        node: NodeId,
        mut follow_up: FollowUp,
    ) -> Reply {
        let member = |config: &xenon_election::GroupConfig| config.members.contains_key(&node);
        if !cx.core.record().config.as_ref().is_some_and(member) {
            return Reply::refused("the sender is no member of this node's cluster", "nothing to do");
        }
        follow_up.what = follow_up.what.chars().filter(|c| !c.is_control()).take(1000).collect();
        // The report of what happens now is made when this node opens: an older one is about something else.
        let is_reported = self.trace_context.reported.as_ref() == Some(&node) && !cx.core.is_opening();
        // A report that was made by an agent that has been restarted since is looked for on the disk.
        if is_reported || cx.core.is_open_leader() {
            out.act(follow_up.amend(&node, self.away()));
            return noted();
        }
        self.trace_context.early.truncate(WAITING_MAX - 1);
        self.trace_context.early.push_back((cx.now, node, follow_up));
        noted()
    }

    /// The old primary that the last report says is away.
    pub(crate) fn away(&self) -> Option<&NodeId> {
        self.trace_context.away.as_ref()
    }
}

fn noted() -> Reply {
    Reply::Ok(Response::Done { message: "noted".to_owned() })
}
