//! I17: while some surviving data could serve, an operator who does only what `repair` recommends gets exactly one
//! primary, is never refused, and loses no surviving transaction that the choice has not named.

use crate::world::{Node, World};
use xenon_api::{Choice, Refusal, Request};
use xenon_gtid::GtidSet;

impl World {
    /// Returns whether the premise holds: a member that is up has data, and is not configured never to lead.
    pub(super) fn some_data_could_serve(&self) -> bool {
        self.surviving_members().any(|node| !node.witness && !node.idle && !node.mysqld.on_disk().is_empty())
    }

    /// Checks a step that gives members up, or that overrules their silence.
    pub(crate) fn check_no_other_primary(&mut self, at: usize) {
        let serves = |node: &&Node| {
            node.mysqld.takes_writes()
                && node.agent.as_ref().is_some_and(|agent| agent.core().is_confirmed_leader())
        };
        let Some(primary) = self.nodes.iter().find(serves) else { return };
        let message =
            format!("repair recommends a primary beside {}, while {} is one", self.nodes[at].id, primary.id);
        self.history.violate("I17", message);
    }

    /// Checks a refusal of a recommended step. An election may have succeeded since the advice was given, or the end of
    /// a delay may have revealed a conflict.
    pub(crate) fn check_refusal(&mut self, at: usize, request: &Request, refusal: &Refusal) {
        if self.nodes.iter().flat_map(|node| &node.agent).any(|agent| agent.core().is_confirmed_leader()) {
            return;
        }
        if self.hidden_conflict && self.decisions == 1 {
            return;
        }
        let message = format!("{} refuses the recommended {}: {refusal}", self.nodes[at].id, request.told());
        self.history.violate("I17", message);
    }

    /// Exempts from I2 what only the lost hosts had, and what the choice says that it gives up.
    pub(crate) fn accept_disaster(&mut self, chosen: usize, choice: &Choice) {
        if !self.schedule.disaster {
            return;
        }
        let surviving =
            self.surviving_members().fold(GtidSet::new(), |all, node| all.union(&node.mysqld.on_disk()));
        let kept = surviving.subtract(&choice.discards).union(&self.nodes[chosen].mysqld.on_disk());
        self.history.acknowledged.values_mut().for_each(|set| *set = set.intersect(&kept));
    }

    /// Returns the nodes that are up, and that are in the newest member list among them.
    fn surviving_members(&self) -> impl Iterator<Item = &Node> {
        let survivors = || self.nodes.iter().filter(|node| !node.is_lost);
        let newest = super::i8_no_dead_end::newest_config(survivors());
        survivors().filter(move |node| {
            node.record.is_some() && newest.is_some_and(|config| config.members.contains_key(&node.id))
        })
    }
}
