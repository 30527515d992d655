//! F1: renews a replication connection that delivers neither events nor heartbeats.
//!
//! TCP doubles its pause between retransmissions, so after a partition a connection stays silent for up to as long
//! again. So does an attempt to connect. A connection that a firewall has forgotten never recovers.
//!
//! The receiver is restarted only after a login to the leader's server has succeeded. A MariaDB receiver that stops can
//! then end its old dump thread, which could otherwise block all new connections to the primary. A MySQL receiver that
//! connects to an unreachable source would be slow to stop for a vote.

use crate::observation::{ReceiverState, Replication, ServerState};
use crate::step::{Plan, Step};
use crate::warning::Code;
use xenon_gtid::GtidSet;

/// An idle source sends a heartbeat every second.
const SILENT_AFTER_MS: u64 = 1_500;
const REPORTED_AFTER_MS: u64 = 5_000;
/// The wait without a sign of a partition. One huge event in transit also looks like silence, and so does a source that
/// searches its binary log. The wait therefore doubles with each renewal, until a transaction arrives.
const PATIENCE_MS: u64 = 10_000;
const DOUBLINGS_MAX: u32 = 8;
/// No error yet, no connection (2002, 2003), or a lost one (2013). A restart would only hide any other error.
const NETWORK_ERRORS: [u32; 4] = [0, 2002, 2003, 2013];

/// The agent's own contact with the leader and its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contact {
    /// No leader is heard, or the last login to its server has failed.
    Lost,
    /// No login has ended yet.
    Untried,
    /// The last login has succeeded.
    LoggedIn {
        /// When that login began.
        began_ms: u64,
    },
}

/// Watches the connection of one receiver.
#[derive(Debug, Default)]
pub struct SilenceWatch {
    silence: Option<Silence>,
    retrieved: GtidSet,
    /// The restarts of a silent receiver since `retrieved` last changed.
    renewals: u32,
}

#[derive(Debug)]
struct Silence {
    position: u64,
    heartbeats: u64,
    since_ms: u64,
    lasted_ms: u64,
    /// The agent also lost contact during this silence.
    saw_partition: bool,
}

impl SilenceWatch {
    /// Takes an observation.
    pub fn on_observation(&mut self, now_ms: u64, server: &ServerState, contact: Contact) {
        let Some(replication) = server.replication.as_ref().filter(|it| depends_on_network(it)) else {
            self.silence = None;
            return;
        };
        if self.retrieved != replication.retrieved {
            *self = Self { retrieved: replication.retrieved.clone(), ..Self::default() };
        }
        let position = replication.read_source_log_pos;
        self.silence.take_if(|silence| silence.position != position);
        let Some(heartbeats) = replication.heartbeats else { return };
        self.silence.take_if(|silence| silence.heartbeats != heartbeats);
        let begun = Silence { position, heartbeats, since_ms: now_ms, lasted_ms: 0, saw_partition: false };
        let silence = self.silence.get_or_insert(begun);
        silence.lasted_ms = now_ms.saturating_sub(silence.since_ms);
        silence.saw_partition |= contact == Contact::Lost;
    }

    /// Records that the agent has started the receiver.
    pub fn on_receiver_started(&mut self) {
        if self
            .silence
            .take()
            .is_some_and(|silence| silence.lasted_ms >= PATIENCE_MS && !silence.saw_partition)
        {
            self.renewals = DOUBLINGS_MAX.min(self.renewals + 1);
        }
    }

    /// Returns whether a heartbeat is overdue.
    pub fn is_silent(&self) -> bool {
        self.silence.as_ref().is_some_and(|silence| silence.lasted_ms >= SILENT_AFTER_MS)
    }

    /// Adds the warning to a replica's plan, and the renewal if the plan has no other steps.
    pub fn extend_plan(&self, server: &ServerState, contact: Contact, plan: &mut Plan) {
        let (Some(silence), Some(replication)) = (&self.silence, &server.replication) else { return };
        // S3: MariaDB deletes its relay logs if the receiver starts while the applier is stopped.
        let keeps_relay_logs =
            !server.repoint_drops_relay_logs || replication.applier_running && !replication.has_until;
        let is_about_to_end = silence.saw_partition && contact != Contact::Lost && keeps_relay_logs;
        let looks_connected = replication.receiver == ReceiverState::Running;
        if silence.lasted_ms >= REPORTED_AFTER_MS && looks_connected && !is_about_to_end {
            plan.warnings.push(Code::SourceUnreachable.warning(
                "the replication connection is silent: neither transactions nor heartbeats arrive. It is renewed \
                 automatically; if this recurs, check the network and the firewalls between the servers",
            ));
        }
        if plan.is_empty() && keeps_relay_logs && self.is_renewal_due(silence, contact) {
            let why = "its connection is silent, although the leader's server accepts new ones";
            plan.push(Step::StopReceiver, why);
            plan.push(Step::StartReceiver, why);
        }
    }

    fn is_renewal_due(&self, silence: &Silence, contact: Contact) -> bool {
        let Contact::LoggedIn { began_ms } = contact else { return false };
        let patience_ms = if silence.saw_partition { SILENT_AFTER_MS } else { PATIENCE_MS << self.renewals };
        // Where all logins are slow, a receiver that began to connect first also finishes first.
        let is_overtaken = began_ms >= silence.since_ms + SILENT_AFTER_MS;
        is_overtaken && silence.lasted_ms >= patience_ms
    }
}

fn depends_on_network(replication: &Replication) -> bool {
    replication.receiver != ReceiverState::Stopped && NETWORK_ERRORS.contains(&replication.receiver_errno)
}
