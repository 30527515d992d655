//! Reports a replica or a promotion whose replication makes no progress, and renews a silent connection.

use super::Server;
use crate::ServerContext;
use xenon_api::Warning;
use xenon_plan::observation::ServerState;
use xenon_plan::{DesiredRole, Plan, Seen, cannot_apply};

impl Server {
    pub(super) fn watch_stall(&mut self, cx: &ServerContext, state: &ServerState) {
        let leader = cx.core.followed().filter(|(_, leader)| leader.open);
        self.stall.on_observation(cx.now_ms(), state, leader.map(|(_, leader)| &leader.received));
        self.silence.on_observation(cx.now_ms(), state, self.logins.contact_with_leader(cx));
    }

    pub(super) fn plan_for_silence(&self, cx: &ServerContext, plan: &mut Plan) {
        let Some(server) = self.local.server() else { return };
        // Without a leader, silence is expected.
        if matches!(*self.planned_role(cx), DesiredRole::Replica { .. }) && cx.core.followed().is_some() {
            self.silence.extend_plan(server, self.logins.contact_with_leader(cx), plan);
        }
    }

    pub(super) fn stall_warning(&self, cx: &ServerContext, seen: &Seen) -> Option<Warning> {
        let server = self.local.server()?;
        // The locks of a copy may hold the applier back until that copy ends.
        if cannot_apply(seen) || cx.served_copy_bytes.is_some() {
            return None;
        }
        match self.local.role {
            DesiredRole::Replica { .. } => self.stall.replica_warning(cx.core.id().as_str()),
            _ if self.local.is_promoting() => self.stall.promotion_warning(server),
            _ => None,
        }
    }
}
