//! C7: repeats the survey of `raft.members` until this node has a config, and reports what the node waits for.

use crate::rng::Rng;
use crate::{Action, Caller, Context, CoreRequest, Out, ReplyTo, SurveyOutcome, SurveyRequest};
use std::time::{Duration, Instant};
use xenon_api::{Code, EventKind, FoundingFacts, Warning};
use xenon_election::{NodeId, Request as Ask, State};

const SURVEY_INTERVAL: Duration = Duration::from_millis(500);
/// The interval after a refusal, which lasts until an operator acts.
const REFUSED_INTERVAL: Duration = Duration::from_secs(5);
/// The shortest interval between log lines. A restore's progress changes with every survey.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The state of a listed node that has no config.
#[derive(Default)]
pub(crate) struct SelfForming {
    /// The time of the next survey, if one has ended.
    next: Option<Instant>,
    is_surveying: bool,
    /// This node claims to be the founder.
    claims: bool,
    warning: Option<Warning>,
    logged: Option<(Instant, String)>,
}

impl SelfForming {
    /// Starts a survey when one is due.
    pub(crate) fn check(&mut self, cx: &Context, out: &mut Out) {
        if !applies(cx) {
            *self = SelfForming { is_surveying: self.is_surveying, ..SelfForming::default() };
            return;
        }
        if self.is_surveying || self.next.is_some_and(|next| next > cx.now) {
            return;
        }
        (self.is_surveying, self.next) = (true, None);
        self.warning.get_or_insert_with(|| {
            Code::FormationWaiting.warning("waiting for the nodes of raft.members to answer")
        });
        out.act(Action::SurveyMembers(SurveyRequest {
            me: cx.core.id().clone(),
            own: self.facts(cx),
            // A running member that is not listed contacts its voters within two election timeouts.
            uptime_min: Duration::from_millis(3 * cx.config.timers().election_ms),
        }));
    }

    /// Returns the request that founds the cluster, if the survey allows it.
    #[must_use]
    pub(crate) fn on_surveyed(
        &mut self,
        cx: &Context,
        out: &mut Out,
        rng: &mut Rng,
        outcome: SurveyOutcome,
    ) -> Option<CoreRequest> {
        let has_claimed = std::mem::take(&mut self.claims);
        self.is_surveying = false;
        if !applies(cx) {
            return None;
        }
        self.next = Some(cx.now + SURVEY_INTERVAL);
        match outcome {
            SurveyOutcome::Waiting(what) => self.report(cx, out, Code::FormationWaiting.warning(what)),
            SurveyOutcome::Refused(refusal) => {
                self.next = Some(cx.now + REFUSED_INTERVAL);
                self.report(cx, out, Code::FormationRefused.warning(refusal.to_string()));
            }
            SurveyOutcome::Found { what, after, .. } if has_claimed => {
                let (voters, joining) = listed(cx).partition(|id| id == cx.core.id());
                let form = Ask::Form { cluster: rng.uuid(), voters, joining, idle: Vec::new(), after };
                return Some((form, ReplyTo::Form { caller: Caller::FORMATION, what: Some(what) }));
            }
            SurveyOutcome::Claim | SurveyOutcome::Found { .. } => (self.claims, self.next) = (true, None),
        }
        None
    }

    fn report(&mut self, cx: &Context, out: &mut Out, warning: Warning) {
        let is_due =
            |(at, text): &(Instant, String)| *text != warning.message && cx.now >= *at + LOG_INTERVAL;
        if self.logged.as_ref().is_none_or(is_due) {
            let is_refusal = warning.code == Code::FormationRefused;
            out.log(if is_refusal { EventKind::Warning } else { EventKind::Config }, warning.message.clone());
            self.logged = Some((cx.now, warning.message.clone()));
        }
        self.warning = Some(warning);
    }

    pub(crate) fn facts(&self, cx: &Context) -> FoundingFacts {
        FoundingFacts { listed: listed(cx).collect(), claims: self.claims }
    }

    pub(crate) fn warning(&self) -> Option<&Warning> {
        self.warning.as_ref()
    }

    pub(crate) fn wake_at(&self) -> Option<Instant> {
        self.next
    }
}

/// Returns whether the node forms or joins a cluster by itself. A removed node keeps its config, so it does not.
pub(crate) fn applies(cx: &Context) -> bool {
    cx.core.config().is_none()
        && cx.core.state() != State::Stopped
        && listed(cx).any(|id| id == *cx.core.id())
}

fn listed<'a>(cx: &Context<'a>) -> impl Iterator<Item = NodeId> + use<'a> {
    cx.config.raft.members.iter().map(|member| NodeId::new(member.to_string()))
}
