//! Tracks which node was the primary last, which decides whether a promotion is reported as a failover.

use xenon_election::NodeId;

#[derive(Debug, Default)]
pub(super) struct LastPrimary {
    /// The last node that is known to have served, which may be this node.
    known: Option<NodeId>,
    /// T1: the node that this one has handed over to. It may serve clients and be lost before a heartbeat says so.
    successor: Option<NodeId>,
}

impl LastPrimary {
    pub(super) fn known(&self) -> Option<&NodeId> {
        self.known.as_ref()
    }

    /// Returns the node that reports name as the old primary.
    pub(super) fn presumed(&self) -> Option<&NodeId> {
        self.successor.as_ref().or(self.known())
    }

    pub(super) fn has_handed_over(&self) -> bool {
        self.successor.is_some()
    }

    pub(super) fn set(&mut self, primary: &NodeId) {
        *self = Self { known: Some(primary.clone()), successor: None };
    }

    /// Records a vote of this node after it has closed for a handover. Only the first one is for its successor.
    pub(super) fn on_handed_over(&mut self, me: &NodeId, successor: &NodeId) {
        if self.presumed() == Some(me) {
            self.successor = Some(successor.clone());
        }
    }

    /// Takes the last primary that a voter names. The presumed primary knows best who served after it, and this node
    /// knows best whether it has served itself.
    pub(super) fn on_named(&mut self, me: &NodeId, voter: &NodeId, named: &NodeId) {
        if self.presumed() == Some(voter) && (named != me || self.has_handed_over()) {
            self.set(named);
        }
    }
}
