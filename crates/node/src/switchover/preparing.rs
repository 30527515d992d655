//! Delays the answer to a waiting switchover until writes are being stopped. A handover that aborts earlier has not
//! affected clients, so it is retried as after any other blocker.

use super::{RETRY_INTERVAL, Switchover, told};
use crate::{Context, Out};
use std::time::Duration;
use xenon_api::{Refusal, Reply};
use xenon_election::NodeId;
use xenon_plan::duties::Duties;

/// How long the answer may be delayed beyond the requested wait. Callers allow five seconds.
const ANSWER_GRACE: Duration = Duration::from_secs(3);

/// The handover of a switchover is being prepared.
pub(super) struct Preparing {
    target: NodeId,
    /// The core's answer that it has begun.
    answer: Reply,
}

impl Switchover {
    /// The core's answer to the handover.
    pub(crate) fn on_handover_to_switch(&mut self, cx: &Context, out: &mut Out, answer: Reply) {
        let Some(mut wanted) = self.wanted.take() else { return };
        let may_wait = wanted.until > wanted.asked;
        match (cx.core.preparing_for(), &answer) {
            (Some(target), Reply::Ok(_)) if may_wait => {
                wanted.preparing = Some(Preparing { target: target.clone(), answer });
                self.wanted = Some(wanted);
            }
            _ => out.answer(wanted.reply, answer),
        }
    }

    /// Answers or retries when the preparation ends. It needs no timer, because heartbeats cause frequent turns.
    pub(crate) fn watch_preparation(&mut self, cx: &Context, out: &mut Out, duties: Option<&Duties>) {
        let Some(wanted) = &mut self.wanted else { return };
        if cx.core.preparing_for().is_some() && cx.now < wanted.until + ANSWER_GRACE {
            return;
        }
        let Some(Preparing { target, answer }) = wanted.preparing.take() else { return };
        let is_given_up = !cx.core.is_handing_over();
        if is_given_up && cx.now + RETRY_INTERVAL < wanted.until {
            return self.list_blockers(cx, out, duties, RETRY_INTERVAL);
        }
        out.answer(
            wanted.reply,
            if is_given_up { Reply::Refused(why_given_up(cx, &target)) } else { answer },
        );
        self.wanted = None;
    }
}

fn why_given_up(cx: &Context, target: &NodeId) -> Refusal {
    match cx.core.plan_handover(Some(target)).map(|plan| plan.behind) {
        Err(no) | Ok(Some(no)) => told(no),
        Ok(None) => Refusal::new(
            format!("the handover to {target} was given up before writes were closed"),
            "see why: xenoncli events",
        ),
    }
}
