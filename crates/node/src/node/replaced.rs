//! Leaves a cluster that a new one has replaced. The election core starts again as after the loss of its record (S4).
//!
//! The old record stays on disk until the new cluster's config replaces it, so an earlier restart undoes the step.

use super::Node;
use xenon_api::{EventKind, Refusal, Reply};
use xenon_election::{Election, NodeId, PossibleLoss, Record, Start};
use xenon_gtid::Uuid;

/// The cluster that this node has left, and the leader of the one that replaces it.
pub(super) struct Replaced {
    cluster: Uuid,
    leader: NodeId,
}

impl Node {
    pub(super) fn leave_replaced(&mut self, cluster: Uuid, leader: NodeId) -> Reply {
        if self.core.cluster() != Some(cluster) || self.core.leader().is_some() {
            return Reply::refused(
                "this node has a leader, or has changed its cluster",
                "see xenoncli status",
            );
        }
        if self.rebuild.phase().is_some() {
            return Reply::refused(
                "this node's data is being replaced",
                "wait for that, or: xenoncli rebuild --cancel",
            );
        }
        // The new cluster can reuse the GTIDs behind its restore point, so equal GTIDs prove nothing about the rows.
        let loss = PossibleLoss {
            reason: "its data is that of a replaced cluster".to_owned(),
            by_reboot: false,
            holes: true,
            rows: true,
            lost_data: true,
            forced: false,
        };
        let id = self.core.id().clone();
        let message =
            format!("{id} has left its old cluster, and keeps its old data aside when it is rebuilt");
        let (core, effects) = Election::start(Start {
            id,
            record: Record {
                possible_loss: (!self.config.raft.witness).then_some(loss),
                ..Record::default()
            },
            local: self.local_view(),
            primary_of_term: false,
            boot: self.agent.boot.clone(),
            recorded: None,
            rules: self.rules,
        });
        self.core = core;
        self.replaced = Some(Replaced { cluster, leader });
        self.execute_effects(effects);
        self.out.log(EventKind::Config, message.clone());
        Reply::done(message)
    }

    /// Returns whether this node has left that cluster, whose other members would send it the config again.
    pub(super) fn has_left(&self, cluster: Uuid) -> bool {
        self.awaited().is_some_and(|replaced| replaced.cluster == cluster)
    }

    /// Redirects `cluster add` until this node has joined. It would otherwise form a cluster with the old data.
    pub(super) fn redirect_to_new_cluster(&self) -> Option<Reply> {
        let Replaced { leader, .. } = self.awaited()?;
        let refusal = Refusal::new("this node waits to be added to a new cluster", format!("ask {leader}"));
        Some(Reply::Refused(Refusal { ask: Some(leader.clone()), ..refusal }))
    }

    fn awaited(&self) -> Option<&Replaced> {
        self.replaced.as_ref().filter(|_| self.core.config().is_none())
    }
}
