//! The configuration of a model: its nodes, the allowed faults and the search bounds.

use crate::agent_rules::AgentRules;
use crate::import::ImportStart;
use crate::model::Action;
use crate::sites::Layout;
use crate::volume_loss::VolumeLoss;
use std::fmt;
use xenon_election::{Rules, Standing, Term};

/// A cluster to be checked.
#[derive(Debug, Clone)]
pub struct Cluster {
    /// Each node's standing in the first config, or `None` for a non-member that may join.
    pub slots: Vec<Option<Standing>>,
    /// G1: the nodes' sites.
    pub layout: Layout,
    /// M1 to M6: the point of an import at which the search begins.
    pub import: Option<ImportStart>,
    /// The election rules in force.
    pub rules: Rules,
    /// The agent rules in force.
    pub agent_rules: AgentRules,
    /// C4: start from an existing topology, with n1 as the primary and no agents. The listed servers have local setup
    /// transactions.
    pub set_up: Option<Vec<usize>>,
    /// C4: the primary's agent starts after the others have stopped waiting for it.
    pub comes_late: bool,
    /// The actions that precede the search.
    pub prelude: Prelude,
    /// The search bounds.
    pub bounds: Bounds,
    /// The membership changes, which operators request in this order at any time.
    pub changes: Vec<Change>,
    /// C6: the nodes that can be lost permanently, all at once.
    pub losable: Vec<usize>,
    /// S4: the nodes that can lose their volume. The length of the list bounds the number of losses.
    pub volumes: Vec<usize>,
    /// The kind of loss that the nodes in `volumes` suffer.
    pub volume_loss: VolumeLoss,
    /// C7: start without a cluster. The `candidates` may found one.
    pub forms_itself: bool,
    /// How elections begin.
    pub elections: Elections,
    /// The nodes that may campaign at any time.
    pub candidates: Vec<usize>,
    /// The sender and receiver pairs whose messages arrive. If empty, all do.
    pub links: Vec<(usize, usize)>,
    /// Freezes and fences take time, and leases may run out.
    pub slow_servers: bool,
    /// V2: a candidate asks voters to freeze while it freezes itself. Otherwise that message is always lost.
    pub freezes_early: bool,
    /// Each heartbeat arrives at most once. Otherwise it may be duplicated without limit.
    pub once: bool,
    /// T1: a leader knows where the others' servers are reached, and points replicas at the target beforehand.
    pub prepares_handovers: bool,
    /// L4: a commit waits for one acknowledgement, however many are wanted (MariaDB).
    pub waits_for_one: bool,
    /// W2: this node receives and acknowledges, but cannot apply and so never campaigns.
    pub broken_applier: Option<usize>,
    /// V2: all servers start with the marker of term 1, as after a restore of another MariaDB cluster's data.
    pub inherits_marker: bool,
    /// Heartbeats and their replies may be reordered. Otherwise a newer one replaces an older one.
    pub overtaking: bool,
}

/// The actions that lead to a search's initial state.
#[derive(Debug, Clone, Default)]
pub struct Prelude {
    /// The first actions, in order.
    pub actions: Vec<Action>,
    /// The automatic actions that run to completion after each of them.
    pub after_each: AutoActions,
    /// Run all automatic actions to completion after the last one.
    pub then_settles: bool,
    /// The final actions.
    pub then: Vec<Action>,
    /// This node's agent gets no message after the formation, while its server runs.
    pub absent: Option<usize>,
}

/// A class of automatic actions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AutoActions {
    /// No action runs.
    #[default]
    Nothing,
    /// Messages arrive.
    Messages,
    /// Messages arrive, and servers execute their directives and replicate.
    Everything,
}

/// The search bounds. Each count is a maximum per path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Bounds {
    /// The highest term.
    pub terms: Term,
    /// Clients' transactions.
    pub writes: u8,
    /// Local transactions that change no rows (F2), at most one per server.
    pub flushes: u8,
    /// Agents that crash and start again, keeping record and server.
    pub restarts: u8,
    /// Servers that are killed.
    pub crashes: u8,
    /// Hosts that lose power, and with it the end of the relay log (S3).
    pub power_losses: u8,
    /// Hosts that lose power whose server does not sync every commit (S3).
    pub row_losses: u8,
    /// Hosts that lose power whose server does not sync its binary log, and loses the end of it (I4).
    pub binlog_losses: u8,
    /// Messages that arrive twice (heartbeats may always).
    pub repeats: u8,
    /// Leaders' observations of their server, each with a new round of heartbeats.
    pub beats: u8,
    /// Planned handovers.
    pub handovers: u8,
    /// INVALID nodes that an operator lets lead (F2).
    pub errant_leaders: u8,
    /// Rescues (W2); every further one fails at once.
    pub rescues: u8,
    /// Nodes that are rebuilt from a copy of another one's data (W4).
    pub rebuilds: u8,
    /// Uses of `force-majority` (C6), each on any surviving node.
    pub forces: u8,
    /// Lost nodes that return with their old record.
    pub returns: u8,
    /// Longest path; 0 = no limit.
    pub depth: usize,
}

/// How elections begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Elections {
    /// Any node may campaign at any time, which covers more than timers and pre-votes allow.
    CampaignNow,
    /// Timers expire at arbitrary times and start pre-votes.
    PreVotes,
    /// As `PreVotes`, but leases are shorter than the election timeout T.
    Timed,
}

/// A membership change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Change {
    /// Remove one member.
    Remove(usize),
    /// Remove two members.
    RemoveBoth(usize, usize),
    /// Add a node.
    Add(usize),
    /// G2: make a site the active one.
    Activate(&'static str),
}

impl Cluster {
    /// Returns whether heartbeat replies are modelled. Config changes, handovers, timed leases and five voters (V9) need
    /// them. Elsewhere a lease may expire at any time, and votes and heartbeats suffice to depose a leader.
    pub(crate) fn replies(&self) -> bool {
        !self.changes.is_empty()
            || self.slots.len() >= 5
            || self.has_sites()
            || self.import == Some(ImportStart::CutOver)
            || self.bounds.handovers > 0
            || self.bounds.beats > 0
            || self.bounds.restarts > 0
            || self.bounds.flushes > 0
            || self.bounds.returns > 0
            || self.elections == Elections::Timed
    }

    /// T5: returns whether the search begins with busy appliers.
    pub(crate) fn has_backlogs(&self) -> bool {
        self.prelude.actions.iter().any(|action| matches!(action, Action::Lag(_)))
    }

    /// C6: returns the survivors' term, which is above any that the lost nodes can reach.
    pub(crate) fn forced_term(&self) -> Term {
        self.bounds.terms + 10
    }

    /// Returns the highest term to explore for a node in `term`.
    pub(crate) fn last_term(&self, term: Term) -> Term {
        if term < self.forced_term() { self.bounds.terms } else { self.forced_term() + 2 }
    }

    /// Returns whether this is the real protocol and not a mutant.
    pub(crate) fn is_sound(&self) -> bool {
        self.rules == Rules::all() && self.agent_rules == AgentRules::all()
    }
}

/// Builder methods.
impl Cluster {
    /// Creates a fault-free model of `count` voters and two terms, in which servers act instantly.
    pub(crate) fn of_voters(count: usize) -> Cluster {
        Cluster {
            slots: vec![Some(Standing::Voter); count],
            layout: Layout::default(),
            import: None,
            rules: Rules::all(),
            agent_rules: AgentRules::all(),
            set_up: None,
            comes_late: false,
            prelude: Prelude::default(),
            bounds: Bounds { terms: 2, ..Bounds::default() },
            changes: Vec::new(),
            losable: Vec::new(),
            volumes: Vec::new(),
            volume_loss: VolumeLoss::Everything,
            forms_itself: false,
            elections: Elections::CampaignNow,
            candidates: (0..count).collect(),
            links: Vec::new(),
            slow_servers: false,
            freezes_early: false,
            once: false,
            overtaking: false,
            waits_for_one: false,
            broken_applier: None,
            inherits_marker: false,
            prepares_handovers: false,
        }
    }

    /// Adds a node.
    pub(crate) fn with_node(mut self, slot: Option<Standing>) -> Cluster {
        self.slots.push(slot);
        self
    }

    /// C4: starts from an existing topology instead of a formed cluster.
    pub(crate) fn existing_topology(mut self, set_up: &[usize]) -> Cluster {
        self.set_up = Some(set_up.to_vec());
        self
    }

    /// C4: the ten seconds for which the others wait for the primary are over.
    pub(crate) fn late(mut self) -> Cluster {
        self.comes_late = true;
        self
    }

    pub(crate) fn after(mut self, actions: Vec<Action>) -> Cluster {
        self.prelude = Prelude { actions, ..Prelude::default() };
        self
    }

    /// Sets a prelude in which all messages arrive after each action.
    pub(crate) fn after_delivering(mut self, actions: Vec<Action>) -> Cluster {
        self.prelude = Prelude { actions, after_each: AutoActions::Messages, ..Prelude::default() };
        self
    }

    pub(crate) fn after_settling(mut self, actions: Vec<Action>) -> Cluster {
        self.prelude = Prelude { actions, then_settles: true, ..Prelude::default() };
        self
    }

    /// Sets the prelude's final actions.
    pub(crate) fn then(mut self, actions: Vec<Action>) -> Cluster {
        self.prelude.then = actions;
        self
    }

    /// Keeps all messages of the prelude from this node.
    pub(crate) fn without_agent(mut self, at: usize) -> Cluster {
        self.prelude.absent = Some(at);
        self
    }

    /// T1: starts just before n1 closes writes for a handover to n2. The other nodes already replicate from n2.
    pub(crate) fn handover_prepared(mut self) -> Cluster {
        let actions = vec![Action::HandOver(0, 1), Action::Beat(0)];
        self.prelude = Prelude { actions, after_each: AutoActions::Everything, ..Prelude::default() };
        self.prepares_handovers = true;
        self.handovers(1).beats(1)
    }

    /// L4: starts after n4 has joined servers that wait for only one acknowledgement. n4 may leave again.
    pub(crate) fn with_fourth_single_ack_node(mut self) -> Cluster {
        let beat = Action::Beat(0);
        let actions = vec![Action::ChangeConfig(0, Change::Add(3)), beat.clone(), beat.clone(), beat];
        self.prelude = Prelude { actions, after_each: AutoActions::Everything, ..Prelude::default() };
        self.waits_for_one = true;
        self.with_node(None).changes(&[Change::Add(3), Change::Remove(3)])
    }

    pub(crate) fn terms(mut self, terms: Term) -> Cluster {
        self.bounds.terms = terms;
        self
    }

    pub(crate) fn writes(mut self, writes: u8) -> Cluster {
        self.bounds.writes = writes;
        self
    }

    pub(crate) fn flushes(mut self, flushes: u8) -> Cluster {
        self.bounds.flushes = flushes;
        self
    }

    pub(crate) fn restarts(mut self, restarts: u8) -> Cluster {
        self.bounds.restarts = restarts;
        self
    }

    pub(crate) fn crashes(mut self, crashes: u8) -> Cluster {
        self.bounds.crashes = crashes;
        self
    }

    pub(crate) fn power_losses(mut self, power_losses: u8) -> Cluster {
        self.bounds.power_losses = power_losses;
        self
    }

    pub(crate) fn row_losses(mut self, row_losses: u8) -> Cluster {
        self.bounds.row_losses = row_losses;
        self
    }

    pub(crate) fn binlog_losses(mut self, binlog_losses: u8) -> Cluster {
        self.bounds.binlog_losses = binlog_losses;
        self
    }

    pub(crate) fn repeats(mut self, repeats: u8) -> Cluster {
        self.bounds.repeats = repeats;
        self
    }

    pub(crate) fn beats(mut self, beats: u8) -> Cluster {
        self.bounds.beats = beats;
        self
    }

    pub(crate) fn handovers(mut self, handovers: u8) -> Cluster {
        self.bounds.handovers = handovers;
        self
    }

    pub(crate) fn errant_leaders(mut self, errant_leaders: u8) -> Cluster {
        self.bounds.errant_leaders = errant_leaders;
        self
    }

    pub(crate) fn rescues(mut self, rescues: u8) -> Cluster {
        self.bounds.rescues = rescues;
        self
    }

    pub(crate) fn rebuilds(mut self, rebuilds: u8) -> Cluster {
        self.bounds.rebuilds = rebuilds;
        self
    }

    /// C6: allows the permanent loss of these nodes, and `forces` uses of `force-majority`.
    pub(crate) fn may_lose(mut self, losable: &[usize], forces: u8) -> Cluster {
        self.losable = losable.to_vec();
        self.bounds.forces = forces;
        self
    }

    /// S4: lets these nodes lose their record and their data.
    pub(crate) fn may_lose_volumes(mut self, volumes: &[usize]) -> Cluster {
        self.volumes = volumes.to_vec();
        self
    }

    pub(crate) fn returns(mut self, returns: u8) -> Cluster {
        self.bounds.returns = returns;
        self
    }

    pub(crate) fn changes(mut self, changes: &[Change]) -> Cluster {
        self.changes = changes.to_vec();
        self
    }

    pub(crate) fn only_candidates(mut self, candidates: &[usize]) -> Cluster {
        self.candidates = candidates.to_vec();
        self
    }

    /// Delivers messages only between these senders and receivers.
    pub(crate) fn only_links(mut self, links: &[(usize, usize)]) -> Cluster {
        self.links = links.to_vec();
        self
    }

    pub(crate) fn elections(mut self, elections: Elections) -> Cluster {
        self.elections = elections;
        self
    }

    pub(crate) fn slow(mut self) -> Cluster {
        self.slow_servers = true;
        self
    }

    pub(crate) fn freezes_early(mut self) -> Cluster {
        self.freezes_early = true;
        self
    }

    pub(crate) fn once(mut self) -> Cluster {
        self.once = true;
        self
    }

    pub(crate) fn overtaking(mut self) -> Cluster {
        self.overtaking = true;
        self
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let voters = self.slots.iter().filter(|slot| **slot == Some(Standing::Voter)).count();
        write!(f, "{voters} voters")?;
        if self.slots.len() > voters {
            write!(f, " + {}", self.slots.len() - voters)?;
        }
        write!(f, ", {}", self.bounds)?;
        let modes = [
            (self.slow_servers, "slow servers"),
            (self.has_sites(), "two sites"),
            (self.import == Some(ImportStart::Following), "an import"),
            (self.import == Some(ImportStart::CutOver), "after a cutover"),
            (self.forms_itself, "self-forming"),
            (self.freezes_early, "early freezes"),
            (self.elections == Elections::PreVotes, "pre-votes"),
            (self.elections == Elections::Timed, "leases"),
            (self.once, "sent once"),
            (self.overtaking, "overtaking"),
            (self.prepares_handovers, "handover prepared"),
            (self.waits_for_one, "one acknowledgement"),
            (self.broken_applier.is_some(), "a broken applier"),
            (self.inherits_marker, "an inherited marker"),
            (self.comes_late, "nobody waits for the primary"),
        ];
        for (_, what) in modes.into_iter().filter(|(enabled, _)| *enabled) {
            write!(f, ", {what}")?;
        }
        if let Some(set_up) = &self.set_up {
            write!(f, ", that replicate already, {} set up by themselves", set_up.len())?;
        }
        if !self.layout.moved_to.is_empty() {
            let names: Vec<_> = self.layout.moved_to.iter().map(|at| format!("n{}", at + 1)).collect();
            write!(f, ", moved to {}", names.join(" "))?;
        }
        if let Some(extra) = self.layout.extra_voter {
            write!(f, ", extra voter n{}", extra + 1)?;
        }
        if !self.volumes.is_empty() {
            write!(f, ", {} lost volumes", self.volumes.len())?;
        }
        if !self.prelude.actions.is_empty() {
            write!(f, ", after {} steps", self.prelude.actions.len())?;
        }
        if let Some(absent) = self.prelude.absent {
            write!(f, " without the agent of n{}", absent + 1)?;
        }
        if !self.changes.is_empty() {
            write!(f, ", {} config changes", self.changes.len())?;
        }
        if self.candidates.is_empty() {
            write!(f, ", nobody stands unasked")?;
        } else if self.candidates.len() < self.slots.len() {
            let names: Vec<_> = self.candidates.iter().map(|at| format!("n{}", at + 1)).collect();
            write!(f, ", only {} may stand", names.join(" "))?;
        }
        if !self.links.is_empty() {
            let links: Vec<_> =
                self.links.iter().map(|(from, to)| format!("n{}→n{}", from + 1, to + 1)).collect();
            write!(f, ", messages only {}", links.join(" "))?;
        }
        Ok(())
    }
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} terms", self.terms)?;
        let counts = [
            (usize::from(self.writes), "writes"),
            (usize::from(self.flushes), "flushes"),
            (usize::from(self.restarts), "agent restarts"),
            (usize::from(self.crashes), "server crashes"),
            (usize::from(self.power_losses), "power losses"),
            (usize::from(self.row_losses), "row losses"),
            (usize::from(self.binlog_losses), "binlog losses"),
            (usize::from(self.repeats), "repeats"),
            (usize::from(self.beats), "beats"),
            (usize::from(self.handovers), "handovers"),
            (usize::from(self.errant_leaders), "errant leaders"),
            (usize::from(self.rescues), "rescues"),
            (usize::from(self.rebuilds), "rebuilds"),
            (usize::from(self.forces), "forced majorities"),
            (usize::from(self.returns), "returns"),
            (self.depth, "steps"),
        ];
        for (count, what) in counts.into_iter().filter(|(count, _)| *count > 0) {
            write!(f, ", {count} {what}")?;
        }
        Ok(())
    }
}
