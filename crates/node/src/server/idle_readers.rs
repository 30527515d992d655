//! D2: orders the connections that keep a shutdown of mysqld from acknowledging its waiting commits.

use super::Server;
use crate::{Action, Out};
use xenon_plan::{DesiredRole, IdleReaders};

impl Server {
    pub(super) fn order_idle_readers(&mut self, out: &mut Out) {
        // The last order stands while the server does not answer, because it may be shutting down.
        let Some(server) = self.local.server() else { return };
        // Even an order for no readers ends those of an earlier agent.
        let may_have_readers = server.shutdown_releases_commits && self.local.role != DesiredRole::Unmanaged;
        if self.idle_readers.is_none() && !may_have_readers {
            return;
        }
        let held = self.idle_readers.as_ref().map_or(0, |readers| readers.count);
        let wanted = IdleReaders::wanted(&self.local.role, server, self.non_members.extra(), held);
        if self.idle_readers.as_ref() != Some(&wanted) {
            self.idle_readers = Some(wanted.clone());
            out.act(Action::HoldIdleReaders(wanted));
        }
    }
}
