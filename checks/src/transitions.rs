//! The model's transitions: which actions are enabled, and their effects.

use crate::agent_rules::AgentRule;
use crate::cluster::{Change, Cluster, Elections};
use crate::founding::Survey;
use crate::model::Action;
use crate::mysqld::{Item, Primary, ServerUuid, as_set, marker, uuid_of};
use crate::network::Envelope;
use crate::state::{Armed, Node, State, index, name};
use crate::undecided_xa::Branches;
use xenon_election::{Backlog, Event, Message, Replaced, Request, State as Shown, Term, Timer};
use xenon_plan::may_reuse_gtids;
use xenon_plan::observation::{CommitSync, RedoSync};
use xenon_plan::rewind::RunHistory;

impl Cluster {
    /// Lists a node's enabled actions, except message deliveries.
    pub(crate) fn actions_of_node(&self, at: usize, node: &Node, state: &State, actions: &mut Vec<Action>) {
        let spent = &state.spent;
        if node.takeover.not_started {
            actions.push(Action::StartAgent(at));
            return self.actions_of_server(at, node, state, actions);
        }
        self.timers(at, node, state, actions);
        self.founding_actions(at, node, actions);
        self.volume_actions(at, node, state, actions);
        if self.may_campaign_now(at, node) {
            actions.push(Action::CampaignNow(at));
        }
        let mut may = |so: bool, action: Action| {
            if so {
                actions.push(action);
            }
        };
        may(node.observation_due, Action::Observe(at));
        may(!self.unclassified(node).is_empty(), Action::Classify(at));
        may(node.unsaved.is_some(), Action::Saved(at));
        may(node.freeze.is_some(), Action::Freeze(at));
        may(node.frozen.is_some(), Action::Frozen(at));
        may(node.needs_receiver_start(), Action::Replan(at));
        may(spent.restarts < self.bounds.restarts, Action::Restart(at));
        let is_errant = !node.core.record().errant.is_empty();
        may(is_errant && spent.errant_leaders < self.bounds.errant_leaders, Action::LeadWithErrant(at));
        may(self.may_force(node, state), Action::ForceMajority(at));
        may(node.leads() && spent.beats < self.bounds.beats, Action::Beat(at));
        if node.leads()
            && let Some(change) = self.changes.get(usize::from(spent.changes))
        {
            may(true, Action::ChangeConfig(at, *change));
        }
        if node.core.is_open_leader() && spent.handovers < self.bounds.handovers {
            // By symmetry, n1 needs only one target.
            let targets = if at == 0 { 1..2 } else { 0..self.slots.len() };
            for target in targets.filter(|target| *target != at) {
                may(true, Action::HandOver(at, target));
            }
        }
        let drained = node.mysqld.waiting.is_empty();
        may(node.quiesce.is_some() && node.mysqld.writable && drained, Action::Quiesced(at));
        may(node.quiesce.is_some(), Action::NotQuiesced(at));
        if let Some((_, set)) = &node.catch_up {
            may(node.mysqld.received().contains_set(set), Action::CaughtUp(at));
            may(true, Action::NotCaughtUp(at));
        }
        if node.rescue.is_some() && !node.mysqld.down {
            let is_broken = self.broken_applier == Some(node.rescue_of);
            let donor = state
                .nodes
                .get(node.rescue_of)
                .filter(|donor| donor.mysqld.down || is_broken || donor.mysqld.has_backlog);
            let next = donor.and_then(|donor| offered(donor, node).next());
            may(next.is_some(), Action::Fetch(at));
            may(donor.is_some() && next.is_none(), Action::Rescued(at));
            may(true, Action::NotRescued(at));
        }
        if state.spent.rebuilds < self.bounds.rebuilds && !node.leads() {
            let may_be_donor = |donor: &usize| *donor != at && may_be_donor(state, *donor, node);
            actions.extend((0..self.slots.len()).filter(may_be_donor).map(|donor| Action::Copy(at, donor)));
        }
        if node.copy.is_some() && !node.leads() {
            actions.push(Action::Swap(at));
        }
        self.actions_of_server(at, node, state, actions);
    }

    fn actions_of_server(&self, at: usize, node: &Node, state: &State, actions: &mut Vec<Action>) {
        let mysqld = &node.mysqld;
        let mut may = |so: bool, action: Action| {
            if so {
                actions.push(action);
            }
        };
        if mysqld.down {
            may(true, Action::Recover(at));
            return may(self.rewindable(state, at).is_some(), Action::Rewind(at));
        }
        may(mysqld.branches == Branches::Undecided, Action::EndXa(at));
        may(mysqld.fence_ordered, Action::Fenced(at));
        may(mysqld.promoting.is_some() && !mysqld.has_backlog, Action::Promote(at));
        may(mysqld.has_backlog && node.leads(), Action::Applied(at));
        may(mysqld.has_backlog && node.leads(), Action::SlowPromotion(at));
        if state.spent.power_losses < self.bounds.power_losses {
            for lost in 1..=self.may_be_lost(state, at) {
                may(true, Action::LosePower(at, lost));
            }
        }
        if state.spent.row_losses < self.bounds.row_losses {
            for lost in 1..=mysqld.log.len() {
                may(true, Action::LoseRows(at, lost));
            }
        }
        if state.spent.binlog_losses < self.bounds.binlog_losses {
            for lost in 1..=mysqld.log.len() {
                may(true, Action::LoseBinlog(at, lost));
            }
        }
        let passes_read_only = mysqld.primary.is_some_and(|primary| primary.open)
            && !self.agent_rules.keep(AgentRule::StopWritesThatPassReadOnly);
        may(
            (mysqld.writable || passes_read_only) && state.spent.writes < self.bounds.writes,
            Action::Write(at),
        );
        let flushed = mysqld.has(Item::Flush { server: mysqld.uuid });
        may(state.spent.flushes < self.bounds.flushes && !flushed, Action::Flush(at));
        may(mysqld.writable && !self.lacked_flushes(node, state).is_empty(), Action::TakeOver(at));
        may(state.may_acknowledge(at), Action::Acknowledge(at));
        may(state.spent.crashes < self.bounds.crashes, Action::Crash(at));
        if let Some(source) = mysqld.source.and_then(|source| state.nodes.get(source)) {
            let more = !source.mysqld.down && mysqld.next_from(&source.mysqld).is_some();
            may(more && !source.mysqld.has_backlog, Action::Receive(at));
        }
        may(mysqld.writable && mysqld.marker_due().is_some(), Action::Mark(at));
        if let Some(Primary { term, open: false, marks_later, .. }) = mysqld.primary {
            let enough = marker(term).is_some_and(|item| state.has_enough(at, item));
            let waits = !marks_later && self.agent_rules.keep(AgentRule::MarkerFirst);
            may(node.is_confirmed_leader() && (enough || !waits), Action::Open(at));
        }
    }

    /// F2: returns the transactions that an open leader would commit as empty ones.
    fn lacked_flushes(&self, node: &Node, state: &State) -> Vec<Item> {
        if self.bounds.flushes == 0 && !self.takes_over() {
            return Vec::new();
        }
        let elsewhere = node.core.harmless_elsewhere();
        let of = |server: ServerUuid| [Item::Flush { server }, Item::SetUp { server }];
        let servers = state.nodes.iter().flat_map(|other| of(other.mysqld.uuid));
        let is_lacked = |item: &Item| {
            !node.mysqld.has(*item) && elsewhere.contains_set(&as_set([item])) && node.is_confirmed_leader()
        };
        servers.filter(is_lacked).collect()
    }

    /// S3: counts the trailing transactions that may be only in the relay log. The server's own writes are in its
    /// binlog.
    fn may_be_lost(&self, state: &State, at: usize) -> usize {
        let Some(mysqld) = state.nodes.get(at).map(|node| &node.mysqld) else { return 0 };
        let is_own = |item: &Item| match item {
            Item::Marker(term) => {
                state.history.leaders.get(&Term::from(*term)).is_some_and(|(by, _)| *by == at)
            }
            Item::Client { server, .. } | Item::Flush { server } | Item::SetUp { server } => {
                server.node == mysqld.uuid.node
            }
        };
        mysqld.log.iter().rev().take_while(|item| !is_own(item)).count()
    }

    fn timers(&self, at: usize, node: &Node, state: &State, actions: &mut Vec<Action>) {
        for (timer, armed) in &node.armed {
            // Skip the pre-vote of a node that cannot campaign within the bounds.
            let may_campaign = node.term() < self.last_term(node.term()) && self.candidates.contains(&at);
            let idle = *timer == Timer::Election && !may_campaign;
            if !idle && may_expire(armed, state) {
                actions.push(Action::Fire(at, *timer));
            }
        }
    }

    fn may_campaign_now(&self, at: usize, node: &Node) -> bool {
        self.elections == Elections::CampaignNow
            && self.candidates.contains(&at)
            && !node.leads()
            && node.term() < self.last_term(node.term())
    }

    /// W1: returns the start of the tail that a known new leader lacks, if this server wrote all of it.
    fn rewindable(&self, state: &State, at: usize) -> Option<usize> {
        let node = state.nodes.get(at)?;
        let led = |term: Term| state.history.leaders.get(&term);
        let is_own_marker = |term| led(Term::from(term)).is_some_and(|(leader, _)| *leader == at);
        if !self.agent_rules.keep(AgentRule::RewindWhatLeaderLacks) {
            let own = node.mysqld.uuid;
            let is_own = |item| matches!(item, Item::Client { server, .. } if server == own);
            return node.mysqld.own_tail(is_own, is_own_marker);
        }
        let leader = node.core.leader().and_then(index).filter(|leader| *leader != at)?;
        let (_, received) = led(node.term())?;
        // The leader also has its own writes since the election.
        let own = state.nodes.get(leader)?.mysqld.uuid;
        let is_lacked = |item| match item {
            Item::Marker(term) => Term::from(term) != node.term() && !received.contains(&item),
            Item::Client { server, .. } | Item::Flush { server } | Item::SetUp { server } => {
                server != own && !received.contains(&item)
            }
        };
        node.mysqld.own_tail(is_lacked, is_own_marker)
    }

    pub(crate) fn act(&self, state: &mut State, action: Action) -> Option<()> {
        match action {
            Action::Deliver(envelope) => {
                if self.once || !matches!(envelope.message, Message::Heartbeat { .. }) {
                    state.network.remove(&envelope);
                }
                self.deliver(state, envelope);
            }
            Action::DeliverAndRepeat(envelope) => {
                state.spent.repeats += 1;
                self.deliver(state, envelope);
            }
            Action::Fire(at, timer) => {
                if let Some(Armed::After(rounds)) = state.node(at)?.armed.remove(&timer) {
                    for (leader, round) in rounds.into_iter().enumerate() {
                        let node = state.node(leader)?;
                        node.over = node.over.max(round);
                    }
                }
                self.step(state, at, Event::Timer(timer));
            }
            Action::CampaignNow(at) => self.campaign_now(state, at)?,
            Action::Saved(at) => {
                let node = state.node(at)?;
                node.record = node.unsaved.take()?;
            }
            Action::Freeze(at) => {
                let (ticket, spare) = state.node(at)?.freeze.take()?;
                let received = self.freeze(state, at, spare);
                state.node(at)?.frozen = Some((ticket, received));
            }
            Action::Frozen(at) => {
                let (ticket, received) = state.node(at)?.frozen.take()?;
                self.step(state, at, Event::Frozen { ticket, result: Ok(received) });
            }
            Action::Replan(at) => {
                let directive = state.nodes.get(at)?.core.directive().clone();
                self.direct(state, at, &directive);
            }
            Action::Observe(at) => {
                state.node(at)?.observation_due = false;
                self.observe(state, at);
            }
            Action::Classify(at) => self.classify(state, at)?,
            Action::StartAgent(at) => {
                self.restart(state, at)?;
                self.observe(state, at);
            }
            Action::Restart(at) => {
                state.spent.restarts += 1;
                self.restart(state, at)?;
            }
            Action::Beat(at) => {
                state.spent.beats += 1;
                self.observe(state, at);
                self.step(state, at, Event::Timer(Timer::Heartbeat));
            }
            Action::ChangeConfig(at, change) => {
                state.spent.changes += 1;
                self.step(state, at, Event::Request(change.request()));
                // The observation that a next step of the change waits for (C1).
                self.observe(state, at);
            }
            Action::LeadWithErrant(at) => {
                state.spent.errant_leaders += 1;
                // Expire contact with the leader, because `Elections::CampaignNow` does not model that timer.
                self.step(state, at, Event::Timer(Timer::LeaderFresh));
                self.step(state, at, Event::Request(Request::LeadWithErrant));
            }
            Action::Claim(at) => state.node(at)?.survey = Some(Survey::default()),
            Action::Ask(at, other) => self.ask(state, at, other)?,
            Action::EndSurvey(at) => self.end_survey(state, at)?,
            Action::LoseVolume(at) => self.lose_volume(state, at)?,
            Action::Offer(from, to) => self.offer(state, from, to)?,
            Action::Import(step) => self.import_step(state, step)?,
            Action::LoseHosts => self.lose_hosts(state)?,
            Action::ForceMajority(at) => self.force_majority(state, at)?,
            Action::Return(at) => {
                state.spent.returns += 1;
                state.node(at)?.is_lost = false;
                self.restart(state, at)?;
            }
            Action::HandOver(at, target) => {
                state.spent.handovers += 1;
                // The leader decides from a current observation.
                self.observe(state, at);
                let target = Some(name(target));
                self.step(state, at, Event::Request(Request::HandOver { target }));
            }
            Action::Copy(at, donor) => {
                state.spent.rebuilds += 1;
                let log = state.nodes.get(donor)?.mysqld.log.clone();
                state.node(at)?.copy = Some(log);
            }
            Action::LeaveXa(at) => self.set_branches(state, at, Branches::Undecided)?,
            Action::EndXa(at) => self.set_branches(state, at, Branches::EndedByHand)?,
            Action::Swap(at) => self.swap(state, at)?,
            action => self.act_on_server(state, action)?,
        }
        Some(())
    }

    /// W4: stops mysqld, records the possible loss (S3), swaps the data, and verifies the copy by starting a server on
    /// it.
    fn swap(&self, state: &mut State, at: usize) -> Option<()> {
        let node = state.node(at)?;
        let copy = node.copy.take()?;
        node.mysqld.crash();
        self.observe(state, at);
        self.step(state, at, Event::DataReplaced { by: Replaced::Copied, reason: "a copy".to_owned() });
        let log = &state.nodes.get(at)?.mysqld.log;
        let lost: Vec<_> = log.iter().filter(|item| !copy.contains(item)).copied().collect();
        state.lose(at, &lost);
        let mysqld = &mut state.node(at)?.mysqld;
        // Copied transactions count as no acknowledgement.
        mysqld.silent.extend(copy.iter().copied().filter(|item| !mysqld.log.contains(item)));
        mysqld.silent.retain(|item| copy.contains(item));
        mysqld.log = copy;
        mysqld.rowless.clear();
        mysqld.has_lost_gtids = false;
        mysqld.uuid.generation += 1;
        self.start_server(state, at)?;
        self.step(state, at, Event::CopyProved);
        Some(())
    }

    fn act_on_server(&self, state: &mut State, action: Action) -> Option<()> {
        match action {
            Action::Quiesced(at) => {
                let node = state.node(at)?;
                let ticket = node.quiesce.take()?;
                node.mysqld.writable &= !self.agent_rules.keep(AgentRule::CloseBeforeHandingOver);
                let result = Ok(node.mysqld.received());
                self.step(state, at, Event::Quiesced { ticket, result });
            }
            Action::NotQuiesced(at) => {
                let ticket = state.node(at)?.quiesce.take()?;
                self.step(state, at, Event::Quiesced { ticket, result: Err("too slow".to_owned()) });
            }
            Action::CaughtUp(at) => {
                let (ticket, set) = state.node(at)?.catch_up.take()?;
                let caught_up = Event::CaughtUp { ticket, result: Ok(()) };
                self.step_of_target(state, at, caught_up, &set);
            }
            Action::NotCaughtUp(at) => {
                let (ticket, _) = state.node(at)?.catch_up.take()?;
                self.step(state, at, Event::CaughtUp { ticket, result: Err("too slow".to_owned()) });
            }
            Action::Fetch(at) => {
                let node = state.nodes.get(at)?;
                let donor = state.nodes.get(node.rescue_of)?;
                let next = match self.agent_rules.keep(AgentRule::RescueInOrder) {
                    true => offered(donor, node).next()?,
                    false => offered(donor, node).last()?,
                };
                state.node(at)?.mysqld.take_over(next);
            }
            Action::Rescued(at) => {
                let ticket = state.node(at)?.rescue.take()?;
                state.history.rescuers.insert(at);
                self.step(state, at, Event::Rescued { ticket, result: Ok(()) });
            }
            Action::NotRescued(at) => {
                let ticket = state.node(at)?.rescue.take()?;
                self.step(state, at, Event::Rescued { ticket, result: Err("broke off".to_owned()) });
            }
            Action::Fenced(at) => {
                let observed = self.fenced(state, at);
                self.step(state, at, observed);
            }
            Action::Promote(at) => {
                let mysqld = &mut state.node(at)?.mysqld;
                let primary = mysqld.promoting?;
                mysqld.promote(primary);
            }
            Action::Lag(at) | Action::Applied(at) => {
                state.node(at)?.mysqld.has_backlog = action == Action::Lag(at);
                self.observe(state, at);
            }
            Action::SlowPromotion(at) => {
                let backlog = Backlog { source: Some((String::new(), 0)), pins_source: self.waits_for_one };
                self.step(state, at, Event::Applying(Some(backlog)));
            }
            Action::Write(at) => {
                state.spent.writes += 1;
                let mysqld = &mut state.node(at)?.mysqld;
                let term = mysqld.primary.map_or(0, |primary| primary.term);
                let item = mysqld.write();
                state.history.write(item, term);
            }
            Action::Flush(at) => {
                state.spent.flushes += 1;
                let mysqld = &mut state.node(at)?.mysqld;
                mysqld.log.push(Item::Flush { server: mysqld.uuid });
                self.observe(state, at);
            }
            Action::TakeOver(at) => {
                let lacked = self.lacked_flushes(state.nodes.get(at)?, state);
                state.node(at)?.mysqld.log.extend(lacked);
                self.observe(state, at);
            }
            Action::Receive(at) => {
                let source = state.nodes.get(at)?.mysqld.source?;
                let item = state.nodes.get(at)?.mysqld.next_from(&state.nodes.get(source)?.mysqld)?;
                let mut nodes = state.nodes.iter().enumerate();
                let is_awaited = nodes.any(|(other, node)| other != source && node.mysqld.waits_with(item));
                state.node(at)?.mysqld.receive(item, is_awaited);
            }
            Action::Acknowledge(at) => {
                let mysqld = &mut state.node(at)?.mysqld;
                let primary = mysqld.primary?;
                let item = mysqld.waiting.remove(0);
                state.note_commit(at, item);
                state.history.acknowledge(primary.term, item);
            }
            Action::Open(at) => {
                let node = state.node(at)?;
                let primary = node.mysqld.primary.as_mut()?;
                primary.open = true;
                let term = primary.term;
                // M6: the agent withholds the opening, and ends the promotion with the marker.
                node.mysqld.writable = !node.core.is_closed_by_import();
                if self.agent_rules.keep(AgentRule::StopReceiverBeforeOpening) {
                    node.mysqld.source = None;
                }
                node.address = true;
                // T1: a server that opens before its marker has not had the marker acknowledged.
                if !node.core.opens_at_once() {
                    state.history.acknowledge(term, marker(term)?);
                }
                self.step(state, at, Event::Promoted { term });
            }
            Action::Mark(at) => {
                let mysqld = &mut state.node(at)?.mysqld;
                mysqld.log.extend(mysqld.marker_due());
            }
            Action::Crash(at) => self.crash(state, at)?,
            Action::LosePower(at, lost) => {
                state.spent.power_losses += 1;
                let log = &state.nodes.get(at)?.mysqld.log;
                let lost = log.get(log.len().saturating_sub(lost)..)?.to_vec();
                state.lose(at, &lost);
                let node = state.node(at)?;
                node.mysqld.close();
                node.boots += 1;
                self.restart(state, at)?;
            }
            Action::LoseRows(at, lost) => {
                state.spent.row_losses += 1;
                let node = state.node(at)?;
                node.mysqld.close();
                node.mysqld.rowless = node.mysqld.log.iter().rev().take(lost).copied().collect();
                node.boots += 1;
                self.restart(state, at)?;
            }
            Action::LoseBinlog(at, lost) => {
                state.spent.binlog_losses += 1;
                let node = state.nodes.get(at)?;
                let log = &node.mysqld.log;
                let lost = log.get(log.len().saturating_sub(lost)..)?.to_vec();
                if node.core.has_the_only_data() {
                    state.history.forget(&lost);
                }
                state.lose(at, &lost);
                let node = state.node(at)?;
                node.mysqld.crash();
                node.mysqld.has_lost_gtids = true;
                node.boots += 1;
                self.restart(state, at)?;
            }
            Action::Recover(at) => {
                self.prevent_gtid_reuse(state, at)?;
                self.start_server(state, at)?;
            }
            Action::Rewind(at) => {
                let begin = self.rewindable(state, at)?;
                let dropped = state.nodes.get(at)?.mysqld.log.get(begin..)?.to_vec();
                state.history.drop_items(&dropped);
                let mysqld = &mut state.node(at)?.mysqld;
                mysqld.log.truncate(begin);
                if self.agent_rules.keep(AgentRule::NewServerUuid) {
                    mysqld.uuid.generation += 1;
                }
                if self.has_backlogs() {
                    // MariaDB's recovery may also roll back a transaction that the leader has.
                    mysqld.log.pop_if(|item| self.waits_for_one && matches!(item, Item::Client { .. }));
                    let by = Replaced::Rewound { server_uuid: uuid_of(mysqld.uuid) };
                    self.step(state, at, Event::DataReplaced { by, reason: "a rewind".to_owned() });
                }
                self.start_server(state, at)?;
            }
            _ => {}
        }
        Some(())
    }

    /// Kills the server. The agent notices at once (L6).
    fn crash(&self, state: &mut State, at: usize) -> Option<()> {
        state.spent.crashes += 1;
        let node = state.node(at)?;
        let primary = node.mysqld.primary.filter(|_| !self.agent_rules.keep(AgentRule::StartReadOnly));
        node.mysqld.crash();
        let term = node.term();
        self.observe(state, at);
        self.step(state, at, Event::CannotServe { term, reason: "mysqld is dead".to_owned() });
        let mysqld = &mut state.node(at)?.mysqld;
        mysqld.fence_ordered = false;
        // The mutant's server restarts writable and without semi-sync.
        mysqld.primary = primary.map(|primary| Primary { acknowledgements: 0, ..primary });
        Some(())
    }

    /// I4: gives the only server with data a new UUID after it has lost GTIDs. The record is updated first.
    fn prevent_gtid_reuse(&self, state: &mut State, at: usize) -> Option<()> {
        let node = state.nodes.get(at)?;
        let ran = RunHistory {
            commits: Some(CommitSync { binlog: !node.mysqld.has_lost_gtids, redo: RedoSync::Synced }),
            boot: Some("before".to_owned()),
            ..RunHistory::default()
        };
        if !node.core.has_the_only_data()
            || !may_reuse_gtids(Some(&ran), Some("now"))
            || !self.agent_rules.keep(AgentRule::NewUuidAfterGtidLoss)
        {
            return Some(());
        }
        let name = ServerUuid { generation: node.mysqld.uuid.generation + 1, ..node.mysqld.uuid };
        let by = Replaced::Rewound { server_uuid: uuid_of(name) };
        self.step(state, at, Event::DataReplaced { by, reason: "it did not sync its binary log".to_owned() });
        let mysqld = &mut state.node(at)?.mysqld;
        (mysqld.uuid, mysqld.has_lost_gtids) = (name, false);
        Some(())
    }

    /// L5: starts the server read-only and without replication.
    fn start_server(&self, state: &mut State, at: usize) -> Option<()> {
        let node = state.node(at)?;
        node.mysqld.down = false;
        node.mysqld.writable = node.mysqld.primary.is_some();
        if node.mysqld.primary.is_some() {
            node.mysqld.fence_ordered = true;
            return Some(());
        }
        self.observe(state, at);
        Some(())
    }

    /// Starts a campaign, as T1, T2 or V7 may at any time. A candidate first times out of its current election.
    fn campaign_now(&self, state: &mut State, at: usize) -> Option<()> {
        if state.nodes.get(at)?.core.state() == Shown::Candidate {
            self.step(state, at, Event::Timer(Timer::Election));
        }
        if self.takes_over() {
            self.observe_if_changed(state, at);
        }
        let term = state.nodes.get(at)?.term();
        let message = Message::TimeoutNow { term, after: None };
        self.deliver(state, Envelope { from: (at + 1) % self.slots.len(), to: at, message });
        Some(())
    }
}

/// W2: returns what `to` lacks of the donor's log, except errant transactions.
fn offered(donor: &Node, to: &Node) -> impl Iterator<Item = Item> {
    let is_errant = |item: &Item| donor.core.record().errant.contains_set(&as_set([item]));
    donor.mysqld.log.iter().copied().filter(move |item| !to.mysqld.has(*item) && !is_errant(item))
}

/// W4: a donor must have all of the recipient's transactions, and no possible loss.
fn may_be_donor(state: &State, donor: usize, to: &Node) -> bool {
    state.nodes.get(donor).is_some_and(|donor| {
        let has_all = to.mysqld.log.iter().all(|item| donor.mysqld.has(*item));
        has_all && !donor.mysqld.down && donor.core.record().possible_loss.is_none()
    })
}

/// The model's only timing assumption: a lease is shorter than T. A lease that began before a timer was armed therefore
/// expires first (L1, V1).
fn may_expire(armed: &Armed, state: &State) -> bool {
    let Armed::After(rounds) = armed else { return true };
    state.nodes.iter().zip(rounds).all(|(node, sent)| match node.armed.get(&Timer::Lease) {
        Some(Armed::Lease(round)) => round > sent,
        _ => true,
    })
}

impl Change {
    fn request(self) -> Request {
        match self {
            Change::Remove(at) => Request::Remove { nodes: vec![name(at)] },
            Change::RemoveBoth(one, other) => Request::Remove { nodes: vec![name(one), name(other)] },
            Change::Add(at) => Request::Add { nodes: vec![name(at)], idle: false },
            Change::Activate(site) => Request::SwitchSite { site: site.to_owned(), without_replica: true },
        }
    }
}
