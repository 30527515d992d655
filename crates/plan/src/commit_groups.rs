//! MariaDB: one session waits for the acknowledgement of a whole commit group, and a client's `KILL` of that session
//! reports success to the rest of the group. The agent cannot prevent this. It detects it, and disconnects clients
//! while no replica can acknowledge.

use crate::observation::ServerState;
use crate::role::Seen;
use crate::step::{Plan, Step};
use crate::warning::{Code, Warning};

/// Time for a replica to reconnect before clients are disconnected. A receiver retries every second.
const RECONNECT_GRACE_MS: u64 = 2_000;
/// Time for which the status reports released commits.
const WARNING_MS: u64 = 600_000;

/// Watches the commits of one server process.
#[derive(Debug, Default)]
pub struct CommitGroupWatch {
    /// The server's counter at the previous observation, unless it could commit without a replica then. A new primary
    /// serves clients before it is observed again, so an observation from before its promotion counts, too.
    counter: Option<u64>,
    /// The number of recently released commits, and the time of the latest.
    released: Option<(u64, u64)>,
    stranded_since_ms: Option<u64>,
}

impl CommitGroupWatch {
    /// Takes an observation.
    pub fn on_observation(&mut self, now_ms: u64, server: &ServerState) {
        let commits_alone =
            server.semi_sync_source.is_some_and(|source| source.enabled && !source.wait_no_replica);
        let before =
            std::mem::replace(&mut self.counter, (!commits_alone).then_some(server.unacknowledged_commits));
        let count = before.map_or(0, |before| server.unacknowledged_commits.saturating_sub(before));
        if count > 0 && is_strict_primary(server) {
            self.released = Some((self.recently_released(now_ms).unwrap_or(0) + count, now_ms));
        }
        let waits = server.semi_sync_source.is_some_and(|source| source.waiting_sessions > 0);
        self.stranded_since_ms =
            (waits && has_no_replica(server)).then(|| self.stranded_since_ms.unwrap_or(now_ms));
    }

    /// Forgets the server process. The warning stays, because the end of the process may have lost those commits.
    pub fn on_process_change(&mut self) {
        *self = Self { released: self.released, ..Self::default() };
    }

    /// Returns whether commits have waited without a connected replica for longer than a reconnect takes.
    pub fn are_stranded(&self, now_ms: u64) -> bool {
        self.stranded_since_ms.is_some_and(|since| now_ms.saturating_sub(since) >= RECONNECT_GRACE_MS)
    }

    /// Returns the number of commits that recently ended without an acknowledgement.
    pub fn recently_released(&self, now_ms: u64) -> Option<u64> {
        self.released.filter(|(_, at)| now_ms.saturating_sub(*at) < WARNING_MS).map(|(count, _)| count)
    }
}

pub(crate) fn released_warning(count: u64) -> Warning {
    Code::UnacknowledgedCommits.warning(format!(
        "{count} commit(s) ended on this server without a replica's acknowledgement, probably after KILL or KILL QUERY \
         of a waiting session. Direct clients may have seen them succeed, and they are lost if the primary fails before \
         a replica receives them. Connect applications to the client port, and end sessions with KILL SOFT"
    ))
}

/// Takes the primary offline while its commits are stranded. Returns whether it must stay offline.
pub(crate) fn go_offline_if_stranded(server: &ServerState, seen: &Seen, plan: &mut Plan) -> bool {
    if !has_no_replica(server) || !seen.faults.commits_stranded {
        return false;
    }
    if !server.offline_mode {
        plan.push(
            Step::GoOffline,
            "no replica is connected, and a KILL would report waiting commits as successful",
        );
    }
    plan.warnings.push(Code::ClientsRefused.warning(
        "the primary refuses clients, because its commits wait and no replica is connected to acknowledge them. It \
         accepts clients again when a replica connects: start or repair one",
    ));
    true
}

/// Returns whether the server is an open MariaDB primary that never commits without an acknowledgement.
fn is_strict_primary(server: &ServerState) -> bool {
    server.waits_for_one
        && server.is_writable()
        && server.semi_sync_source.is_some_and(|source| source.enabled && source.wait_no_replica)
}

fn has_no_replica(server: &ServerState) -> bool {
    is_strict_primary(server) && server.semi_sync_source.is_some_and(|source| source.clients == 0)
}
