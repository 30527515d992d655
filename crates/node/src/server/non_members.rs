//! L4: detects semi-sync replicas that acknowledge commits but are not voters.

use super::local::Local;
use super::observation::has_waiting_commits;
use crate::{Action, Out, Query, ServerContext};
use std::time::Instant;
use xenon_api::{Code, EventKind, Warning};
use xenon_plan::observation::ServerState;
use xenon_plan::{Acknowledgers, AcknowledgingList, AcknowledgingReplica, DesiredRole, NonMembers, SqlError};

/// The time in which a replica whose session was ended connects again. It tries every second.
const RECONNECT_MS: u64 = 1_500;

#[derive(Default)]
pub(crate) struct NonMemberWatch {
    watch: NonMembers,
    query_pending: bool,
    /// Commits cannot wait for more than one acknowledgement (MariaDB).
    waits_for_one: bool,
    /// When a former voter's session was last ended. The previous agent process may have done that just before time 0.
    former_ended_ms: u64,
}

impl NonMemberWatch {
    /// Returns how many more acknowledgements a commit needs because non-members send some.
    pub(super) fn extra(&self) -> u32 {
        if self.waits_for_one { 0 } else { self.watch.extra() }
    }

    /// Returns whether a former voter may be missing from the client count only because its session was ended.
    pub(super) fn awaits_reconnect(&self, now_ms: u64) -> bool {
        now_ms < self.former_ended_ms + RECONNECT_MS
    }

    pub(super) fn warning(&self) -> Option<Warning> {
        let danger =
            self.danger().map(|danger| Code::ForeignReplica.warning(danger.to_string()).about(danger.check));
        danger.or_else(|| self.watch.warning().map(|text| Code::ForeignReplica.warning(text)))
    }

    /// Reports that a non-voter's acknowledgement can replace a voter's, on servers that wait for only one.
    pub(super) fn danger(&self) -> Option<xenon_plan::UnsafeSetting> {
        if self.waits_for_one { self.watch.single_ack_danger() } else { None }
    }

    /// Queries the acknowledging replicas when a check is due.
    pub(super) fn on_observation(
        &mut self,
        cx: &ServerContext,
        local: &Local,
        out: &mut Out,
        state: &ServerState,
    ) {
        if !matches!(local.role, DesiredRole::Primary { acknowledgements: 1.., .. }) {
            self.watch = NonMembers::default();
            return;
        }
        if local.promoted.is_none() {
            return;
        }
        self.waits_for_one = state.waits_for_one;
        let is_due = self.watch.wants_list(cx.now_ms(), state)
            || self.watch.has_other_members(&acknowledgers(cx))
            || cx.core.keeps_old_wait() && has_waiting_commits(state);
        if self.query_pending || !is_due {
            return;
        }
        self.query_pending = true;
        out.act(Action::Query(Query::SemiSyncReplicas));
    }

    /// Returns whether the required acknowledgement count has changed. `has_unmanaged`: a member's server runs without its agent.
    pub(super) fn on_list(
        &mut self,
        cx: &ServerContext,
        local: &Local,
        out: &mut Out,
        began: Instant,
        result: Result<AcknowledgingList, SqlError>,
        has_unmanaged: bool,
    ) -> bool {
        self.query_pending = false;
        let Ok(mut list) = result else { return false };
        if began < local.started_at || !local.role_is_primary() {
            return false;
        }
        list.now_ms = cx.now_ms();
        let members = acknowledgers(cx);
        let clients = local.server().and_then(|server| server.semi_sync_source);
        let clients = clients.map_or(0, |source| source.clients);
        if self.waits_for_one {
            // MariaDB lists all replicas but only counts the semi-sync ones. Members are assumed to be among those.
            let is_member = |replica: &AcknowledgingReplica| members.known.contains(&replica.server_uuid);
            let connected = list.replicas.iter().filter(|replica| is_member(replica)).count();
            if usize::try_from(clients).unwrap_or(usize::MAX) <= connected {
                list.replicas.retain(is_member);
            }
        }
        let (servers, _) = cx.core.member_servers();
        self.watch.start_with(servers);
        // A server without an agent would reconnect and acknowledge before the next list, so it must be counted.
        let former =
            if has_unmanaged { Vec::new() } else { self.watch.take_former_members(&mut list, &members) };
        // Without the ended sessions, the count rises when such a server reconnects, and that causes a new list.
        let clients = clients.saturating_sub(u32::try_from(former.len()).unwrap_or(u32::MAX));
        if !former.is_empty() {
            self.former_ended_ms = list.now_ms;
            out.log(
                EventKind::Config,
                "ending the connection of a server that no longer acknowledges as a member",
            );
            out.act(Action::KillSessions { sessions: former, for_promotion: false });
        }
        let silent = cx.core.voters_that_hold_up_wait();
        let lingering = list.replicas.iter().filter(|replica| silent.contains(&replica.server_uuid));
        let lingering: Vec<u64> = lingering.map(|replica| replica.session).collect();
        if !lingering.is_empty() && !has_unmanaged {
            out.log(
                EventKind::Config,
                "ending the connection of a silent voter, which holds up a change of voters",
            );
            out.act(Action::KillSessions { sessions: lingering, for_promotion: false });
        }
        let held_by_enough = cx.core.held_by_enough();
        let previous_extra = self.extra();
        let ended = self.watch.on_list(&list, &members, &held_by_enough, clients);
        if !ended.is_empty() {
            out.log_warning("commits wait for a replica that is not a voter and does not acknowledge: its connection is ended",
            );
            out.act(Action::KillSessions { sessions: ended, for_promotion: false });
        }
        self.extra() != previous_extra
    }
}

fn acknowledgers(cx: &ServerContext) -> Acknowledgers {
    let (known, unknown) = cx.core.acknowledgers();
    Acknowledgers { known, unknown }
}
