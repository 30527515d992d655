//! Builds the initial state: a formed cluster in which n1 is the writable primary of term 1.

use crate::cluster::{AutoActions, Cluster};
use crate::history::History;
use crate::model::{Action, Spent};
use crate::mysqld::{CLUSTER, Item, Mysqld};
use crate::network::{Envelope, Network};
use crate::state::{State, name};
use stateright::Model;
use std::sync::Arc;
use xenon_election::{Event, GroupConfig, LocalView, Member, Message, Record, Timer};

/// Elects n1 through the core's own steps, and then runs the prelude.
pub(crate) fn formed(cluster: &Cluster) -> State {
    // All messages arrive during the setup.
    let links = &cluster.links;
    let cluster = &Cluster { links: Vec::new(), ..cluster.clone() };
    let slots = cluster.slots.iter().enumerate();
    let members =
        slots.filter_map(|(at, slot)| slot.map(|standing| (name(at), Member::new(standing)))).collect();
    let mut config = GroupConfig::first(CLUSTER, members);
    cluster.place_members(&mut config);
    config.import = cluster.import.map(|_| xenon_election::ImportStage::CutOver);
    let nodes = cluster.slots.iter().enumerate().map(|(at, slot)| {
        let record = Record { config: slot.map(|_| config.clone()), ..Record::default() };
        let mut mysqld = Mysqld::new(at);
        mysqld.log.extend(cluster.inherits_marker.then_some(Item::Marker(1)));
        cluster.start(at, record, mysqld, LocalView::default(), 0, None).0
    });
    let mut state = State {
        nodes: nodes.map(Arc::new).collect(),
        network: Network::default(),
        history: History::default(),
        spent: Spent::default(),
    };
    for at in 0..cluster.slots.len() {
        cluster.observe(&mut state, at);
        apply(cluster, &mut state, Action::Saved(at));
    }
    if cluster.has_sites() {
        // G5: the agents have started with sites in their records.
        (0..cluster.layout.east).for_each(|at| {
            cluster.step(&mut state, at, Event::Request(xenon_election::Request::ConfirmSite))
        });
    }
    apply(cluster, &mut state, Action::CampaignNow(0));
    let mut old = settle(cluster, &mut state);
    for at in 0..cluster.slots.len() {
        cluster.observe(&mut state, at);
    }
    if cluster.replies() {
        // Let the leader learn its followers' positions.
        cluster.step(&mut state, 0, Event::Timer(Timer::Heartbeat));
        settle(cluster, &mut state);
    }
    state.network = Network::default();
    cluster.advance_move(&mut state);
    let cluster = &Cluster { links: prelude_links(cluster), ..cluster.clone() };
    for action in &cluster.prelude.actions {
        apply(cluster, &mut state, action.clone());
        settle_as_far(cluster, &mut state, cluster.prelude.after_each);
    }
    if cluster.prelude.then_settles {
        old = settle(cluster, &mut state);
    }
    for action in &cluster.prelude.then {
        apply(cluster, &mut state, action.clone());
    }
    if cluster.layout.extra_voter.is_some() || cluster.prelude.absent.is_some() {
        let in_flight: Vec<Envelope> = state.network.iter().cloned().collect();
        for envelope in in_flight.iter().filter(|it| !links.contains(&(it.from, it.to))) {
            state.network.remove(envelope);
        }
    }
    if cluster.overtaking {
        old.into_iter().for_each(|envelope| state.network.insert(envelope));
    }
    state
}

/// Returns the links of the prelude. An empty list stands for all links.
fn prelude_links(cluster: &Cluster) -> Vec<(usize, usize)> {
    let Some(absent) = cluster.prelude.absent else { return Vec::new() };
    let present = || (0..cluster.slots.len()).filter(move |at| *at != absent);
    present().flat_map(|from| present().map(move |to| (from, to))).collect()
}

/// Runs all automatic actions to completion. Returns the delivered heartbeats.
fn settle(cluster: &Cluster, state: &mut State) -> Vec<Envelope> {
    settle_as_far(cluster, state, AutoActions::Everything)
}

fn settle_as_far(cluster: &Cluster, state: &mut State, moves: AutoActions) -> Vec<Envelope> {
    let mut heartbeats = Vec::new();
    while let Some(action) = next(cluster, state, moves) {
        apply(cluster, state, action.clone());
        if let Action::Deliver(envelope) = action {
            // During the setup, heartbeats are not duplicated.
            state.network.remove(&envelope);
            if matches!(envelope.message, Message::Heartbeat { .. }) {
                heartbeats.push(envelope);
            }
        }
    }
    heartbeats
}

pub(crate) fn apply(cluster: &Cluster, state: &mut State, action: Action) {
    if let Some(next) = cluster.next_state(state, action) {
        *state = next;
    }
}

/// Returns any automatic action that changes the state.
pub(crate) fn next_automatic(cluster: &Cluster, state: &State) -> Option<Action> {
    next(cluster, state, AutoActions::Everything)
}

/// Returns an automatic action that changes the state.
fn next(cluster: &Cluster, state: &State, moves: AutoActions) -> Option<Action> {
    let mut actions = Vec::new();
    cluster.actions(state, &mut actions);
    actions.into_iter().find(|action| {
        let is_message = matches!(action, Action::Deliver(_));
        let is_of_server = matches!(
            action,
            Action::Saved(_)
                | Action::Freeze(_)
                | Action::Frozen(_)
                | Action::Observe(_)
                | Action::Replan(_)
                | Action::Promote(_)
                | Action::Receive(_)
                | Action::Open(_)
                | Action::Mark(_)
        );
        let moves = match moves {
            AutoActions::Nothing => false,
            AutoActions::Messages => is_message,
            AutoActions::Everything => is_message || is_of_server,
        };
        moves && cluster.next_state(state, action.clone()).is_some()
    })
}
