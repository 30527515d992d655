//! C6: a majority is gone for good. The members that are left are asked what they have, then an operator decides, and
//! the election core goes on without the lost ones.

mod plan;

use crate::action::Action;
use crate::asker::Asker;
use crate::context::Context;
use crate::{Caller, Node};
use plan::Left;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::{Envelope, EventKind, LastPrimary, MajorityPlan, Refusal, Reply, Response, SurvivorFacts};
use xenon_election::{Message, NodeId, Request as Ask, Term};
use xenon_gtid::GtidSet;

/// So many terms ahead of all that are known: more than the lost can have reached, with an election a second for eleven
/// days.
const TERMS_AHEAD: Term = 1_000_000;
/// Without a majority for so long, an operator is told of the way on.
const MISSING_TIMEOUT: Duration = Duration::from_secs(300);
/// A node that was given up runs again if it was heard within this. It asks every second or two, until it knows.
const RETURNED_WINDOW: Duration = Duration::from_secs(60);

/// What an operator has asked for.
#[derive(Debug, Clone)]
pub struct SurvivorQuestion {
    /// The members that are to be given up.
    lost: Vec<NodeId>,
    /// Only the plan is wanted.
    dry_run: bool,
    /// Who asks.
    by: String,
    caller: Caller,
}

/// What came of asking a member.
#[derive(Debug, Clone)]
pub enum SurvivorAnswer {
    /// It is left, and knows this.
    Facts(Box<SurvivorFacts>),
    /// Its agent does not answer, and how that shows.
    Silent(String),
    /// It answers, and does not understand the question.
    Older,
}

/// What the node remembers for the day on which a majority is gone.
#[derive(Default)]
pub(crate) struct MajorityWatch {
    /// What the last primary elsewhere had committed when it was heard last.
    primary: Option<(NodeId, GtidSet)>,
    /// Since when no leader is heard.
    leaderless: Option<Instant>,
    /// Nodes that were given up and have been heard since.
    returned: BTreeMap<NodeId, Instant>,
}

impl MajorityWatch {
    /// Called every turn.
    pub(crate) fn check(&mut self, cx: &Context) {
        self.leaderless = match cx.core.leader() {
            Some(_) => None,
            None => self.leaderless.or(Some(cx.now)),
        };
    }

    /// Called with every message of another agent.
    pub(crate) fn on_message(&mut self, envelope: &Envelope) {
        let Message::Heartbeat { info, .. } = &envelope.message else { return };
        let is_known = self
            .primary
            .as_ref()
            .is_some_and(|(node, received)| *node == envelope.from && *received == info.received);
        if info.open && !is_known {
            self.primary = Some((envelope.from.clone(), info.received.clone()));
        }
    }
}

impl Node {
    /// What this node has, and knows of members that may be lost.
    pub fn survivor_facts(&self) -> SurvivorFacts {
        let record = self.core.record();
        let config = record.config.as_ref();
        let me = self.core.id();
        let loss = record.possible_loss.as_ref();
        let ago_ms =
            |at: &Instant| u64::try_from(self.now.duration_since(*at).as_millis()).unwrap_or(u64::MAX);
        SurvivorFacts {
            cluster: config.map(|config| config.cluster),
            config: config.map(|config| config.id).unwrap_or_default(),
            term: record.term,
            leader: self.core.leader().cloned(),
            is_disabled: self.core.state() == xenon_election::State::Stopped,
            is_witness: config.is_some_and(|config| config.is_witness(me)) || self.config.raft.witness,
            position: self.core.position_hint(),
            is_in_doubt: loss.is_some(),
            incomplete: loss.filter(|loss| loss.rows || loss.holes).map(|loss| loss.reason.clone()),
            unfit: self.core.unfit_server(),
            primary: self.last_primary(),
            heard_ms_ago: self.peers.heard().iter().map(|(id, at)| (id.clone(), ago_ms(at))).collect(),
        }
    }

    /// Notes of duties outlive the agent, and have the name only.
    fn last_primary(&self) -> Option<LastPrimary> {
        let node = self.trace_context.primary().or_else(|| self.duties.primary()).cloned()?;
        let received = match &self.majority.primary {
            _ if node == *self.core.id() => self.core.received().cloned(),
            Some((primary, received)) if *primary == node => Some(received.clone()),
            _ => None,
        };
        Some(LastPrimary { node, received })
    }

    /// The others are asked first, and the answer comes then.
    pub(crate) fn force_majority(&mut self, lost: Vec<NodeId>, dry_run: bool, by: String, caller: Caller) {
        let config = self.core.record().config.as_ref();
        let Some(config) = config.filter(|config| config.members.contains_key(self.core.id())) else {
            let what = "this node is a member of no cluster";
            return self.out.answer(caller, Reply::refused(what, "run the command on a member that is left"));
        };
        let others = config.members.keys().filter(|id| *id != self.core.id()).cloned().collect();
        let question = SurvivorQuestion { lost, dry_run, by, caller };
        self.out.act(Action::AskSurvivors { others, question });
    }

    pub(crate) fn on_survivors(
        &mut self,
        question: SurvivorQuestion,
        answers: BTreeMap<NodeId, SurvivorAnswer>,
    ) {
        let SurvivorQuestion { mut lost, dry_run, by, caller } = question;
        let Some(config) = self.core.record().config.clone() else { return };
        let left = Left::of(&config, self.core.id(), self.survivor_facts(), answers);
        let term = left.last_term().saturating_add(TERMS_AHEAD);
        let plan = match left.plan((!dry_run).then_some(self.core.id())) {
            Ok(plan) => plan,
            Err(refusal) => return self.out.answer(caller, Reply::Refused(refusal)),
        };
        if dry_run {
            return self.out.answer(caller, Reply::Ok(Response::Majority(plan)));
        }
        lost.sort();
        if lost != plan.lost() {
            let what = format!("not the same members as before answer: {} do not", names(&plan.lost()));
            return self
                .out
                .answer(caller, Reply::Refused(Refusal::new(what, "look again, and decide again")));
        }
        self.report_decision(&plan, &by);
        self.ask_core(Ask::ForceMajority { lost, term }, Asker::Caller(caller));
    }

    /// The report of the election that follows begins with who decided what, and on which grounds.
    fn report_decision(&mut self, plan: &MajorityPlan, by: &str) {
        let before = self.out.trace_ends();
        self.report_given_up(before, "an operator went on without the lost nodes".to_owned());
        let lost = names(&plan.lost());
        self.out.trace_begins(&format!("a majority is gone for good: {by} has given up {lost}"));
        let nodes = plan.nodes.iter().map(|node| format!("{}: {}", node.node, node.text));
        let losses = plan.losses.iter().map(|loss| format!("may be lost: {loss}"));
        let sentences: Vec<String> = nodes.chain(losses).collect();
        for sentence in &sentences {
            self.out.log(EventKind::Operator, sentence.clone());
        }
        self.out.trace(|trace| {
            trace.by = Some(by.to_owned());
            sentences.into_iter().for_each(|sentence| trace.evidence(sentence));
            trace.todo = vec![
                format!(
                    "keep {lost} switched off, or remove their data: where they run and do not reach this cluster, \
                     clients may write there"
                ),
                "add new nodes: xenoncli cluster add NODE,NODE".to_owned(),
            ];
        });
    }

    /// Notes a node that was given up and speaks all the same.
    pub(crate) fn note_returned(&mut self, from: &NodeId) {
        let config = self.core.record().config.as_ref();
        if !config.is_some_and(|config| config.given_up().any(|id| id == from)) {
            return;
        }
        let before = self.majority.returned.insert(from.clone(), self.now);
        if before.is_none_or(|at| self.now.duration_since(at) > RETURNED_WINDOW) {
            self.out.log(EventKind::Warning, returned(from));
        }
    }

    /// Lost members that run again, and members that are missing for long.
    pub(crate) fn majority_warnings(&self) -> impl Iterator<Item = String> + '_ {
        let config = self.core.record().config.as_ref();
        let runs = move |(id, at): &(&NodeId, &Instant)| {
            self.now.duration_since(**at) < RETURNED_WINDOW
                && config.is_some_and(|config| config.given_up().any(|lost| lost == *id))
        };
        let back = self.majority.returned.iter().filter(runs).map(|(id, _)| returned(id));
        back.chain(self.missing_majority())
    }

    /// Only a node that asks for votes would hear the others if they were there.
    pub(crate) fn missing_majority(&self) -> Option<String> {
        let config = self.core.record().config.as_ref()?;
        // Before that followers heard nobody but the leader.
        let leaderless = self.majority.leaderless.filter(|_| self.core.unfit().is_none())?;
        let silent = |id: &NodeId| {
            let heard = self.peers.heard().get(id).copied().unwrap_or(leaderless);
            self.now.duration_since(heard.max(leaderless))
        };
        let others = config.voters().filter(|id| *id != self.core.id());
        let missing: Vec<NodeId> = others.filter(|id| silent(id) >= MISSING_TIMEOUT).cloned().collect();
        let voters = config.voters().count();
        let since =
            missing.iter().map(silent).min().filter(|_| voters - missing.len() < config.majority())?;
        Some(format!(
            "nobody can be elected: {} of {voters} voters are needed, and {} have not been heard for {}. Start their \
             agents, or repair the network. Only if they are gone for good: xenoncli cluster force-majority",
            config.majority(),
            names(&missing),
            plan::span(since)
        ))
    }
}

fn returned(id: &NodeId) -> String {
    format!(
        "{id} was given up as lost, and runs again: it is told that it is no member any more. To take it in again: \
         xenoncli cluster add {id} (what only it has is kept aside)"
    )
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}
