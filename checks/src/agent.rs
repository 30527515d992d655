//! The model's agent: passes events to the real election core and executes its effects in order.

use crate::agent_rules::AgentRule;
use crate::cluster::{Cluster, Elections};
use crate::mysqld::{CLUSTER, Mysqld, Primary, uuid_of};
use crate::network::Envelope;
use crate::state::{Armed, Node, State, index, name};
use crate::takeover::Takeover;
use crate::undecided_xa::Branches;
use std::collections::BTreeMap;
use std::sync::Arc;
use xenon_election::{
    Delay, Directive, Effect, Election, Event, LocalView, Message, NodeId, Record, Start, Timer,
};
use xenon_gtid::{GtidSet, Uuid};

impl Cluster {
    /// Starts an agent, and returns it with its first effects.
    pub(crate) fn start(
        &self,
        at: usize,
        record: Record,
        mysqld: Mysqld,
        local: LocalView,
        boots: u8,
        recorded: Option<(Uuid, GtidSet)>,
    ) -> (Node, Vec<Effect>) {
        let term = record.term;
        let is_primary = mysqld.writable && mysqld.primary.is_some_and(|primary| primary.term == term);
        let (core, effects) = Election::start(Start {
            id: name(at),
            record: record.clone(),
            local: local.clone(),
            primary_of_term: is_primary || !self.agent_rules.keep(AgentRule::ResumeAsPrimary),
            boot: (self.bounds.power_losses + self.bounds.row_losses + self.bounds.binlog_losses > 0)
                .then(|| boots.to_string()),
            recorded,
            rules: self.rules,
        });
        let node = Node {
            core,
            record,
            unsaved: None,
            last_view: local,
            observation_due: false,
            led_in: 0,
            mysqld,
            freeze: None,
            frozen: None,
            quiesce: None,
            catch_up: None,
            rescue: None,
            rescue_of: 0,
            takeover: Takeover::default(),
            survey: None,
            copy: None,
            armed: BTreeMap::new(),
            is_lost: false,
            boots,
            rounds: 0,
            round: 0,
            over: 0,
            address: false,
            named: self.prepares_handovers || self.has_sites(),
        };
        (node, effects)
    }

    /// The agent crashes and starts again with its record and its server.
    pub(crate) fn restart(&self, state: &mut State, at: usize) -> Option<()> {
        self.restart_with(state, at, None)
    }

    /// Like [`Self::restart`], with the position that the last agent has recorded (S3).
    pub(crate) fn restart_with(
        &self,
        state: &mut State,
        at: usize,
        recorded: Option<(Uuid, GtidSet)>,
    ) -> Option<()> {
        let old = Arc::clone(state.nodes.get(at)?);
        let (mut node, effects) =
            self.start(at, old.record.clone(), old.mysqld.clone(), self.view(state, at), old.boots, recorded);
        node.rounds = old.rounds;
        node.over = old.over;
        node.address = old.address;
        node.copy = old.copy.clone();
        state.history.import.on_restart(at);
        *state.node(at)? = node;
        self.note_source(state, at);
        let mut answers = Vec::new();
        self.execute(state, at, effects, &mut answers);
        self.after_step(state, at, false, answers);
        Some(())
    }

    /// Passes one event to a core, and applies all immediate consequences.
    pub(crate) fn step(&self, state: &mut State, at: usize, event: Event) {
        let Some(node) = state.node(at) else { return };
        let was_leader = node.is_confirmed_leader();
        if let Event::Observed(view) = &event {
            node.last_view = LocalView::clone(view);
        }
        let config = node.core.record().config.clone();
        let was_applying = node.core.backlog().is_some();
        let effects = node.core.step(event);
        let new_leader = node.core.leader().is_some() && node.led_in < node.term();
        if new_leader {
            node.led_in = node.term();
        }
        if was_applying {
            state.note_yield(at, &effects);
        }
        let mut answers = Vec::new();
        self.execute(state, at, effects, &mut answers);
        if new_leader {
            answers.extend(self.observe_for_new_leader(state, at));
        }
        let Some(node) = state.nodes.get(at) else { return };
        let (rules, now) = (node.is_confirmed_leader(), node.config_id());
        if rules && let Some(config) = config {
            if !was_leader {
                state.note_leader(at, config.id);
            } else if config.id.version != now.version {
                state.note_change(at, &config);
            }
        }
        self.after_step(state, at, true, answers);
    }

    fn observe_for_new_leader(&self, state: &mut State, at: usize) -> Option<Event> {
        let node = state.node(at).filter(|node| !node.leads() && !node.mysqld.fence_ordered)?;
        node.observation_due = self.slow_servers;
        (!self.slow_servers).then(|| Event::Observed(Box::new(self.view(state, at))))
    }

    fn after_step(&self, state: &mut State, at: usize, noted: bool, answers: Vec<Event>) {
        let Some(node) = state.nodes.get(at) else { return };
        if !noted && node.is_confirmed_leader() {
            let config = node.config_id();
            state.note_leader(at, config);
        }
        state.note_settled();
        state.note_answering(at);
        for answer in answers {
            self.step(state, at, answer);
        }
        self.accept_own_history(state, at);
    }

    pub(crate) fn deliver(&self, state: &mut State, envelope: Envelope) {
        let Envelope { from, to, message } = envelope;
        if self.replies() && matches!(message, Message::Heartbeat { .. }) {
            self.observe_if_changed(state, to);
        }
        if self.takes_over() {
            self.note_candidate(state, to, from, &message);
        }
        let handed_over = match &message {
            Message::TimeoutNow { after: Some(last), .. } => Some(last.set.clone()),
            _ => None,
        };
        if self.refuses_config(state, to, &message) {
            return;
        }
        let event = Event::Message { from: name(from), cluster: CLUSTER, message };
        match handed_over {
            Some(set) => self.step_of_target(state, to, event, &set),
            None => self.step(state, to, event),
        }
        if self.takes_over()
            && let Some(node) = state.node(to)
        {
            node.takeover.candidate = None;
        }
    }

    /// T1: like `step`, but checks a handover's target if it campaigns. It must have `set`, and all transactions of an
    /// old primary that is still handing over.
    pub(crate) fn step_of_target(&self, state: &mut State, at: usize, event: Event, set: &GtidSet) {
        let Some(node) = state.nodes.get(at) else { return };
        let (term, old) = (node.term(), node.core.leader().and_then(index));
        self.step(state, at, event);
        if let Some(node) = state.nodes.get(at)
            && node.term() != term
        {
            let old = old.and_then(|old| state.nodes.get(old));
            let finally = old.filter(|old| old.core.is_handing_over()).map(|old| old.mysqld.received());
            let wanted = set.union(&finally.unwrap_or_default());
            state.history.check_target(&wanted, &node.mysqld.received());
        }
    }

    /// Returns an observation of the server, with the agent's findings from its binlog.
    fn view(&self, state: &State, at: usize) -> LocalView {
        let mut view = state.view(at);
        view.server.iter_mut().for_each(|server| server.waits_for_one = self.waits_for_one);
        let source = state.nodes.get(at).and_then(|node| state.nodes.get(node.mysqld.source?));
        if self.waits_for_one && source.is_some_and(|source| source.mysqld.has_backlog) {
            // MariaDB rejects a replica that is ahead of its binary log.
            view.server.iter_mut().for_each(|server| server.receiver_errno = 1236);
        }
        if state.nodes.get(at).is_some_and(|node| node.mysqld.branches == Branches::Undecided) {
            view.unfit = Some("it has undecided XA branches".to_owned());
            view.server.iter_mut().for_each(|server| server.has_undecided_xa = true);
        }
        if self.broken_applier == Some(at) {
            view.unfit = Some("its applier has stopped".to_owned());
            view.server.iter_mut().for_each(|server| server.cannot_apply = true);
        }
        if let (false, Some(server)) = (self.agent_rules.keep(AgentRule::ClassifyFromBinlog), &view.server) {
            view.harmless = server.received.clone();
        }
        if let Some(node) = state.nodes.get(at).filter(|_| self.takes_over()) {
            self.add_to_view(state, node, &mut view);
        }
        view
    }

    pub(crate) fn observe(&self, state: &mut State, at: usize) {
        self.note_source(state, at);
        let view = self.view(state, at);
        self.step(state, at, Event::Observed(Box::new(view)));
    }

    pub(crate) fn observe_if_changed(&self, state: &mut State, at: usize) {
        let view = self.view(state, at);
        if state.nodes.get(at).is_some_and(|node| node.last_view != view) {
            self.step(state, at, Event::Observed(Box::new(view)));
        }
    }

    /// Executes effects in order, and collects the server's immediate results in `answers`.
    fn execute(&self, state: &mut State, at: usize, effects: Vec<Effect>, answers: &mut Vec<Event>) {
        for effect in effects {
            match effect {
                Effect::Save { record, then } => {
                    let Some(node) = state.node(at) else { return };
                    // A crash before `then` is equivalent to the loss of its messages.
                    match self.agent_rules.keep(AgentRule::SaveFirst) {
                        true => node.record = record,
                        false => node.unsaved = Some(record),
                    }
                    self.execute(state, at, then, answers);
                }
                Effect::Send { to, message } => self.send(state, at, &to, message),
                Effect::Freeze { ticket, spare } if self.slow_servers => {
                    let Some(node) = state.node(at) else { return };
                    node.rescue = None;
                    node.freeze = Some((ticket, spare));
                    node.frozen = None;
                }
                Effect::Freeze { ticket, spare } => {
                    let result = Ok(self.freeze(state, at, spare));
                    answers.push(Event::Frozen { ticket, result });
                }
                Effect::Quiesce { ticket } => {
                    let Some(node) = state.node(at) else { return };
                    node.quiesce = Some(ticket);
                }
                Effect::CatchUp { ticket, set } => {
                    let Some(node) = state.node(at) else { return };
                    node.catch_up = Some((ticket, set));
                }
                // Rescues beyond the bound fail, as they would if the donor had restarted or were unreachable.
                Effect::Rescue { ticket, .. } if state.spent.rescues >= self.bounds.rescues => {
                    answers.push(Event::Rescued { ticket, result: Err("not to be had".to_owned()) });
                }
                Effect::Rescue { ticket, from, .. } => {
                    state.spent.rescues += 1;
                    let Some((node, from)) = state.node(at).zip(index(&from)) else { return };
                    node.rescue = Some(ticket);
                    node.rescue_of = from;
                }
                Effect::Direct(directive) => answers.extend(self.direct(state, at, &directive)),
                Effect::Arm { timer, delay } if self.is_modelled(timer) => {
                    answers.extend(self.arm(state, at, timer, delay));
                }
                Effect::Disarm(timer) => {
                    let Some(node) = state.node(at) else { return };
                    node.armed.remove(&timer);
                }
                _ => {}
            }
        }
    }

    /// V2, V3, V5: closes the server and reads its position. A receiver connected to the candidate keeps running.
    pub(crate) fn freeze(&self, state: &mut State, at: usize, spare: Option<Uuid>) -> GtidSet {
        let Some(mysqld) = state.nodes.get(at).map(|node| &node.mysqld) else { return GtidSet::new() };
        if mysqld.down && !self.agent_rules.keep(AgentRule::ReadPosition) {
            return GtidSet::new();
        }
        if let Some(node) = state.node(at) {
            node.rescue = None;
        }
        let Some(mysqld) = state.nodes.get(at).map(|node| &node.mysqld) else { return GtidSet::new() };
        // V4: a dead server's position includes everything in its files.
        let received = mysqld.received();
        let source = mysqld.source.filter(|_| mysqld.primary.is_none());
        let source_uuid = source.and_then(|at| state.nodes.get(at)).map(|node| uuid_of(node.mysqld.uuid));
        let is_spared =
            spare.is_some() && source_uuid == spare || !self.agent_rules.keep(AgentRule::SpareCandidatesOnly);
        if mysqld.primary.is_none() || self.agent_rules.keep(AgentRule::CloseBeforeReading) {
            self.close(state, at);
        }
        if is_spared && let Some(node) = state.node(at) {
            node.mysqld.source = source;
        }
        received
    }

    /// D1: stops the server from accepting transactions and from acknowledging commits.
    fn close(&self, state: &mut State, at: usize) {
        let Some(node) = state.node(at) else { return };
        let primary = node.mysqld.primary.filter(|_| !self.agent_rules.keep(AgentRule::KeepSemiSync));
        let released = primary.map(|primary| (primary.term, node.mysqld.waiting.clone()));
        node.mysqld.close();
        if let Some((term, items)) = released {
            items.into_iter().for_each(|item| state.history.acknowledge(term, item));
        }
    }

    /// Completes a fence, and returns the observation that follows it.
    pub(crate) fn fenced(&self, state: &mut State, at: usize) -> Event {
        if let Some(node) = state.node(at) {
            (node.mysqld.fence_ordered, node.mysqld.promoting) = (false, None);
        }
        // A replica is closed already, and goes on receiving.
        if state.nodes.get(at).is_some_and(|node| node.mysqld.primary.is_some()) {
            self.close(state, at);
        }
        Event::Observed(Box::new(self.view(state, at)))
    }

    fn send(&self, state: &mut State, from: usize, to: &NodeId, message: Message) {
        if let Message::Heartbeat { round, .. } = &message
            && self.elections == Elections::Timed
            && let Some(node) = state.node(from)
            && node.round != *round
        {
            node.round = *round;
            node.rounds += 1;
        }
        if self.takes_over() {
            self.classify_after_refusal(state, from, to, &message);
        }
        let is_there = |to: &usize| state.nodes.get(*to).is_some_and(|node| !node.is_lost);
        let Some(to) = index(to).filter(is_there) else { return };
        let wanted = match &message {
            Message::PreVote { .. } | Message::PreVoteReply { .. } => {
                self.elections != Elections::CampaignNow
            }
            Message::Vote { only_freeze: true, .. } => self.freezes_early,
            Message::HeartbeatReply { .. } => self.replies(),
            Message::TimeoutNowRefused { .. } => self.bounds.handovers > 0,
            _ => true,
        };
        if wanted && (self.links.is_empty() || self.links.contains(&(from, to))) {
            let envelope = Envelope { from, to, message };
            if !self.overtaking {
                state.network.remove_older(&envelope);
            }
            state.network.insert(envelope);
        }
    }

    /// Arms a timer. Returns its event if it is a lease that has already expired.
    fn arm(&self, state: &mut State, at: usize, timer: Timer, delay: Delay) -> Option<Event> {
        let rounds: Vec<u8> = state.nodes.iter().map(|node| node.rounds).collect();
        let node = state.node(at)?;
        let armed = match delay {
            _ if self.elections != Elections::Timed => Armed::Any,
            Delay::LeaseFrom { round } => {
                let sent_since = u8::try_from(node.round.saturating_sub(round)).unwrap_or(u8::MAX);
                Armed::Lease(node.rounds.saturating_sub(sent_since))
            }
            Delay::Election { .. } | Delay::ElectionBase => Armed::After(rounds),
            _ => Armed::Any,
        };
        if matches!(armed, Armed::Lease(round) if round <= node.over) {
            return Some(Event::Timer(timer));
        }
        node.armed.insert(timer, armed);
        None
    }

    fn is_modelled(&self, timer: Timer) -> bool {
        match timer {
            Timer::Election | Timer::LeaderFresh => self.elections != Elections::CampaignNow,
            Timer::Lease => self.slow_servers || self.elections == Elections::Timed,
            Timer::HandOver => self.bounds.handovers > 0,
            Timer::Rescue => self.bounds.rescues > 0,
            _ => false,
        }
    }

    /// Applies a directive to the server, as the level-triggered planner would.
    pub(crate) fn direct(&self, state: &mut State, at: usize, directive: &Directive) -> Option<Event> {
        let awaited = match directive {
            // The source counts the transactions that a connecting replica has as acknowledged.
            Directive::Follow { source_port, acknowledge: true, .. } => {
                state.nodes.get(usize::from(*source_port)).map(|source| source.mysqld.awaited())
            }
            _ => None,
        };
        let node = state.node(at)?;
        if !matches!(directive, Directive::Hold | Directive::Fence { .. }) {
            node.rescue = None;
        }
        node.mysqld.silent.retain(|item| !awaited.iter().flatten().any(|awaited| awaited == item));
        let mysqld = &mut node.mysqld;
        match directive {
            Directive::Lead { term, .. } if mysqld.down => {
                return Some(Event::CannotServe { term: *term, reason: "mysqld is dead".to_owned() });
            }
            Directive::Lead { term, acknowledgements, only_while_connected, closed, handed_over } => {
                let most = if self.waits_for_one { 1 } else { u32::MAX };
                let (term, acknowledgements, only_while_connected) =
                    (*term, most.min(*acknowledgements), *only_while_connected);
                let marks_later = node.core.opens_at_once();
                let primary =
                    Primary { term, acknowledgements, only_while_connected, open: false, marks_later };
                if *handed_over && mysqld.source.is_some() && mysqld.primary.is_none() {
                    // T1: the receiver runs until the server opens, at the latest.
                    let source = mysqld.source;
                    mysqld.promote(primary);
                    mysqld.source = source;
                    return None;
                }
                if (mysqld.source.is_some() || mysqld.has_backlog) && mysqld.primary.is_none() {
                    mysqld.promoting = Some(primary);
                    return None;
                }
                mysqld.promote(primary);
                node.address |= mysqld.primary.is_some_and(|primary| primary.open);
                let closed = *closed && self.agent_rules.keep(AgentRule::CloseBeforeHandingOver);
                mysqld.writable = !closed && mysqld.primary.is_some_and(|primary| primary.open);
            }
            Directive::Follow { source_port, acknowledge, .. } => {
                node.address = false;
                // F3: a former primary was already fenced.
                mysqld.close();
                mysqld.source = mysqld.can_replicate().then_some(usize::from(*source_port));
                mysqld.acknowledges = *acknowledge;
            }
            Directive::Fence { .. } => {
                node.address = false;
                mysqld.fence_ordered = true;
                if !self.slow_servers {
                    return Some(self.fenced(state, at));
                }
            }
            Directive::Invalid { .. } | Directive::Removed => {
                node.address = false;
                mysqld.close();
            }
            Directive::Suspend { .. } => {
                node.address = false;
                mysqld.suspend();
            }
            Directive::Unmanaged | Directive::Hold | Directive::Stopped => {}
        }
        None
    }
}
