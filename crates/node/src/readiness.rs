//! Decides `/ready`. A rollout stops the next node when this one is ready, so the node must first be able to take over.
//! Load balancers drop a node that is not ready, so it then stays ready through lag and elections.

use crate::{Check, Context};
use std::time::{Duration, Instant};
use xenon_election::{NodeId, Standing};
use xenon_gtid::GtidSet;
use xenon_plan::observation::{ReceiverState, ServerState};

/// A replica has caught up if it reaches a position of its leader this soon. Servers are observed once a second.
const GOAL_TIMEOUT: Duration = Duration::from_secs(2);
/// T1: a leader does not hand over to a replica with this much lag.
const LAG_LIMIT_US: u64 = 1_000_000;
/// A ready node may be without a working role for this many election timeouts, or for `client.wait` if that is longer.
const GRACE_ELECTIONS: u32 = 10;
/// L4: the number of MariaDB servers that can vote.
const MARIADB_VOTERS_MAX: usize = 3;

pub(crate) struct Readiness {
    verdict: Check,
    /// The leader's position that the replica must reach, and the deadline for that.
    goal: Option<(GtidSet, Instant)>,
    /// The time at which the node last worked in its role.
    worked_at: Option<Instant>,
    /// This agent has run without a cluster, and has not been ready since.
    is_new: bool,
}

impl Readiness {
    pub(crate) fn new() -> Readiness {
        Readiness { verdict: Err("the agent is starting"), goal: None, worked_at: None, is_new: false }
    }

    pub(crate) fn verdict(&self) -> Check {
        self.verdict
    }

    /// Runs in every turn. A failure of `in_service` ends readiness at once, and one of `in_role` only when it lasts.
    pub(crate) fn update(&mut self, cx: &Context, in_service: Check, in_role: Check) {
        self.is_new = cx.core.config().is_none() || self.is_new && self.verdict.is_err();
        if in_role.is_ok() {
            self.worked_at = Some(cx.now);
        }
        let grace =
            (cx.clock.election() * GRACE_ELECTIONS).max(Duration::from_millis(cx.config.client.wait_ms));
        let stays_ready = self.verdict.is_ok() && self.worked_at.is_some_and(|at| cx.now - at <= grace);
        self.verdict = match stays_ready {
            true => in_service,
            false => in_service.and(in_role).and_then(|()| self.catch_up(cx)),
        };
    }

    fn catch_up(&mut self, cx: &Context) -> Check {
        if self.is_new && awaits_listed_voters(cx) {
            return Err("too few of the listed members vote yet");
        }
        if cx.config.raft.witness || cx.core.is_open_leader() {
            return Ok(());
        }
        let leader = cx.core.followed().filter(|(_, leader)| leader.open && leader.observation > 0);
        let (_, leader) = leader.ok_or("the leader is not open for writes yet")?;
        let server = cx.server.observed().ok_or("mysqld does not answer")?;
        let replication = server.replication.as_ref().filter(|it| it.receiver == ReceiverState::Running);
        let replication = replication.ok_or("its receiver is not connected")?;
        self.goal.take_if(|(_, deadline)| *deadline < cx.now);
        let (goal, _) = self.goal.get_or_insert_with(|| (leader.received.clone(), cx.now + GOAL_TIMEOUT));
        // A delayed replica never applies everything and never leads, but it may acknowledge.
        let is_delayed = replication.delay_s > 0;
        let has_caught_up = if is_delayed {
            server.reaches(&server.received(), goal)
        } else {
            let lags = replication.lag_us >= Some(LAG_LIMIT_US) && !server.unapplied().is_empty();
            !lags && server.reaches(&server.executed, goal)
        };
        if !has_caught_up {
            return Err("this node has not caught up with the primary yet");
        }
        if cx.core.record().possible_loss.is_some() {
            return Err("this node may lack transactions that it has acknowledged");
        }
        if is_delayed { Ok(()) } else { could_take_over(cx, server) }
    }
}

/// C7: a founder starts as the only voter, and its host cannot be replaced until the other listed nodes vote.
fn awaits_listed_voters(cx: &Context) -> bool {
    let Some(config) = cx.core.config().filter(|config| config.needs_every_voter()) else { return false };
    let mut standings = cx.config.raft.members.iter().map(|it| config.standing(&NodeId::new(it.to_string())));
    standings.any(|standing| matches!(standing, None | Some(Standing::Joining)))
}

/// Checks that the node has its vote and may lead, unless it is not meant to vote.
fn could_take_over(cx: &Context, server: &ServerState) -> Check {
    let config = cx.core.config().ok_or("this node belongs to no cluster")?;
    let votes_are_taken = server.waits_for_one && config.data_voters().count() >= MARIADB_VOTERS_MAX;
    match config.standing(cx.core.id()) {
        Some(Standing::Joining) if !votes_are_taken => Err("this node has no vote yet"),
        Some(Standing::Voter) if cx.core.unfit_server().is_some() => {
            Err("this node may not lead (see its status)")
        }
        Some(Standing::Voter) if !server.semi_sync_replica.is_some_and(|it| it.operational) => {
            Err("its server does not acknowledge commits yet")
        }
        _ => Ok(()),
    }
}
