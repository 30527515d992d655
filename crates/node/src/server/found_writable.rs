//! F3: reports a server that was found writable although its role is read-only. The plan makes it read-only again.

use crate::Out;
use std::time::{Duration, Instant};
use xenon_plan::observation::ServerState;
use xenon_plan::{DesiredRole, ReadOnlyWatch};

/// How long the status warns that the server was found writable.
const FOUND_WRITABLE_WINDOW: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(super) struct FoundWritable {
    watch: ReadOnlyWatch,
    found_at: Option<Instant>,
}

impl FoundWritable {
    pub(super) fn on_role_change(&mut self) {
        self.watch.on_role();
    }

    pub(super) fn on_observation(
        &mut self,
        now: Instant,
        out: &mut Out,
        role: &DesiredRole,
        state: &ServerState,
    ) {
        if self.watch.on_observation(role, state) {
            self.found_at = Some(now);
            out.log_warning(
                "this server was found open for writes, though it must be read-only: it is closed again",
            );
        }
    }

    /// Returns a warning if the server was recently found writable.
    pub(super) fn warning(&self, now: Instant) -> Option<String> {
        let ago = self.found_at.map(|at| now - at).filter(|ago| *ago < FOUND_WRITABLE_WINDOW)?;
        Some(format!(
            "somebody opened this server for writes {} s ago; it was closed again. Any writes in that time are \
             errant transactions. Accounts with SYSTEM_VARIABLES_ADMIN or SUPER can do that (MariaDB: READ_ONLY \
             ADMIN)",
            ago.as_secs()
        ))
    }
}
