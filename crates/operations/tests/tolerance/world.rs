//! Real election cores beside abstract servers. No message is lost, and the primary commits in every heartbeat round.

use std::collections::VecDeque;
use xenon_election::{
    Directive, Effect, Election, Event, GroupConfig, LocalView, Member, Message, NodeId, Record, Refused,
    Request, Rules, ServerView, Standing, Start, Term, Timer, Wish,
};
use xenon_gtid::{Gtid, GtidSet, Uuid};

const CLUSTER: Uuid = Uuid::from_bytes([0xcc; 16]);
/// The rounds that a slow server needs to connect to a new source. That is longer than any one change of voters takes.
const SLOW_CONNECTION_ROUNDS: u32 = 12;
/// A slow server receives its source's transactions only in every third round.
const SLOW_RECEPTION_ROUNDS: u64 = 3;
/// No operation needs more rounds.
pub(crate) const ROUNDS_MAX: usize = 1_000;
/// A config that lasts this long after all servers have connected is final.
const QUIET_ROUNDS: u32 = 8;

/// The settings that all nodes of a cluster share.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Kind {
    pub(crate) is_mariadb: bool,
    pub(crate) rules: Rules,
}

pub(crate) struct Node {
    pub(crate) core: Election,
    pub(crate) wish: Wish,
    pub(crate) is_dead: bool,
    pub(crate) is_slow: bool,
    pub(crate) is_writable: bool,
    received: GtidSet,
    source: Option<usize>,
    rounds_to_connect: u32,
    acknowledges: bool,
    /// The term, and the number of acknowledgements that a commit needs.
    primary: Option<(Term, u32)>,
}

impl Node {
    pub(crate) fn connected_source(&self) -> Option<usize> {
        self.source.filter(|_| self.rounds_to_connect == 0 && !self.is_dead)
    }
}

pub(crate) struct World {
    pub(crate) kind: Kind,
    pub(crate) nodes: Vec<Node>,
    /// The newest config.
    pub(crate) config: GroupConfig,
    /// The configs since the last call of [`World::begin`].
    pub(crate) configs: Vec<GroupConfig>,
    queue: VecDeque<(usize, Event)>,
    acknowledged: GtidSet,
    round: u64,
    answer: Option<Result<String, Refused>>,
}

pub(crate) fn name(at: usize) -> NodeId {
    NodeId::new(format!("n{at}"))
}

fn index(name: &str) -> usize {
    name.trim_start_matches('n').parse().unwrap()
}

fn server_uuid(at: usize) -> Uuid {
    Uuid::from_bytes([u8::try_from(at + 1).unwrap(); 16])
}

impl World {
    /// Starts a node for each wish. The first one founds a cluster, and lets the next ones join until it has `members`.
    pub(crate) fn formed(kind: Kind, wishes: Vec<Wish>, members: usize) -> World {
        let standing = |at| if at == 0 { Standing::Voter } else { Standing::Joining };
        let config = GroupConfig::first(
            CLUSTER,
            (0..members).map(|at| (name(at), Member::new(standing(at)))).collect(),
        );
        let start = |(at, wish): (usize, Wish)| {
            let record = Record { config: (at < members).then(|| config.clone()), ..Record::default() };
            let start = Start {
                recorded: None,
                id: name(at),
                record,
                local: LocalView::default(),
                primary_of_term: false,
                boot: None,
                rules: kind.rules,
            };
            Node {
                core: Election::start(start).0,
                wish: Wish { priority: 1, knows_sites: true, knows_exchanges: true, ..wish },
                is_dead: false,
                is_slow: false,
                is_writable: false,
                received: GtidSet::new(),
                source: None,
                rounds_to_connect: 0,
                acknowledges: false,
                primary: None,
            }
        };
        let nodes = wishes.into_iter().enumerate().map(start).collect();
        let mut world = World {
            kind,
            nodes,
            config,
            configs: Vec::new(),
            queue: VecDeque::new(),
            acknowledged: GtidSet::new(),
            round: 0,
            answer: None,
        };
        world.observe_all();
        let message = Message::TimeoutNow { term: 0, after: None };
        world.step(0, Event::Message { from: name(1), cluster: CLUSTER, message });
        world.deliver_all();
        world.run_until_quiet();
        world
    }

    /// Lets the leader notice dead nodes, and starts a new list of configs.
    pub(crate) fn begin(&mut self) {
        (0..5).for_each(|_| self.run_round());
        self.configs = vec![self.config.clone()];
    }

    pub(crate) fn leader(&self) -> usize {
        self.nodes.iter().position(|node| node.primary.is_some()).unwrap()
    }

    /// Returns the number of hosts, whichever they are, that a config can lose and still elect a leader.
    pub(crate) fn tolerance(&self, config: &GroupConfig) -> isize {
        let working = config.voters().filter(|id| !self.nodes[index(id.as_str())].is_dead).count();
        working.cast_signed() - config.majority().cast_signed()
    }

    pub(crate) fn ask(&mut self, request: Request) -> Result<String, Refused> {
        self.step(self.leader(), Event::Request(request));
        self.deliver_all();
        self.answer.take().unwrap()
    }

    pub(crate) fn run_until_quiet(&mut self) {
        let mut quiet = 0;
        for _ in 0..ROUNDS_MAX {
            let before = self.config.id;
            self.run_round();
            let are_connected = self.nodes.iter().all(|node| node.rounds_to_connect == 0);
            quiet = if self.config.id == before && are_connected { quiet + 1 } else { 0 };
            if quiet == QUIET_ROUNDS {
                return;
            }
        }
        panic!("the config keeps changing: {:?}", self.config);
    }

    pub(crate) fn run_round(&mut self) {
        self.round += 1;
        self.replicate();
        self.observe_all();
        self.step(self.leader(), Event::Timer(Timer::Heartbeat));
        self.deliver_all();
    }

    /// Writes a transaction, and passes it on. It is acknowledged if enough replicas get it at once.
    fn replicate(&mut self) {
        let leader = self.leader();
        if self.nodes[leader].is_writable {
            let uuid = server_uuid(leader);
            let received = &mut self.nodes[leader].received;
            received.insert(Gtid { uuid, tag: None, number: received.last_number(&uuid).unwrap_or(0) + 1 });
        }
        for at in 0..self.nodes.len() {
            let node = &mut self.nodes[at];
            node.rounds_to_connect = node.rounds_to_connect.saturating_sub(1);
            let receives = !node.is_slow || self.round.is_multiple_of(SLOW_RECEPTION_ROUNDS);
            if let Some(source) = node.connected_source().filter(|_| receives) {
                let received = self.nodes[source].received.clone();
                self.nodes[at].received.union_with(&received);
            }
        }
        let written = self.nodes[leader].received.clone();
        let (term, needed) = self.nodes[leader].primary.unwrap();
        if self.acknowledging(leader).filter(|node| node.received.contains_set(&written)).count()
            < needed as usize
        {
            return;
        }
        self.acknowledged = written;
        if self.nodes[leader].core.is_opening() {
            self.nodes[leader].is_writable = true;
            self.step(leader, Event::Promoted { term });
        }
    }

    fn acknowledging(&self, source: usize) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.connected_source() == Some(source) && node.acknowledges)
    }

    fn observe_all(&mut self) {
        for at in 0..self.nodes.len() {
            let node = &self.nodes[at];
            let server = ServerView {
                server_uuid: server_uuid(at),
                received: node.received.clone(),
                acknowledging: node.source.is_some() && node.acknowledges,
                acknowledging_clients: u32::try_from(self.acknowledging(at).count()).unwrap(),
                semi_sync_on: node.primary.is_some_and(|(_, needed)| needed > 0),
                receives_from: node.connected_source().map(server_uuid),
                waits_for_one: self.kind.is_mariadb,
                ..ServerView::default()
            };
            let view = LocalView {
                server: (!node.wish.witness).then_some(server),
                unfit: node.wish.witness.then(|| "it is a witness".to_owned()),
                source_host: name(at).to_string(),
                wish: Some(Box::new(node.wish.clone())),
                ..LocalView::default()
            };
            self.step(at, Event::Observed(Box::new(view)));
        }
    }

    fn deliver_all(&mut self) {
        while let Some((to, event)) = self.queue.pop_front() {
            self.step(to, event);
        }
    }

    fn step(&mut self, at: usize, event: Event) {
        if !self.nodes[at].is_dead {
            let effects = self.nodes[at].core.step(event);
            self.carry_out(at, effects);
        }
    }

    fn carry_out(&mut self, at: usize, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Save { record, then } => {
                    record.config.into_iter().for_each(|config| self.note_config(config));
                    self.carry_out(at, then);
                }
                Effect::ReportSaved => self.queue.push_back((at, Event::Saved)),
                Effect::Send { to, message } => {
                    let event = Event::Message { from: name(at), cluster: CLUSTER, message };
                    self.queue.push_back((index(to.as_str()), event));
                }
                Effect::Freeze { ticket, .. } => {
                    let node = &mut self.nodes[at];
                    node.source = None;
                    self.queue.push_back((at, Event::Frozen { ticket, result: Ok(node.received.clone()) }));
                }
                Effect::Quiesce { ticket } => {
                    let node = &mut self.nodes[at];
                    node.is_writable = false;
                    self.queue.push_back((at, Event::Quiesced { ticket, result: Ok(node.received.clone()) }));
                }
                Effect::CatchUp { ticket, set } => {
                    self.nodes[at].received.union_with(&set);
                    self.queue.push_back((at, Event::CaughtUp { ticket, result: Ok(()) }));
                }
                Effect::Direct(directive) => self.direct(at, &directive),
                Effect::Answer(answer) => self.answer = Some(answer),
                Effect::Rescue { .. } | Effect::Arm { .. } | Effect::Disarm(_) | Effect::Note(_) => {}
            }
        }
    }

    fn direct(&mut self, at: usize, directive: &Directive) {
        let node = &mut self.nodes[at];
        if let Directive::Lead { term, acknowledgements, .. } = directive {
            assert!(*acknowledgements <= 1 || !self.kind.is_mariadb, "MariaDB cannot wait for two replicas");
            node.source = None;
            node.primary = Some((*term, *acknowledgements));
            node.received.insert(Gtid { uuid: CLUSTER, tag: None, number: *term });
            return;
        }
        node.primary = None;
        node.is_writable = false;
        match directive {
            Directive::Follow { source_host, acknowledge, .. } if !node.wish.witness => {
                let source = Some(index(source_host));
                if node.is_slow && node.source != source {
                    node.rounds_to_connect = SLOW_CONNECTION_ROUNDS;
                }
                node.source = source;
                node.acknowledges = *acknowledge;
            }
            _ => node.source = None,
        }
    }

    /// Records a new config. Each of its majorities must include a holder of all acknowledged transactions (I2).
    fn note_config(&mut self, config: GroupConfig) {
        if config.id <= self.config.id {
            return;
        }
        let has_all = |id: &&NodeId| self.nodes[index(id.as_str())].received.contains_set(&self.acknowledged);
        let others = config.voters().count() - config.voters().filter(has_all).count();
        assert!(others < config.majority(), "a majority lacks an acknowledged transaction in {config:?}");
        self.configs.push(config.clone());
        self.config = config;
    }
}
