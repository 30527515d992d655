//! Converts the election core's notes into log events.

use super::Reports;
use crate::{Context, Out};
use xenon_api::{CauseCode, EventCode, EventKind};
use xenon_election::Note;

/// The number of messages remembered for deduplication while there is no leader.
const DEDUPLICATED_MAX: usize = 64;

impl Reports {
    /// Logs a note and adds it to the failover trace.
    pub(crate) fn on_note(&mut self, cx: &Context, out: &mut Out, note: &Note) {
        let campaigns = matches!(note, Note::AskingPreVotes { .. } | Note::Standing { .. });
        let traces_handover = out.active_trace().is_some_and(|trace| trace.handover.is_some());
        if campaigns && traces_handover && self.context.primary.has_handed_over() {
            // The successor's first heartbeat would have ended this trace. The campaign is no part of the handover.
            out.end_trace();
        }
        self.log_note(cx, out, note.clone());
        self.trace_note(cx, out, note);
    }

    fn log_note(&mut self, cx: &Context, out: &mut Out, note: Note) {
        use EventKind as Kind;
        self.metric_counters.on_note(&note);
        if matches!(note, Note::Following { .. } | Note::Leading { .. }) {
            self.logged_without_leader.clear();
        }
        // Every election attempt repeats these notes while no node can lead.
        let is_repeated = matches!(note, Note::MayNotCampaign { .. } | Note::Warning { .. });
        let code = match note {
            Note::HandOver { aborted: true, .. } => Some(EventCode::HandoverAborted),
            Note::HandOver { .. } => Some(EventCode::HandoverProgress),
            Note::Over { .. } => Some(EventCode::WarningCleared),
            _ => None,
        };
        let topic = match note {
            Note::Warning { topic, .. } => topic,
            Note::Over { topic, .. } => Some(topic),
            _ => None,
        };
        let (kind, text) = match note {
            Note::AskingPreVotes { term, why } => {
                let leader = cx
                    .core
                    .leader()
                    .or(self.context.primary.presumed())
                    .filter(|leader| *leader != cx.core.id());
                out.begin_trace(leader.map_or(CauseCode::Start, |_| CauseCode::LeaderLost), leader, &why);
                (Kind::Election, format!("asking for pre-votes in term {term}: {why}"))
            }
            Note::Standing { term, why } => {
                // A campaign that follows pre-votes or a handover has a trace already.
                out.begin_trace(CauseCode::Requested, None, &why);
                (Kind::Election, format!("campaign in term {term}: {why}"))
            }
            Note::VoteReceived { from, term, votes, needed } => (
                Kind::Election,
                format!("vote received from {from} in term {term}: {votes} of {needed} needed"),
            ),
            Note::VoteRefused { from, term, why } => {
                (Kind::Election, format!("vote refused by {from} in term {term}: {why}"))
            }
            Note::VoteGranted { to, term } => {
                (Kind::Election, format!("vote granted to {to} in term {term}"))
            }
            Note::VoteDenied { to, term, why } => {
                (Kind::Election, format!("vote denied to {to} in term {term}: {why}"))
            }
            Note::Leading { term, resumed: false } => {
                out.phase("elected");
                (Kind::Election, format!("this node leads in term {term}"))
            }
            Note::Leading { term, resumed: true } => {
                (Kind::Election, format!("leadership of term {term} resumed"))
            }
            Note::Suspended { term, why } => {
                self.record_suspension(cx, out, &why);
                let until = "no client can write until a majority answers again";
                (Kind::Warning, format!("lease lost in term {term}: {why}; {until}"))
            }
            Note::SteppedDown { term, why } => {
                (Kind::Election, format!("no longer leader of term {term}: {why}"))
            }
            Note::Following { leader, term } => {
                let what = format!("{leader} leads in term {term}");
                let trace = out.end_trace();
                self.report_aborted(cx, out, trace, what.clone());
                (Kind::Election, what)
            }
            Note::LeaderLost { leader, term } => {
                let why = format!("leader {leader} of term {term} is not heard any more");
                out.begin_trace(CauseCode::LeaderLost, Some(&leader), &why);
                (Kind::Election, why)
            }
            Note::Rescuing { from, transactions } => (
                Kind::Election,
                format!(
                    "fetching {transactions} transaction(s) from the logs of {from}: that node cannot take writes, and \
                     nobody else has them"
                ),
            ),
            // The end of the operation was logged, with the number of transactions.
            Note::Rescued { result: Ok(()), .. } => return,
            Note::Rescued { from, result: Err(why) } => {
                (Kind::Warning, format!("the end of the binary log of {from} was not rescued: {why}"))
            }
            Note::MayNotCampaign { why } => (Kind::Election, format!("no campaign: {why}")),
            Note::Errant { errant } if errant.is_empty() => {
                (Kind::Election, "no errant transactions any more".to_owned())
            }
            Note::Errant { errant } => {
                (Kind::Warning, format!("INVALID: {} errant transaction(s): {errant}", errant.counted()))
            }
            Note::Config { what } => (Kind::Config, what),
            Note::HandOver { what, .. } => {
                out.begin_trace(CauseCode::Handover, None, &what);
                (Kind::Handover, what)
            }
            Note::Warning { what, .. } => (Kind::Warning, what),
            Note::Over { what, .. } => (Kind::Election, format!("over: {what}")),
        };
        if is_repeated && cx.core.leader().is_none() {
            if self.logged_without_leader.contains(&text) {
                return;
            }
            if self.logged_without_leader.len() == DEDUPLICATED_MAX {
                self.logged_without_leader.clear();
            }
            self.logged_without_leader.insert(text.clone());
        }
        out.log_about(kind, code, topic.map(str::to_owned), text);
    }
}
