//! Reports a replica or a promotion whose replication makes no progress.

use super::Server;
use crate::ServerContext;
use xenon_api::Warning;
use xenon_plan::observation::ServerState;
use xenon_plan::{DesiredRole, Seen, cannot_apply};

impl Server {
    pub(super) fn watch_stall(&mut self, cx: &ServerContext, state: &ServerState) {
        let leader = cx.core.followed().filter(|(_, leader)| leader.open);
        self.stall.on_observation(cx.now_ms(), state, leader.map(|(_, leader)| &leader.received));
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
