//! G6: standby members replicate from a voter other than the primary, the *relay*.
//!
//! The primary sends a transaction to all replicas at once. If it then dies, only a standby member may have it, and
//! needs a rebuild across the link. What a relay has executed is on two voters.

use crate::core::{Election, Role};
use crate::group::GroupConfig;
use crate::ids::NodeId;
use crate::leader::Leader;
use crate::position::Position;
use xenon_gtid::GtidSet;

/// A voter becomes the relay only with less lag than this.
const NEW_RELAY_LAG_MAX_MS: u64 = 1_000;
/// The relay is dropped at this lag, which adds to what the loss of the site would cost.
const RELAY_LAG_MAX_MS: u64 = 5_000;

impl Election {
    /// Keeps the relay while it is usable, because every change interrupts replication. Runs with every heartbeat.
    pub(crate) fn choose_relay(&mut self) {
        let (Some(config), Role::Leader(leader)) = (self.config(), &self.role) else { return };
        if !config.uses_relay() {
            return;
        }
        let kept = leader.relay.as_ref().filter(|id| self.can_relay(leader, config, id, RELAY_LAG_MAX_MS));
        let best = || {
            let usable =
                config.data_voters().filter(|id| self.can_relay(leader, config, id, NEW_RELAY_LAG_MAX_MS));
            // The oldest series can serve the most replicas.
            usable.min_by_key(|id| leader.peers.get(id)?.report.series.map(|it| (it.major, it.minor)))
        };
        let relay = kept.or_else(best).cloned();
        if let Role::Leader(leader) = &mut self.role {
            leader.relay = relay;
        }
    }

    fn can_relay(&self, leader: &Leader, config: &GroupConfig, id: &NodeId, lag_max_ms: u64) -> bool {
        let Some(report) = leader.peers.get(id).map(|peer| &peer.report) else { return false };
        // T1: after a handover, the log continues behind the previous term's marker.
        let first_term = self.record.term - u64::from(leader.opens_at_once);
        let follows = report.position.as_ref().is_some_and(|position| position.marker >= first_term);
        let keeps_up = report.unapplied == 0 || report.behind_ms < lag_max_ms;
        config.is_voter(id)
            && !config.is_remote(id)
            && leader.hears(id)
            && report.sound
            && report.receives_from.is_some()
            && !report.source_host.is_empty()
            && follows
            && keeps_up
            && !self.fails_logins(id)
    }

    /// Returns the relay, if this node leads and has one.
    pub fn relay(&self) -> Option<&NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        let config = self.config().filter(|config| config.uses_relay())?;
        // The config may have changed since the round that chose the relay.
        leader.relay.as_ref().filter(|id| !config.is_remote(id))
    }

    /// Returns the host and port from which a member should replicate instead of the primary.
    pub(crate) fn relay_for(
        &self,
        leader: &Leader,
        config: &GroupConfig,
        id: &NodeId,
    ) -> Option<(&str, u16)> {
        if !config.is_remote(id) || config.is_voter(id) {
            return None;
        }
        let relay = self.relay()?;
        let source = &leader.peers.get(relay)?.report;
        let member = leader.peers.get(id).map(|peer| &peer.report);
        let purged = Position::of(&source.purged, &config.cluster, &GtidSet::new());
        let position = member.and_then(|member| member.position.as_ref());
        let has_purged =
            position.is_none_or(|it| it.marker >= purged.marker && it.data.contains_set(&purged.data));
        let series = member.and_then(|member| member.series);
        let own_series = self.local.server.as_ref().and_then(|server| server.series);
        let is_newer = own_series.zip(source.series).is_some_and(|(own, relay)| own.is_too_old_for(relay));
        let is_too_new =
            is_newer && series.zip(source.series).is_some_and(|(member, relay)| member.is_too_old_for(relay));
        if !has_purged || is_too_new {
            return None;
        }
        self.server_of(relay)
    }
}

impl GroupConfig {
    /// M5: the source of an import replicates from the relay too.
    pub(crate) fn uses_relay(&self) -> bool {
        self.sites.is_some() || self.import.is_some()
    }
}
