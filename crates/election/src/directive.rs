//! Derives the required role of the local mysqld from the election state.

use crate::core::{Election, Role};
use crate::effect::{Directive, KnownLeader};
use crate::import::ImportStage;
use crate::message::Reserves;
use crate::record::PossibleLoss;
use crate::rules::Rule;

impl Election {
    pub(crate) fn wanted_directive(&self) -> Directive {
        let Some(config) = &self.record.config else { return Directive::Unmanaged };
        if let Some(reason) = &self.unsaved {
            return Directive::Fence { reason: format!("the agent's record cannot be saved: {reason}") };
        }
        if !self.enabled {
            return Directive::Stopped;
        }
        if !config.members.contains_key(&self.id) {
            return Directive::Removed;
        }
        if let Role::Leader(leader) = &self.role {
            if let Some(reason) = &leader.suspended {
                return Directive::Suspend { reason: reason.clone() };
            }
            if leader.resuming || self.delays_promotion() {
                return Directive::Hold;
            }
            let wait = self.wait(leader, config);
            return Directive::Lead {
                term: self.record.term,
                acknowledgements: wait.acknowledgements,
                only_while_connected: wait.only_while_connected,
                // M6: a new leader still writes its marker, and its agent withholds the opening.
                closed: leader.is_closed()
                    || leader.open && config.import.is_some_and(ImportStage::is_closed),
                handed_over: leader.handed_over,
            };
        }
        let Some(known) = &self.leader else {
            return match &self.fenced {
                Some(reason) => Directive::Fence { reason: reason.clone() },
                None => Directive::Hold,
            };
        };
        let follow = Directive::Follow {
            term: self.record.term,
            leader: known.id.clone(),
            source_host: known.info.source_host.clone(),
            source_port: known.info.source_port,
            acknowledge: self.may_acknowledge(config, &self.id) && !self.is_reserve(known)
                || !self.rules.keep(Rule::OnlyVotersAcknowledge),
        };
        // A rebuilt node (W4) has followed no leader yet. Its `server_uuid` is unknown until it is observed.
        let followed_before = self.record.server_uuid.is_some()
            && matches!(&self.directive, Directive::Follow { term, leader, .. }
            if *term == self.record.term && *leader == known.id);
        if followed_before || !self.rules.keep(Rule::ErrantDoNotFollow) {
            return follow;
        }
        if self.record.possible_loss.as_ref().is_some_and(PossibleLoss::has_shrunk) {
            // S3: the server would apply its history a second time.
            return Directive::Fence { reason: "its GTID set has shrunk, so it needs a rebuild".to_owned() };
        }
        // F2: follow only without errant transactions, unless the leader needs this node's acknowledgements.
        let is_needed = known.info.reserves >= Reserves::Invalid && self.may_acknowledge(config, &self.id);
        if !self.record.errant.is_empty() && !is_needed {
            return Directive::Invalid { errant: self.record.errant.clone() };
        }
        let unseen = self.observe_first || self.local.server.is_none() || known.info.observation == 0;
        if unseen || self.suspect.is_some() {
            return match &self.fenced {
                Some(reason) => Directive::Fence { reason: reason.clone() },
                None => Directive::Hold,
            };
        }
        follow
    }

    /// V9, C10: returns whether this node is elected, and begins its promotion only when a majority has its config.
    pub(crate) fn delays_promotion(&self) -> bool {
        let (Role::Leader(leader), Some(config)) = (&self.role, self.config()) else { return false };
        self.awaits_settled_exchange(leader, config) || self.awaits_settled_term_start(leader, config)
    }

    /// F2: returns whether this INVALID node should leave acknowledging to the others. It cannot campaign, so it should
    /// not become the only replica that holds a commit.
    fn is_reserve(&self, leader: &KnownLeader) -> bool {
        let rests = leader.info.reserves == Reserves::Rest && self.rules.keep(Rule::ErrantDoNotFollow);
        // MariaDB: resting restarts the receiver, which costs a stopped applier its acknowledged relay logs.
        let must_go_on = self
            .local
            .server
            .as_ref()
            .is_some_and(|it| it.waits_for_one && it.cannot_apply && it.acknowledging);
        rests && !self.record.errant.is_empty() && !must_go_on
    }
}
