//! Collects the planner's input from the server's components and the election core.

use super::Server;
use super::local::{Local, SESSIONS_GRACE};
use crate::ServerContext;
use std::time::Instant;
use xenon_config::Config;
use xenon_election::Election;
use xenon_plan::{OldSessions, Opening, OtherLeader, Process, ReplicationTls, Seen};

impl Server {
    /// Returns everything that a plan depends on, apart from the desired role.
    pub(crate) fn seen(&self, cx: &ServerContext) -> Seen {
        let local = &self.local;
        let members = cx.peers.account_members(cx.core);
        Seen {
            process: self.process_state(cx),
            server: local.server.clone(),
            health: local.health.verdict(),
            address: cx.address,
            replication_user: cx.config.replication.user.clone(),
            tls: replication_tls(cx.config),
            replication_ca: cx.config.replication.ssl_ca.as_ref().map(|ca| ca.display().to_string()),
            account_checked: local.account.is_checked(cx.now_ms(), &members),
            members,
            history_applied: local.leader_history.is_applied(),
            variables: local.variables,
            sessions: old_sessions(local, cx.now),
            kept_closed: self.history.was_kept_closed(),
            may_be_primary: self.may_be_primary(cx.core),
            other_leader: other_leader(cx.core),
            clients_first: local.yields_to_clients(cx.now),
            drain_timed_out: local.cannot_be_closed(cx.now),
            offline_is_ours: local.offline_is_ours,
            has_rejected_tail: self.history.has_rejected_tail(cx),
            reads_without_primary: cx.config.client.read_without_primary,
            harmless_elsewhere: cx.core.harmless_elsewhere(),
            harmless_here: self.harmless_here(cx),
            binlog_reset: self.binlog_reset(cx),
            may_repair_data: cx.core.may_repair_data(),
            applier_hold: self.until.hold(),
            restart_obstacle: self.restart_obstacle(cx),
            retry_due: local.threads_retry_at.is_none_or(|at| at <= cx.now),
            opening: opening(local, cx.core),
            alone: cx.core.has_the_only_data(),
            source_addresses: cx.peers.source_addresses(cx.core, &local.role),
            non_members: self.non_members.extra(),
            faults: self.faults().clone(),
        }
    }

    fn process_state(&self, cx: &ServerContext) -> Process {
        if self.local.is_running() {
            Process::Running
        } else if self.is_start_due(cx) {
            Process::StartDue
        } else {
            Process::Down
        }
    }

    /// Returns whether a plan should start a mysqld that is down.
    fn is_start_due(&self, cx: &ServerContext) -> bool {
        !cx.rebuild_holds_mysqld
            && self.restarts_mysqld(cx)
            && !self.local.is_in_transit()
            && self.next_start(cx.core).is_some_and(|at| at <= cx.now)
            && cx.is_recovered
            && !self.start_is_held(cx.now, cx.core)
    }

    /// Returns whether the server is the primary of the current term, or may be one from before the first election.
    fn may_be_primary(&self, core: &Election) -> bool {
        let is_primary_of_term = self.history.primary_in() == Some(core.record().term);
        let awaits_first_leader =
            core.leader().is_none() && core.config().is_some_and(|config| config.id.term == 0);
        is_primary_of_term || awaits_first_leader
    }
}

fn replication_tls(config: &Config) -> ReplicationTls {
    if !config.replication.ssl {
        ReplicationTls::Off
    } else if config.replication.ssl_fallback {
        ReplicationTls::Preferred
    } else {
        ReplicationTls::Required
    }
}

fn old_sessions(local: &Local, now: Instant) -> OldSessions {
    if local.sessions_killed {
        OldSessions::Gone
    } else if local.handing_over_since.is_some_and(|since| now - since < SESSIONS_GRACE) {
        OldSessions::InGracePeriod
    } else {
        OldSessions::Connected
    }
}

fn other_leader(core: &Election) -> OtherLeader {
    match core.followed() {
        None => OtherLeader::None,
        Some((_, leader)) if leader.applying.is_some() => OtherLeader::Applying,
        Some(_) => OtherLeader::Present,
    }
}

fn opening(local: &Local, core: &Election) -> Opening {
    if !core.opens_at_once() {
        Opening::AfterMarker
    } else if local.promoted == Some(core.record().term) {
        Opening::PrecededMarker
    } else {
        Opening::MayPrecedeMarker
    }
}
