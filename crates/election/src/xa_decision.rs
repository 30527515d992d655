//! S3: XA branches that an operator has ended by hand. No log says how a branch that a crash left undecided ends, so no
//! GTID shows that this server's rows may now differ from those of every other node.
//!
//! If the node leads, its data becomes the cluster's, and the other nodes are rebuilt. If it follows, it is rebuilt.

use crate::core::{Election, Out, Role};
use crate::group::{ConfigId, GroupConfig};
use crate::ids::NodeId;
use crate::record::PossibleLoss;
use crate::rules::Rule;
use serde::{Deserialize, Serialize};

/// The last decision of XA branches that has become the cluster's data.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct XaDecision {
    /// The node on which the branches were ended.
    pub node: NodeId,
    /// The first config with this decision. A node with an older one has data from before it.
    pub config: ConfigId,
}

impl Election {
    /// Remembers undecided branches, and acts once they are gone. Called for each observation.
    pub(crate) fn watch_undecided_xa(&mut self, out: &mut Out) {
        let (Some(config), Some(server)) = (self.config(), &self.local.server) else { return };
        // C6.15 rebuilds the other nodes after a forced repair.
        if self.may_repair_data() {
            return self.set_undecided_xa(false);
        }
        if server.has_undecided_xa {
            return self.set_undecided_xa(true);
        }
        if !self.record.undecided_xa {
            return;
        }
        // A restarted agent finds the branches again only before the server writes or replicates. Only a marker or a
        // receiver therefore proves that they are gone.
        let has_marker = server.received.last_number(&config.cluster) == Some(self.record.term);
        let replicates = server.receives_from.is_some();
        if has_marker && self.may_change_settings().is_ok() {
            self.publish_xa_decision(config.clone(), out);
        } else if replicates && matches!(self.role, Role::Follower) {
            self.set_undecided_xa(false);
            let reason = "its undecided XA branches were ended by hand, and the primary may have other rows";
            if self.rules.keep(Rule::RebuildOwnXaDecision) {
                self.possible_loss(reason, PossibleLoss::of_repair, out);
            }
        }
    }

    fn set_undecided_xa(&mut self, is_undecided: bool) {
        self.dirty |= self.record.undecided_xa != is_undecided;
        self.record.undecided_xa = is_undecided;
    }

    fn publish_xa_decision(&mut self, mut next: GroupConfig, out: &mut Out) {
        let config = ConfigId { term: self.record.term, version: next.id.version + 1 };
        next.xa_decision = Some(Box::new(XaDecision { node: self.id.clone(), config }));
        self.set_undecided_xa(false);
        let what = format!(
            "undecided XA branches were ended by hand on {}, so the other nodes are rebuilt",
            self.id
        );
        self.change_config(next, &what, out);
    }

    /// Marks this node for a rebuild if its data is not that of the last decision. `previous` is the config that the
    /// current one has just replaced.
    pub(crate) fn expect_decided_data(&mut self, previous: &GroupConfig, out: &mut Out) {
        let Some(config) = self.config() else { return };
        if !self.rules.keep(Rule::RebuildForXaDecision) {
            return;
        }
        let reason = match (&previous.xa_decision, &config.xa_decision) {
            (_, Some(new)) if new.config > previous.id && new.node != self.id => {
                format!(
                    "undecided XA branches were ended by hand on {}, and that is not replicated",
                    new.node
                )
            }
            // This node's config had not reached the next leader.
            (Some(own), new) if own.node == self.id && new.as_ref() != Some(own) => {
                "its undecided XA branches were ended by hand, and the primary may have other rows".to_owned()
            }
            _ => return,
        };
        if config.members.contains_key(&self.id) {
            self.possible_loss(&reason, PossibleLoss::of_repair, out);
        } else {
            self.record.missed_repair = true;
        }
    }
}
