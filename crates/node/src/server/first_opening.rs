//! C9: a new cluster of several members with data accepts writes only when commits wait for a replica.
//!
//! Only the opening is withheld. For the election core the promotion ends with the marker, so that the leader serves
//! copies and gives votes meanwhile. The leader of a reverted import (M6) stays closed in the same way.

use super::Server;
use crate::{Out, ServerContext};
use xenon_api::{Code, Command, Warning};
use xenon_election::{Event, Standing};
use xenon_plan::{DesiredRole, has_marker};

impl Server {
    /// Returns the event that ends the promotion of a server that stays closed. Called in every turn.
    #[must_use]
    pub(crate) fn check_first_opening(&mut self, cx: &ServerContext) -> Option<Event> {
        if !cx.core.has_member(cx.core.id()) && !cx.config.raft.witness {
            // This is on disk before a cluster forms, so a founder that crashes still waits.
            self.history.set_new(true);
        }
        let DesiredRole::Primary { term, markers, .. } = &self.local.role else { return None };
        let stays_closed = cx.core.is_closed_by_import() || !self.awaited_replicas(cx).is_empty();
        // D5: the promotion must not end before the former leader is fenced, because an open leader does no fencing.
        if !cx.core.is_opening() || cx.awaits_former_leader || !stays_closed {
            return None;
        }
        has_marker(self.local.server()?, *term, markers).then_some(Event::Promoted { term: *term })
    }

    /// Exempts a server that clients already write to. Its commits had no replica to wait for before either.
    pub(crate) fn on_taken_over(&mut self, out: &mut Out) {
        self.history.set_new(false);
        self.history.save(out);
    }

    /// Returns the warning while the server must stay closed.
    pub(super) fn first_opening_warning(&self, cx: &ServerContext) -> Option<Warning> {
        let nodes = self.awaited_replicas(cx);
        if nodes.is_empty() {
            return None;
        }
        let names = nodes.join(" or ");
        let remove = Command::RemoveMembers { nodes };
        let text = format!(
            "the new cluster takes writes as soon as {names} replicates and acknowledges commits; if that lasts: \
             xenoncli doctor. To go on with a single copy instead: {remove}"
        );
        Some(Code::AwaitingReplica.warning(text).with_command(remove))
    }

    /// Returns the members of which one must acknowledge before the server opens. The list is empty if it may open.
    fn awaited_replicas(&self, cx: &ServerContext) -> Vec<String> {
        let DesiredRole::Primary { acknowledgements, only_while_connected, .. } = self.local.role else {
            return Vec::new();
        };
        // C6: an operator who forces an election has accepted a single copy.
        let Some(config) = cx.core.config().filter(|config| self.history.is_new() && config.forced.is_none())
        else {
            return Vec::new();
        };
        let source = self.local.server().and_then(|server| server.semi_sync_source);
        let is_connected = source.is_some_and(|source| source.clients > 0);
        if acknowledgements > 0 && (is_connected || !only_while_connected) {
            return Vec::new();
        }
        let others = config.members.iter().filter(|(id, member)| *id != cx.core.id() && !member.witness);
        let future_voters =
            others.filter(|(_, member)| matches!(member.standing, Standing::Voter | Standing::Joining));
        future_voters.map(|(id, _)| id.to_string()).collect()
    }
}
