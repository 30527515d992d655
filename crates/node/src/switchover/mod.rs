//! `cluster switchover`: a planned handover (T1), after a check for what blocks it.

pub(crate) mod disable;
pub(crate) mod pause;
pub(crate) mod scheduled_switchover;
pub(crate) mod stop;

use crate::action::Action;
use crate::asker::Asker;
use crate::{Caller, Node};
use std::time::{Duration, Instant};
use xenon_api::{Refusal, Reply, Response, SwitchoverPlan};
use xenon_election::{HandoverPlan, NodeId, Refused, Request as Ask, Series, State, Term};
use xenon_gtid::GtidSet;
use xenon_plan::{SqlError, Work, blockers};

/// Between two checks while blockers are waited for.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// What a replica says of its lag is up to a second old: one that has just caught up is not refused for that.
const STALE_STATUS_WINDOW: Duration = Duration::from_millis(1_500);
/// The longest that an operator may have it wait.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(3600);

/// A switchover that was asked for and has not begun.
pub(crate) struct Wanted {
    target: Option<NodeId>,
    dry_run: bool,
    /// The term of the leadership that was asked. Whoever is elected after it is perhaps where it should be already.
    term: Term,
    asked: Instant,
    /// The blockers are checked again until then.
    until: Instant,
    reply: Caller,
}

impl Node {
    /// The answer comes when it has begun, or is refused.
    pub(crate) fn switchover(&mut self, target: Option<NodeId>, dry_run: bool, wait_ms: u64, reply: Caller) {
        if self.switchover.as_ref().is_some_and(|wanted| !self.out.has_left(wanted.reply)) {
            self.out.answer(
                reply,
                Reply::refused(
                    "another switchover waits for its blockers to go",
                    "wait until it has begun or given up",
                ),
            );
            return;
        }
        let asked = self.now;
        let until = asked + Duration::from_millis(wait_ms).min(WAIT_MAX);
        let term = self.core.record().term;
        self.switchover = Some(Wanted { target, dry_run, term, asked, until, reply });
        self.list_blockers(Duration::ZERO);
    }

    /// Lists the work of clients, after a pause, and what else blocks a switchover.
    pub(crate) fn list_blockers(&mut self, pause: Duration) {
        let wanted = self.switchover.as_ref();
        let target = wanted.and_then(|wanted| self.server_to_follow(wanted.target.as_ref()));
        // Only whoever reads the primary's binary log from outside has need of the target's.
        let has_readers = !self.duties.answer().readers.is_empty();
        let history = wanted
            .filter(|wanted| wanted.dry_run && has_readers)
            .and_then(|wanted| Some(self.core.plan_handover(wanted.target.as_ref()).ok()?.target));
        self.out.act(Action::ListBlockers { pause, target, history });
    }

    /// The server that this node would replicate from. Not by a name: nothing here may wait for name servers.
    fn server_to_follow(&self, target: Option<&NodeId>) -> Option<(String, u16)> {
        let target = self.core.plan_handover(target).ok()?.target;
        let (host, port) = self.core.server_of(&target)?;
        Some((self.peers.find(&target, host)?.to_string(), port))
    }

    /// What clients are doing is known: begin, wait, or refuse.
    ///
    /// `purged`: what the target has purged, where outside readers may need it.
    pub(crate) fn on_work(
        &mut self,
        work: Result<Vec<Work>, SqlError>,
        login: Option<SqlError>,
        purged: &GtidSet,
    ) {
        let Some(wanted) = self.switchover.take() else { return self.on_work_while_stopping(work) };
        if self.out.has_left(wanted.reply) {
            // Whoever asked has given up waiting, and is not to be surprised later.
            return;
        }
        if self.core.record().term != wanted.term {
            self.out.answer(
                wanted.reply,
                Reply::refused(
                    "there was an election while the switchover waited for its blockers to go",
                    "see who leads now (xenoncli status), and ask again if it is still wanted",
                ),
            );
            return;
        }
        let mut in_the_way = Vec::new();
        match self.core.plan_handover(wanted.target.as_ref()) {
            Err(no) if !self.may_pass(wanted.target.as_ref()) => {
                self.out.answer(wanted.reply, Reply::Refused(told(no)));
                return;
            }
            Err(no) => in_the_way.push(told(no)),
            // Nobody waits for an upgrade.
            Ok(HandoverPlan { too_old: Some(no), .. }) if !wanted.dry_run => {
                self.out.answer(wanted.reply, Reply::Refused(told(no)));
                return;
            }
            // An account that has just been made, or is being repaired, is not long in coming.
            Ok(plan)
                if (plan.behind.is_some() || login.is_some())
                    && self.now.duration_since(wanted.asked) < STALE_STATUS_WINDOW =>
            {
                self.switchover = Some(wanted);
                return self.list_blockers(RETRY_INTERVAL);
            }
            Ok(plan) if wanted.dry_run => {
                let known = plan.too_old.iter().chain(&plan.behind);
                let mut found: Vec<Refusal> = known.cloned().map(told).collect();
                found.extend(login.map(|error| self.could_not_follow(&plan.target, &error)));
                found.extend(self.in_the_way(work));
                let own = self.server.observed().map(|server| &server.purged);
                let lacks = own.map_or_else(GtidSet::new, |own| purged.subtract(own));
                let mut notes = self.duties.answer().left_behind(plan.target.as_str(), &lacks);
                notes.extend(self.is_upgraded_last(&plan));
                notes.extend(plan.left_behind.iter().map(|id| {
                    format!(
                        "{id} may need a rebuild afterwards: the binary logs of {} do not have all that it may lack. Let \
                         it catch up first, or name another node",
                        plan.target
                    )
                }));
                self.out.answer(
                    wanted.reply,
                    Reply::Ok(Response::Switchover(SwitchoverPlan {
                        target: plan.target.clone(),
                        steps: self.steps_of(&plan),
                        blockers: found.iter().map(ToString::to_string).collect(),
                        notes,
                    })),
                );
                return;
            }
            Ok(plan) => {
                in_the_way.extend(login.map(|error| self.could_not_follow(&plan.target, &error)));
                in_the_way.extend(plan.behind.map(told));
                in_the_way.extend(self.in_the_way(work));
            }
        }
        if in_the_way.is_empty() {
            self.ask_core(Ask::HandOver { target: wanted.target }, Asker::Caller(wanted.reply));
            return;
        }
        if self.now + RETRY_INTERVAL < wanted.until && !wanted.dry_run {
            self.switchover = Some(wanted);
            self.list_blockers(RETRY_INTERVAL);
            return;
        }
        let mut found = in_the_way.into_iter();
        let Some(mut first) = found.next() else { return };
        for more in found {
            first.what = format!("{}; {}", first.what, more.what);
        }
        self.out.answer(wanted.reply, Reply::Refused(first));
    }

    /// Whether what blocks a switchover may go by itself: not so a name that is wrong, or a pause that somebody has to
    /// end.
    fn may_pass(&self, target: Option<&NodeId>) -> bool {
        let config = self.core.record().config.as_ref();
        let is_another =
            |target: &NodeId| target != self.core.id() && config.is_some_and(|c| c.is_voter(target));
        self.core.state() == State::Leader && !self.core.is_paused() && target.is_none_or(is_another)
    }

    /// The old primary would be no replica of the target: of two nodes, nobody's commits would end.
    fn could_not_follow(&self, target: &NodeId, error: &SqlError) -> Refusal {
        let hint = match error {
            SqlError::AccessDenied { .. } | SqlError::Server { .. } => format!(
                "the agent of {target} repairs the account within seconds; if not, see why: xenoncli status"
            ),
            _ => format!(
                "check firewalls, bind_address there, and name resolution, and try again; or switch over without this \
                 check: xenoncli raft trytoleader on {target}"
            ),
        };
        let why = match error {
            // Its own words are about another account.
            SqlError::AccessDenied { message, .. } => message.clone(),
            other => other.to_string(),
        };
        let me = self.core.id();
        let what = format!(
            "{me} could not replicate from {target}: the replication account does not get in there: {why}"
        );
        Refusal::new(what, hint)
    }

    fn in_the_way(&self, work: Result<Vec<Work>, SqlError>) -> Vec<Refusal> {
        match work {
            Ok(work) => {
                let found = blockers(&work).into_iter();
                found.map(|found| Refusal::new(found.what, found.hint)).collect()
            }
            Err(error) => vec![Refusal::new(
                format!("what clients do on the primary cannot be seen: {error}"),
                "to switch over without this check: xenoncli raft trytoleader on the target",
            )],
        }
    }

    /// What is left to be done when the other members run a newer series already.
    fn is_upgraded_last(&self, plan: &HandoverPlan) -> Option<String> {
        let own = self.server.observed().and_then(|server| Series::of(&server.version))?;
        let next = plan.series.filter(|next| own.is_too_old_for(*next))?;
        let me = self.core.id();
        Some(format!(
            "{me} runs {own} and may be unable to replicate from {} afterwards: upgrade it then",
            next.numbers()
        ))
    }

    /// The steps of a switchover, for a dry run.
    fn steps_of(&self, plan: &HandoverPlan) -> Vec<String> {
        let (me, target) = (self.core.id(), &plan.target);
        let mut steps = vec![format!(
            "{target} becomes the primary; it lacks {} transaction(s) of {me}, and has {} to apply",
            plan.lacks, plan.unapplied
        )];
        for id in &plan.below {
            steps.push(format!("{id} replicates from {target} beforehand, while {me} goes on taking writes"));
        }
        for id in &plan.stay {
            steps.push(match self.core.is_followed_by(id) {
                true => {
                    format!(
                        "{id} stays a replica of {me}, whose commits wait for it, and follows {target} later"
                    )
                }
                false => format!("{id} does not follow {me} now; it follows {target} once it can"),
            });
        }
        steps.push(format!(
            "{me} closes writes (super_read_only), for at most 2 s; if that fails, it stays the primary"
        ));
        steps.push(format!("{target} applies the last transactions, is elected with {me}'s vote, and opens"));
        steps.push(format!("clients of {me} are disconnected, and it follows {target}"));
        steps
    }
}

fn told(no: Refused) -> Refusal {
    Refusal::new(no.what, no.hint)
}
