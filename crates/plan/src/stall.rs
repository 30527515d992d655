//! Detects replication that runs and makes no progress.
//!
//! Progress is measured against the transactions that were missing when the wait began. A server that applies newer
//! ones and leaves those out has stalled too.

use crate::observation::{ReceiverState, ServerState};
use crate::warning::{Code, Command, Warning};
use xenon_dialect::Dialect;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::without_deleted_domains;

/// Replication has stalled after this long without progress.
const STALLED_AFTER_MS: u64 = 30_000;

/// Watches the progress of one server's replication.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StallWatch(Option<Wait>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Wait {
    missing: GtidSet,
    /// The receiver's position, while none of the missing transactions has arrived. It moves during a large one.
    receiver_position: Option<u64>,
    since_ms: u64,
    observed_ms: u64,
}

impl StallWatch {
    /// Takes in an observation, with the GTID set of the leader if the server is its replica.
    pub fn on_observation(&mut self, now_ms: u64, server: &ServerState, leader: Option<&GtidSet>) {
        let before = self.0.take();
        // A stopped thread has its own warning, and a delay is intended.
        let Some(replication) =
            server.replication.as_ref().filter(|it| it.applier_running && it.delay_s == 0)
        else {
            return;
        };
        let mut wanted = replication.retrieved.clone();
        if let Some(leader) = leader
            && replication.receiver == ReceiverState::Running
        {
            wanted.union_with(&without_deleted_domains(leader, &server.executed));
        }
        let is_missing = |set: &GtidSet| !server.reaches(&server.executed, set);
        let earlier = before.as_ref().map(|wait| wait.missing.intersect(&wanted));
        let Some(target) = earlier.into_iter().chain([wanted]).find(is_missing) else { return };
        let missing = target.subtract(&server.executed);
        let awaits_receiver = missing.intersect(&replication.retrieved).is_empty();
        let receiver_position = awaits_receiver.then_some(replication.read_source_log_pos);
        let unchanged =
            before.filter(|it| it.missing == missing && it.receiver_position == receiver_position);
        let since_ms = unchanged.map_or(now_ms, |wait| wait.since_ms);
        self.0 = Some(Wait { missing, receiver_position, since_ms, observed_ms: now_ms });
    }

    /// Returns the warning for a stalled replica with the endpoint `node`.
    pub fn replica_warning(&self, node: &str) -> Option<Warning> {
        let (_, what) = self.stall()?;
        let rebuild = Command::Rebuild { node: node.to_owned() };
        let text = format!(
            "{what}. If SHOW PROCESSLIST there shows a long statement or a lock, wait or end the lock; otherwise run: \
             {rebuild}"
        );
        Some(Code::ReplicationStalled.warning(text).with_command(rebuild))
    }

    /// Returns the warning for a stalled promotion of `server`.
    pub fn promotion_warning(&self, server: &ServerState) -> Option<Warning> {
        let (missing, what) = self.stall()?;
        let kill = Command::KillServer;
        let mut text = format!(
            "{what}. If SHOW PROCESSLIST there shows the applier in a long statement, wait. If it hangs, run there: {kill}"
        );
        // The server refuses this statement for a transaction that the applier is executing.
        if Dialect::parse(&server.version).is_some_and(|it| it.can_add_to_gtid_purged()) {
            text.push_str(&format!(
                ". Only if it is idle because the binary log was reset there, declare them applied: SET GLOBAL \
                 gtid_purged = '+{missing}'"
            ));
        }
        Some(Code::ReplicationStalled.warning(text).with_command(kill))
    }

    /// Returns the missing transactions and a description, if replication has stalled.
    fn stall(&self) -> Option<(&GtidSet, String)> {
        let wait = self.0.as_ref()?;
        let waited_ms = wait.observed_ms.saturating_sub(wait.since_ms);
        if waited_ms < STALLED_AFTER_MS {
            return None;
        }
        let verb = if wait.receiver_position.is_some() { "received" } else { "applied" };
        let what = format!(
            "replication runs, but has {verb} none of the missing transactions for {} s",
            waited_ms / 1000
        );
        Some((&wait.missing, what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::Replication;
    use xenon_gtid::Uuid;

    fn range(first: u64, last: u64) -> GtidSet {
        let mut set = GtidSet::new();
        set.insert_range(Uuid::from_bytes([1; 16]), None, first, last);
        set
    }

    fn replica(executed: GtidSet, retrieved: GtidSet, read_source_log_pos: u64) -> ServerState {
        let replication = Replication {
            receiver: ReceiverState::Running,
            applier_running: true,
            retrieved,
            read_source_log_pos,
            ..Replication::default()
        };
        ServerState { executed, replication: Some(replication), ..ServerState::default() }
    }

    #[test]
    fn reports_only_replication_that_leaves_the_same_transactions_missing() {
        type Observation = fn(u64) -> ServerState;
        let table: [(&str, Observation, bool); 7] = [
            ("a stuck applier", |second| replica(range(1, 5), range(1, 10 + second), second), true),
            (
                "a hole below new transactions",
                |second| replica(range(28, 100 + second), range(1, 100 + second), second),
                true,
            ),
            ("a silent source", |_| replica(range(1, 5), range(1, 5), 4), true),
            ("a slow applier", |second| replica(range(1, 1 + second / 20), range(1, 100), 4), false),
            ("a large transaction in transit", |second| replica(range(1, 5), range(1, 5), second), false),
            ("an idle cluster", |_| replica(range(1, 100), range(1, 100), 4), false),
            (
                "a delayed replica",
                |_| {
                    let mut server = replica(range(1, 5), range(1, 100), 4);
                    server.replication.iter_mut().for_each(|it| it.delay_s = 3600);
                    server
                },
                false,
            ),
        ];
        for (name, observation, has_stalled) in table {
            let mut watch = StallWatch::default();
            for second in 0..60 {
                watch.on_observation(second * 1000, &observation(second), Some(&range(1, 100)));
                let is_reported = watch.replica_warning("db2:8801").is_some();
                assert_eq!(is_reported, has_stalled && second >= 30, "{name} after {second} s");
            }
        }
    }
}
