//! A model of the read leases (L8), with the production [`ReadLeases`] and discrete time.
//!
//! The election is abstract: n1 leads term 1, and n2 may campaign for term 2 at any time. Either other node votes for it,
//! whatever lease it backs. Messages are lost, delayed and reordered, so a node that takes no step is a suspended host.

use crate::search::{SearchResult, search};
use stateright::{Model, Property};
use std::collections::BTreeSet;
use std::time::Duration;
use xenon_election::{Leading, LeaseNote, LeaseSettings, NodeId, ReadLeases, Rule, Rules, Term};

const OLD: usize = 0;
const NEW: usize = 1;
/// The follower with a client port.
const PORT: usize = 2;
const LEASE: u64 = 2;

/// One search of the lease model.
#[derive(Debug, Clone)]
pub struct LeaseRun {
    /// The name of the search.
    pub name: &'static str,
    /// The time after which the search fails.
    pub limit: Duration,
    mutant: Option<Rule>,
    bounds: Bounds,
}

/// The steps that are left.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Bounds {
    ticks: u8,
    heartbeats: u8,
    /// Handovers that n1 begins. It may abort each.
    handovers: u8,
    restarts: u8,
}

/// Returns the searches of the real rules, and those of the mutants.
pub fn lease_runs() -> Vec<LeaseRun> {
    let plain = Bounds { ticks: 2, heartbeats: 1, handovers: 0, restarts: 0 };
    let handover = Bounds { handovers: 1, ..plain };
    let restart = Bounds { restarts: 1, ..plain };
    let run = |name, mutant, bounds| LeaseRun { name, limit: Duration::from_secs(600), mutant, bounds };
    vec![
        run("read leases", None, plain),
        run("read leases, a handover", None, handover),
        run("read leases, an agent crashes", None, restart),
        run("read leases, renewed", None, Bounds { heartbeats: 2, ..plain }),
        run("L8 opens at once", Some(Rule::AwaitReadLeases), plain),
        run("L8 counts from the grant", Some(Rule::LeaseFromRequest), plain),
        run("L8 takes a recalled grant", Some(Rule::RefuseRecalledGrants), plain),
        run("L8 forgets in a restart", Some(Rule::InheritPromises), restart),
    ]
}

impl LeaseRun {
    /// Searches all states within the bounds, or until the mutant is caught.
    pub fn check(&self) -> SearchResult {
        let Bounds { ticks, heartbeats, handovers, restarts } = self.bounds;
        let bounds =
            format!("{ticks} ticks, {heartbeats} beats, {handovers} handovers, {restarts} agent restarts");
        search(self, self.name, bounds, self.mutant.map(|_| "I15"), self.limit, 0)
    }

    fn start(&self, at: usize, term: Term, epoch: u32) -> ReadLeases {
        let rules = self.mutant.map_or(Rules::all(), Rules::without);
        ReadLeases::new(
            LeaseSettings { lease_ms: LEASE, urgent_ms: LEASE, has_port: at == PORT, rules },
            term,
            epoch,
        )
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Node {
    leases: ReadLeases,
    term: Term,
    now: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Kind {
    Heartbeat { sent: u64 },
    Reply { sent: u64 },
    Vote,
    Lease,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Message {
    from: usize,
    to: usize,
    kind: Kind,
    note: LeaseNote,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct State {
    nodes: [Node; 3],
    messages: BTreeSet<Message>,
    left: Bounds,
    /// When n1 sent the newest heartbeat that was answered.
    confirmed: Option<u64>,
    is_leaving: bool,
    is_elected: bool,
    is_open: bool,
    has_served: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    Tick,
    Heartbeat(usize),
    Deliver(Message),
    BeginHandover,
    AbortHandover,
    Campaign,
    Vote(usize),
    Restart(usize),
}

fn id(at: usize) -> NodeId {
    NodeId::new(format!("n{}", at + 1))
}

impl Node {
    fn serves_old_term(&self) -> bool {
        let lease = self.leases.held();
        lease.term == 1 && self.now < lease.until_ms
    }
}

impl State {
    fn update(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let leading = match at {
            OLD if node.term == 1 => {
                Some(Leading { confirmed_ms: self.confirmed, has_opened: true, is_leaving: self.is_leaving })
            }
            NEW if self.is_elected => {
                Some(Leading { confirmed_ms: None, has_opened: self.is_open, is_leaving: false })
            }
            _ => None,
        };
        node.leases.update(node.now, node.term, leading);
    }

    fn send(&mut self, from: usize, to: usize, kind: Kind) {
        self.update(from);
        let node = &mut self.nodes[from];
        let note = node.leases.note_for(node.now, &id(to));
        self.messages.insert(Message { from, to, kind, note });
    }

    fn deliver(&mut self, message: &Message) {
        self.messages.remove(message);
        let node = &mut self.nodes[message.to];
        node.leases.on_note(node.now, &id(message.from), &message.note, Some(&id(NEW)));
        match message.kind {
            Kind::Heartbeat { sent } if node.term == 1 => {
                node.leases.on_heartbeat(node.now, 1);
                self.send(message.to, OLD, Kind::Reply { sent });
            }
            Kind::Reply { sent } => self.confirmed = self.confirmed.max(Some(sent)),
            Kind::Vote => {
                node.leases.on_vote(node.now, &message.note);
                self.is_elected = true;
            }
            Kind::Heartbeat { .. } | Kind::Lease => {}
        }
    }

    fn end_turn(&mut self) {
        for at in [OLD, NEW, PORT] {
            self.update(at);
            while let Some(member) = self.nodes[at].leases.next_urgent() {
                for to in [OLD, NEW, PORT].into_iter().filter(|to| id(*to) == member) {
                    self.send(at, to, Kind::Lease);
                }
            }
        }
        let new = &self.nodes[NEW];
        self.is_open |= self.is_elected && new.now >= new.leases.may_open_ms();
        self.has_served |= self.nodes[PORT].serves_old_term();
    }
}

impl Model for LeaseRun {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state = State {
            nodes: [OLD, NEW, PORT].map(|at| Node { leases: self.start(at, 0, 0), term: 1, now: 0 }),
            messages: BTreeSet::new(),
            left: self.bounds,
            confirmed: None,
            is_leaving: false,
            is_elected: false,
            is_open: false,
            has_served: false,
        };
        state.end_turn();
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let in_old_term = |at: usize| state.nodes[at].term == 1;
        let left = state.left;
        let possible = [
            (Action::Tick, left.ticks > 0),
            (Action::Heartbeat(NEW), in_old_term(OLD) && left.heartbeats > 0),
            (Action::Heartbeat(PORT), in_old_term(OLD) && left.heartbeats > 0),
            (Action::BeginHandover, in_old_term(OLD) && left.handovers > 0),
            (Action::AbortHandover, in_old_term(OLD) && state.is_leaving),
            (Action::Campaign, in_old_term(NEW)),
            (Action::Vote(OLD), in_old_term(OLD) && !in_old_term(NEW)),
            (Action::Vote(PORT), in_old_term(PORT) && !in_old_term(NEW)),
        ];
        actions
            .extend(possible.into_iter().filter(|(_, is_possible)| *is_possible).map(|(action, _)| action));
        if left.restarts > 0 {
            actions.extend([OLD, NEW, PORT].into_iter().filter(|at| in_old_term(*at)).map(Action::Restart));
        }
        actions.extend(state.messages.iter().cloned().map(Action::Deliver));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut state = state.clone();
        match action {
            Action::Tick => {
                state.left.ticks -= 1;
                state.nodes.iter_mut().for_each(|node| node.now += 1);
            }
            Action::Heartbeat(to) => {
                state.left.heartbeats -= 1;
                state.send(OLD, to, Kind::Heartbeat { sent: state.nodes[OLD].now });
            }
            Action::Deliver(message) => state.deliver(&message),
            Action::BeginHandover => {
                state.left.handovers -= 1;
                state.is_leaving = true;
            }
            Action::AbortHandover => state.is_leaving = false,
            Action::Campaign => state.nodes[NEW].term = 2,
            Action::Vote(at) => {
                state.nodes[at].term = 2;
                state.send(at, NEW, Kind::Vote);
            }
            Action::Restart(at) => {
                state.left.restarts -= 1;
                state.nodes[at] = Node { leases: self.start(at, 1, 100), term: 1, now: 0 };
                if at == OLD {
                    // As in L1, a restarted leader counts only the replies to its own heartbeats.
                    state.confirmed = None;
                    state.messages.retain(|message| matches!(message.kind, Kind::Vote | Kind::Lease));
                }
            }
        }
        state.end_turn();
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("I15", |_, state: &State| {
                !state.is_open || !state.nodes.iter().any(Node::serves_old_term)
            }),
            Property::sometimes("a recall saves the wait", |run: &LeaseRun, state: &State| {
                state.has_served && state.is_open && state.left.ticks == run.bounds.ticks
            }),
            Property::sometimes("a lease runs out", |_, state: &State| {
                state.has_served && state.is_open && state.nodes[OLD].term == 1
            }),
        ]
    }
}
