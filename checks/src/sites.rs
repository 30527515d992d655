//! G1 to G5: clusters with two sites. n1 leads in the site `east`.

use crate::cluster::{Change, Cluster};
use crate::model::Action;
use crate::setup::{apply, next_automatic};
use crate::state::{State, index, name};
use stateright::Property;
use xenon_election::{GroupConfig, Member, NodeId, Sites, Standing};

pub(crate) const EAST: &str = "east";
pub(crate) const WEST: &str = "west";
/// A move takes a few observations for each voter.
const SETUP_BEATS_MAX: usize = 40;

/// The sites of a model.
#[derive(Debug, Clone, Default)]
pub struct Layout {
    /// The number of nodes in the site `east`, which come first. 0 means no sites.
    pub east: usize,
    /// G2: the search begins when a move to `west` has just reached these voters.
    pub moved_to: Vec<usize>,
    /// C10: the extra voter at that moment.
    pub extra_voter: Option<usize>,
}

impl Cluster {
    /// Creates a model of `east` voters and `west` standby members.
    pub(crate) fn of_sites(east: usize, west: usize) -> Cluster {
        let mut cluster = Cluster::of_voters(east).once();
        cluster.slots.extend(vec![Some(Standing::Idle); west]);
        cluster.layout.east = east;
        cluster
    }

    /// Starts in the middle of a move to `west`.
    pub(crate) fn moved_to(mut self, voters: &[usize]) -> Cluster {
        self.layout.moved_to = voters.to_vec();
        self.changes(&[Change::Activate(WEST)])
    }

    /// C10: starts when the move has just made this node the extra voter.
    pub(crate) fn with_extra_voter(mut self, at: usize) -> Cluster {
        self.layout.extra_voter = Some(at);
        self
    }

    pub(crate) fn has_sites(&self) -> bool {
        self.layout.east > 0
    }

    pub(crate) fn loses_a_site(&self) -> bool {
        self.has_sites() && self.bounds.forces > 0
    }

    fn site_of(&self, at: usize) -> &'static str {
        if at < self.layout.east { EAST } else { WEST }
    }

    /// Adds the sites to the first config.
    pub(crate) fn place_members(&self, config: &mut GroupConfig) {
        if !self.has_sites() {
            return;
        }
        config.sites = Some(Box::new(Sites::with_active(EAST)));
        for (id, member) in &mut config.members {
            let site = self.site_of(index(id).unwrap_or_default());
            *member = Member { site: Some(site.into()), standby: site == WEST, ..member.clone() };
        }
    }

    /// Runs the move without faults until the leader has made the config with the wanted voters.
    pub(crate) fn advance_move(&self, state: &mut State) {
        if self.layout.moved_to.is_empty() {
            return;
        }
        let wanted: Vec<NodeId> = self.layout.moved_to.iter().copied().map(name).collect();
        let extra_voter = self.layout.extra_voter.map(name);
        let is_there = |state: &State| {
            state
                .nodes
                .first()
                .and_then(|node| node.core.config())
                .is_some_and(|config| config.voters().eq(&wanted) && config.extra_voter == extra_voter)
        };
        apply(self, state, Action::ChangeConfig(0, Change::Activate(WEST)));
        let mut beats = 0;
        while !is_there(state) && beats < SETUP_BEATS_MAX {
            let action = next_automatic(self, state).unwrap_or(Action::Beat(0));
            beats += usize::from(action == Action::Beat(0));
            apply(self, state, action);
        }
        state.spent.beats = 0;
        state.history.missed_start = !is_there(state);
    }

    /// G4: returns the survivors that vote beside the chosen node.
    pub(crate) fn site_voters(&self, state: &State, chosen: usize) -> Vec<NodeId> {
        let is_mate =
            |at: &usize| self.has_sites() && *at != chosen && self.site_of(*at) == self.site_of(chosen);
        let is_left = |at: &usize| state.nodes.get(*at).is_some_and(|node| !node.is_lost);
        (0..self.slots.len()).filter(is_mate).filter(is_left).map(name).collect()
    }

    /// G5 protects against a site that restarts after the promotion. Before that, only the operator's word does (C6).
    pub(crate) fn may_return(&self, state: &State) -> bool {
        !self.has_sites() || state.history.leaders.keys().any(|term| *term > self.forced_term())
    }

    pub(crate) fn site_properties(&self) -> Vec<Property<Cluster>> {
        if !self.has_sites() {
            return Vec::new();
        }
        let mut properties = vec![
            Property::always("the wanted start", |_, state: &State| !state.history.missed_start),
            Property::always("G2 majority", |_, state: &State| {
                let handing_over = state.nodes.iter().filter(|node| node.core.is_handing_over());
                // A single server never has a majority beside the old leader.
                let is_single = |config: &GroupConfig| config.servers_of(WEST).count() == 1;
                let mut configs = handing_over.filter_map(|node| node.core.config());
                configs.all(|config| config.active_site_has_majority() || is_single(config))
            }),
            Property::always("C10 tolerance", |_, state: &State| !state.history.weakened),
            Property::always("G3 two copies", |_, state: &State| !state.history.committed_alone),
        ];
        if self.layout.extra_voter.is_some() && self.bounds.beats > 0 {
            properties.push(Property::sometimes("an exchange to its end", |_, state: &State| {
                let mut configs =
                    state.nodes.iter().filter(|node| node.leads()).filter_map(|it| it.core.config());
                configs.any(|config| config.extra_voter.is_none())
            }));
        }
        if self.bounds.returns > 0 {
            properties.push(Property::always("G5", |cluster: &Cluster, state: &State| {
                state.history.leaders.range(2..cluster.forced_term()).next().is_none()
            }));
            properties.push(Property::sometimes(
                "a site that has restarted",
                |cluster: &Cluster, state: &State| {
                    state.spent.losses > 0
                        && state.nodes.iter().take(cluster.layout.east).all(|node| !node.is_lost)
                },
            ));
        }
        properties
    }
}

impl State {
    /// G3, G4: checks a commit that its client is about to get the OK for.
    pub(crate) fn note_commit(&mut self, at: usize, item: crate::mysqld::Item) {
        let config = self.nodes.get(at).and_then(|node| node.core.config());
        let has_moved_a_vote = |config: &GroupConfig| {
            let was_voter = |id: &&NodeId| config.is_remote(id);
            config.is_moving()
                && config.voters().count() > 1
                && config.voters().ne(config.members.keys().filter(was_voter))
        };
        let needs_replica =
            config.is_some_and(|it| has_moved_a_vote(it) || it.sites.is_some() && it.forced.is_some());
        self.history.committed_alone |= needs_replica && self.holders(at, item) == 0;
    }
}
