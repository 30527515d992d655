//! W4: a leader that serves the copy for the replica whose acknowledgements it needs.
//!
//! CLONE and backup tools wait for commits in progress, and those wait for the rebuilt replica. Releasing the commits
//! would acknowledge them to their clients (D2). So the leader kills mysqld, whose crash recovery completes them without
//! an answer, and keeps it read-only until enough replicas are connected. It keeps its leadership meanwhile, because no
//! other node may have all the data.

use super::Server;
use super::local::Local;
use super::observation::{has_waiting_commits, is_semi_sync_source};
use crate::{Out, ServerContext};
use std::time::{Duration, Instant};
use xenon_api::{Code, Warning};
use xenon_plan::{DesiredRole, lost_rows};

/// How long waiting commits must block a copy before mysqld is restarted.
const BLOCKED_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the restart may take before it counts as an ordinary failure (L6).
const RESTART_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Default, Clone, Copy)]
pub(super) enum DonorState {
    #[default]
    Idle,
    /// A copy is being served. `had_replicas` is set if commits could be acknowledged at some time during it.
    Copying { bytes: u64, had_replicas: bool, unblocked_at: Instant },
    /// The agent has killed process `pid`, after `starts` starts of mysqld.
    Restarting { pid: i32, starts: u64, since: Instant },
    /// The restarted server stays read-only.
    ReadOnly,
}

impl DonorState {
    /// Returns the state for this turn.
    fn next(self, cx: &ServerContext, local: &Local) -> DonorState {
        if !matches!(local.role, DesiredRole::Primary { .. } | DesiredRole::Suspended { .. }) {
            return DonorState::Idle;
        }
        match self {
            DonorState::Restarting { pid, starts, since } => {
                let has_restarted = local.is_serving() && local.pid() != Some(pid);
                let has_failed = local.starts > starts + 1 || cx.now - since > RESTART_TIMEOUT;
                if has_restarted || has_failed { DonorState::ReadOnly } else { self }
            }
            DonorState::ReadOnly if lacks_replicas(local) => DonorState::ReadOnly,
            _ => self.watch_copy(cx, local),
        }
    }

    fn watch_copy(self, cx: &ServerContext, local: &Local) -> DonorState {
        let Some(bytes) = cx.served_copy_bytes else { return DonorState::Idle };
        let (previous_bytes, had_replicas, unblocked_at) = match self {
            DonorState::Copying { bytes, had_replicas, unblocked_at } => (bytes, had_replicas, unblocked_at),
            _ => (bytes, false, cx.now),
        };
        let had_replicas = had_replicas || !lacks_replicas(local);
        let clients_wait =
            local.server().is_some_and(|server| server.is_writable() && has_waiting_commits(server));
        // A replica that left during the copy may return before the copy stalls.
        let is_blocked =
            lacks_live_replicas(cx, local) && clients_wait && (!had_replicas || bytes == previous_bytes);
        let unblocked_at = if is_blocked { unblocked_at } else { cx.now };
        DonorState::Copying { bytes, had_replicas, unblocked_at }
    }

    fn is_copy_blocked(self, now: Instant) -> bool {
        matches!(self, DonorState::Copying { unblocked_at, .. } if now - unblocked_at > BLOCKED_TIMEOUT)
    }

    pub(super) fn is_restarting(self) -> bool {
        matches!(self, DonorState::Restarting { .. })
    }

    /// Returns whether the server must stay read-only, because new commits would block the copy again.
    pub(super) fn postpones_opening(self) -> bool {
        matches!(self, DonorState::Restarting { .. } | DonorState::ReadOnly)
    }
}

/// Returns whether fewer replicas are connected than a commit needs.
fn lacks_replicas(local: &Local) -> bool {
    let DesiredRole::Primary { acknowledgements, only_while_connected: false, .. } = local.role else {
        return false;
    };
    let source = local.server().and_then(|server| server.semi_sync_source);
    source.map_or(0, |source| source.clients) < acknowledgements
}

/// As [`lacks_replicas`], but also by the members' reports: the server counts the connection of a lost host until TCP
/// times out.
fn lacks_live_replicas(cx: &ServerContext, local: &Local) -> bool {
    let DesiredRole::Primary { acknowledgements, only_while_connected: false, .. } = local.role else {
        return false;
    };
    let reporting =
        cx.core.heard_reports().filter(|report| report.acknowledging && report.receives_from.is_some());
    lacks_replicas(local) || reporting.count() + cx.replicas_without_agent < acknowledgements as usize
}

/// Returns whether this leader serves a copy and cannot commit for lack of replicas. Ending the copy, by killing its
/// session or by stepping down, would only delay the promotion. A learner's copy counts too: voters queue behind it.
pub(super) fn depends_on_copy(cx: &ServerContext, local: &Local) -> bool {
    cx.served_copy_bytes.is_some()
        && local.server().is_some_and(is_semi_sync_source)
        && lacks_live_replicas(cx, local)
}

impl Server {
    /// Restarts a primary whose waiting commits block the copy that they depend on. Called in every turn.
    pub(crate) fn unblock_copy(&mut self, cx: &ServerContext, out: &mut Out) {
        self.donor = self.donor.next(cx, &self.local);
        if !self.donor.is_copy_blocked(cx.now) || self.restart_obstacle(cx).is_some() {
            return;
        }
        let Some(pid) = self.local.pid() else { return };
        self.donor = DonorState::Restarting { pid, starts: self.local.starts, since: cx.now };
        self.kill_mysqld(cx, out, "its commits wait for a replica, and they block the copy that rebuilds it");
    }

    /// Returns why the agent may not kill and restart mysqld to end its waiting commits.
    pub(super) fn restart_obstacle(&self, cx: &ServerContext) -> Option<&'static str> {
        let is_restarted = self.local.monitor && !cx.config.mysql.monitor_disabled;
        if cx.core.is_paused() || cx.in_maintenance {
            Some("the cluster is paused, or this node is in maintenance")
        } else if self.local.mysqld().is_none() || !is_restarted {
            Some(
                "the agent does not start it. Stop all writers, run xenoncli cluster pause, kill -9 and start mysqld, \
                 then run xenoncli cluster resume",
            )
        } else if self.history.known().is_some_and(|run| run.failed_disk.is_some()) {
            Some("a crash could lose commits, because one of its file systems has failed")
        } else if self.history.known().is_none_or(|run| lost_rows(run, cx.agent.boot.as_deref()).is_some()) {
            Some("a crash could lose commits; set innodb_flush_log_at_trx_commit=1")
        } else {
            self.fault_watch.faults.dir.is_lost().then_some("its data directory is missing")
        }
    }

    pub(super) fn donor_warning(&self, cx: &ServerContext) -> Option<Warning> {
        let text = if self.donor.postpones_opening() {
            "this server stays read-only until a rebuilt replica can acknowledge commits".to_owned()
        } else if self.donor.is_copy_blocked(cx.now) {
            format!(
                "waiting commits block the copy for a replica, and mysqld is not restarted to end them: {}",
                self.restart_obstacle(cx)?
            )
        } else {
            return None;
        };
        Some(Code::PromotionWaiting.warning(text).about("copy"))
    }
}
