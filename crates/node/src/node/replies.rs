//! Passes the replies of other agents to the component that has asked.

use super::Node;
use crate::context::context;
use crate::host::status_in;
use crate::members::majority::survivor_answer;
use crate::purge::purge_answer;
use crate::{CallResult, Inquiry};
use std::collections::BTreeMap;
use xenon_election::NodeId;

impl Node {
    pub(super) fn on_replies(&mut self, inquiry: Inquiry, replies: BTreeMap<NodeId, CallResult>) {
        let cx = &context!(self);
        let mut replies = replies.into_iter();
        match inquiry {
            Inquiry::Link => {
                replies.for_each(|(node, reply)| self.members.links.on_pinged(cx.now, &node, reply.is_ok()));
            }
            Inquiry::VoterState => {
                replies.for_each(|(node, reply)| self.recovery.on_voter_answered(cx, &node, reply));
            }
            Inquiry::LostCommits => {
                replies.for_each(|(id, reply)| self.losses.returned.on_answer(cx, &mut self.out, &id, reply));
            }
            Inquiry::Fencing { attempt } => {
                self.fencing.on_probed(cx, attempt, replies.any(|(_, reply)| reply.is_ok()));
            }
            Inquiry::Survivors(question) => {
                self.on_survivors(
                    question,
                    replies.map(|(id, reply)| (id, survivor_answer(reply))).collect(),
                );
            }
            Inquiry::Purge(config) => {
                let statuses = replies.filter_map(|(id, reply)| Some((id, status_in(reply).ok()?)));
                let answers = statuses.map(|(id, status)| (id.to_string(), purge_answer(*status, &config)));
                let own_hold = self.holds_binlogs();
                self.purge.on_answers(cx, &mut self.out, answers.collect(), own_hold, &mut self.archive);
            }
        }
    }
}
