//! L4: decides when the acknowledgements of nodes that lost their vote no longer count, so that W may fall.

use crate::core::{Election, Role};
use crate::event::ServerView;
use crate::group::{GroupConfig, Standing};
use crate::ids::NodeId;
use crate::leader::{Leader, NonVoterAcks};
use crate::position::Position;
use crate::rules::Rule;
use std::collections::BTreeSet;
use xenon_gtid::{GtidSet, Uuid};

impl Leader {
    /// Returns whether a member reports the state of its server. A server that its agent cannot query may still acknowledge.
    fn hears_server_of(&self, id: &NodeId) -> bool {
        self.hears(id) && self.peers.get(id).is_some_and(|peer| peer.report.server_uuid.is_some())
    }
}

impl Election {
    /// Returns whether a non-voter may still acknowledge commits. That would count towards W, the required number of
    /// acknowledgements, without protecting the commit in an election. W must not fall until it stops.
    pub(crate) fn non_voters_acknowledge(&self, leader: &Leader) -> bool {
        let (Some(config), Some(server)) = (self.config(), self.local.server.as_ref()) else { return true };
        let strays = leader.peers.iter().any(|(id, peer)| {
            !self.may_acknowledge(config, id)
                && leader.hears(id)
                && (peer.report.acknowledging || peer.config != config.id)
        });
        strays || self.may_count_silent_non_voter(leader, config, server)
    }

    /// Judges a silent former voter by the server's client count. The server may count a reconnected replica twice for a
    /// long time (seen on 9.7.4), which errs on the safe side.
    fn may_count_silent_non_voter(&self, leader: &Leader, config: &GroupConfig, server: &ServerView) -> bool {
        let is_unseen = |id: &NodeId| !config.is_witness(id) && !leader.hears_server_of(id);
        let silent =
            config.members.keys().any(|id| self.has_just_stopped_counting(config, id) && is_unseen(id));
        let known = leader
            .peers
            .iter()
            .filter(|(id, peer)| {
                self.may_acknowledge(config, id) && leader.hears(id) && peer.report.acknowledging
            })
            .count();
        silent && (server.awaits_reconnect || server.acknowledging_clients as usize > known)
    }

    /// L4: returns the servers of silent voters while commits wait for the old W. The client count cannot tell their
    /// lingering sessions from that of a silent former voter, so W falls only when they have ended.
    pub fn voters_that_hold_up_wait(&self) -> BTreeSet<Uuid> {
        let (Role::Leader(leader), Some(config), Some(server)) =
            (&self.role, self.config(), &self.local.server)
        else {
            return BTreeSet::new();
        };
        let is_held_up = self.keeps_old_wait()
            && server.waiting_commits > 0
            && self.may_count_silent_non_voter(leader, config, server);
        let silent =
            leader.peers.iter().filter(|(id, _)| self.may_acknowledge(config, id) && !leader.hears(id));
        silent.filter(|_| is_held_up).filter_map(|(_, peer)| peer.report.server_uuid).collect()
    }

    /// L4: returns whether commits still wait for the larger W of the previous config.
    pub fn keeps_old_wait(&self) -> bool {
        let (Role::Leader(leader), Some(config)) = (&self.role, self.config()) else { return false };
        leader.previous_acknowledgements.is_some_and(|previous| previous > config.acknowledgements())
    }

    /// Returns whether another member may have acknowledged commits until the last change.
    fn has_just_stopped_counting(&self, config: &GroupConfig, id: &NodeId) -> bool {
        let is_extra_server = config.is_extra_voter(id) && !config.is_witness(id);
        *id != self.id && (config.standing(id) == Some(Standing::Leaving) || is_extra_server)
    }

    /// Collects the transactions of non-voters that have stopped acknowledging.
    pub(crate) fn collect_non_voter_acks(&self, leader: &Leader) -> NonVoterAcks {
        let Some(config) = self.config() else { return NonVoterAcks::default() };
        let mut had = NonVoterAcks { observation: self.observations, ..NonVoterAcks::default() };
        for (id, member) in &config.members {
            let has_stopped = self.has_just_stopped_counting(config, id);
            if !has_stopped && member.standing != Standing::Idle {
                continue;
            }
            let position = leader.peers.get(id).and_then(|peer| peer.report.position.as_ref());
            let position = position.filter(|_| leader.hears(id));
            if let Some(position) = position {
                had.data.union_with(&position.data);
                had.unreplicated.union_with(&position.errant);
                had.unreplicated.union_with(&position.harmless);
            }
            had.silent |= has_stopped && (position.is_none() || !leader.hears_server_of(id));
        }
        had
    }

    /// Returns whether no former voter has been counted for two observations. The first count may predate a voter's
    /// connection.
    fn has_stayed_away(&self, had: &NonVoterAcks) -> bool {
        self.observations >= had.observation + 2
    }

    /// Records the commits in progress, once the former voters have stayed away.
    pub(crate) fn note_commits_under_way(&self, had: &mut NonVoterAcks) {
        let (Some(config), Some(server)) = (self.config(), &self.local.server) else { return };
        if had.under_way.is_none() && self.has_stayed_away(had) {
            let under_way = server.under_way.as_ref();
            had.under_way = under_way.map(|set| Position::of(set, &config.cluster, &GtidSet::new()));
        }
    }

    /// L4: returns whether W may fall. The server then recounts old acknowledgements (seen on 9.7.4), so a majority of
    /// voters must have everything that former voters had. If a former voter is unreachable, they must have the commits
    /// that were in progress after its session had ended, or no commit may be waiting.
    /// Other servers' transactions that never waited here are excluded, because a voter may never get them.
    pub(crate) fn may_lower_wait(&self, leader: &Leader) -> bool {
        let (Some(config), Some(server), Some(had)) =
            (self.config(), &self.local.server, &leader.non_voter_acks)
        else {
            return false;
        };
        let at_rest = self.has_stayed_away(had) && server.waiting_commits == 0;
        // A former voter can report another member's FLUSH without ever calling it harmless.
        let never_here = if at_rest { had.data.subtract(&server.received) } else { GtidSet::new() };
        let wanted =
            had.data.subtract(&had.unreplicated.union(&never_here).without_uuid(&server.server_uuid));
        let is_uncertain = had.silent && !at_rest && self.rules.keep(Rule::CoverSilentVoter);
        let has_under_way = |position: &Position| {
            let under_way = had.under_way.as_ref();
            under_way.is_some_and(|it| position.marker >= it.marker && position.data.contains_set(&it.data))
        };
        let has = |id: &NodeId| {
            let position = leader.peers.get(id).and_then(|peer| peer.report.position.as_ref());
            position.is_some_and(|it| it.data.contains_set(&wanted) && (!is_uncertain || has_under_way(it)))
        };
        // The leader counts as a holder, because the transactions came from its binlog.
        let holders = config.regular_voters().filter(|id| **id == self.id || has(id)).count();
        holders >= config.regular_majority()
    }
}
