//! Aggregates the members' heartbeat reports, which the leader uses to monitor its own server (L6).

use crate::core::{Election, Role};
use crate::group::GroupConfig;
use crate::ids::NodeId;
use crate::reconfigure::CAUGHT_UP_LAG_MAX;
use std::collections::BTreeSet;
use xenon_gtid::{GtidSet, Uuid};

impl Election {
    /// Returns whether another reachable voter is eligible to take over (T2).
    pub fn has_successor(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if self.fit_peers(leader).next().is_some())
    }

    /// T6: returns whether another voter answers this leader and, unless it is a witness, could acknowledge its commits now.
    pub fn supports_quorum(&self, id: &NodeId) -> bool {
        let (Role::Leader(leader), Some(config)) = (&self.role, self.config()) else { return false };
        let Some(peer) = leader.peers.get(id).filter(|peer| leader.hears(id) && peer.has_record()) else {
            return false;
        };
        let report = &peer.report;
        let acknowledges = report.acknowledging && report.receives_from.is_some() && !report.stuck;
        let lacks = report
            .position
            .as_ref()
            .zip(self.position_hint())
            .map(|(theirs, mine)| theirs.lacks(&mine).count());
        config.is_witness(id) || acknowledges && lacks.is_some_and(|count| count <= CAUGHT_UP_LAG_MAX)
    }

    /// S3.4: returns whether the voters that this leader hears could elect nobody if the given ones were in doubt.
    pub fn election_depends_on(&self, is_in_doubt: impl Fn(&NodeId) -> bool) -> bool {
        let (Role::Leader(leader), Some(config)) = (&self.role, self.config()) else { return false };
        let heard = || config.voters().filter(|id| **id == self.id || leader.hears(id));
        let is_voter_missing = heard().count() < config.voters().count();
        let certain = heard().filter(|id| !is_in_doubt(id)).count();
        is_voter_missing && certain < config.majority() && config.voters().any(is_in_doubt)
    }

    /// L4: returns the server UUIDs of the other members that may acknowledge, and how many are unknown.
    pub fn acknowledgers(&self) -> (BTreeSet<Uuid>, usize) {
        self.servers(|config, id| self.may_acknowledge(config, id))
    }

    fn servers(&self, is_wanted: impl Fn(&GroupConfig, &NodeId) -> bool) -> (BTreeSet<Uuid>, usize) {
        let (Role::Leader(leader), Some(config)) = (&self.role, self.config()) else {
            return Default::default();
        };
        let others = config.members.keys().filter(|id| **id != self.id && !config.is_witness(id));
        let servers: Vec<Option<Uuid>> = others
            .filter(|id| is_wanted(config, id))
            .map(|id| leader.peers.get(id).and_then(|peer| peer.report.server_uuid))
            .collect();
        let unknown = servers.iter().filter(|server| server.is_none()).count();
        (servers.into_iter().flatten().collect(), unknown)
    }

    /// Returns the server UUIDs of all other members with data, and how many are unknown.
    pub fn member_servers(&self) -> (BTreeSet<Uuid>, usize) {
        self.servers(|_, _| true)
    }

    /// F2: returns the other members' local transactions that change no rows. Empty unless this is an open leader.
    pub fn harmless_elsewhere(&self) -> GtidSet {
        let mut all = GtidSet::new();
        if let Role::Leader(leader) = &self.role
            && self.is_open_leader()
        {
            let members = leader.peers.iter().filter(|(id, _)| leader.hears(id));
            members
                .filter_map(|(_, peer)| peer.report.position.as_ref())
                .for_each(|position| all.union_with(&position.harmless));
        }
        all
    }

    /// Returns the transactions that all other members with data have received, if this node leads MariaDB servers. A
    /// member without a known position has none. An errant member is left out, because it needs a rebuild anyway.
    pub(crate) fn received_by_all(&self) -> Option<GtidSet> {
        let (Role::Leader(leader), Some(config)) = (&self.role, self.config()) else { return None };
        xenon_gtid::mariadb::server_of(&self.record.server_uuid?)?;
        let others = config.members.keys().filter(|id| **id != self.id && !config.is_witness(id));
        others
            .map(|id| leader.peers.get(id).and_then(|peer| peer.report.position.as_ref()))
            .filter(|position| position.is_none_or(|position| position.errant.is_empty()))
            .map(|position| position.map(|position| position.data.clone()).unwrap_or_default())
            .reduce(|all, one| all.intersect(&one))
    }

    /// F2: returns the suspected and confirmed errant transactions. Unless they change no rows, they keep this node
    /// from following or leading.
    pub fn unexplained(&self) -> GtidSet {
        let suspect = self.suspect.as_ref().map(|suspect| suspect.set.clone()).unwrap_or_default();
        suspect.union(&self.record.errant)
    }

    /// L4: returns the transactions that enough other voters have received, so that their commits should not wait. That
    /// includes the marker while it may wait: before opening, or after a handover (T1). Empty on a non-leader.
    pub fn held_by_enough(&self) -> GtidSet {
        let (Role::Leader(leader), Some(config)) = (&self.role, self.config()) else { return GtidSet::new() };
        let needed = self.wait(leader, config).acknowledgements as usize;
        // held[n]: the transactions that at least n + 1 of the voters counted so far have.
        let mut held = vec![GtidSet::new(); needed];
        let voters = leader.peers.iter().filter(|(id, _)| config.is_voter(id) && leader.hears(id));
        // An INVALID voter in reserve receives without acknowledging (F2), so it has no acknowledgement to lose.
        let voters = voters.filter(|(_, peer)| peer.report.acknowledging);
        for position in voters.filter_map(|(_, peer)| peer.report.position.as_ref()) {
            let mut has = position.data.clone();
            if (!leader.open || leader.opens_at_once) && position.marker >= self.record.term {
                has.insert_range(config.cluster, None, self.record.term, self.record.term);
            }
            for n in (0..needed).rev() {
                let with_this = match n.checked_sub(1).and_then(|before| held.get(before)) {
                    Some(before) => before.intersect(&has),
                    None => has.clone(),
                };
                if let Some(held) = held.get_mut(n) {
                    held.union_with(&with_this);
                }
            }
        }
        held.pop().unwrap_or_default()
    }
}
