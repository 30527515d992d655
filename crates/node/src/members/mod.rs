//! Tracks the other members: their addresses, unreachable agents and loss of quorum.

mod absent;
pub(crate) mod majority;
pub(crate) mod peers;
mod roster;

use crate::{Context, Out};
use absent::Absent;
use majority::MajorityWatch;
use roster::Roster;
use xenon_api::AgentDown;
use xenon_election::NodeId;
use xenon_gtid::Uuid;

#[derive(Default)]
pub(crate) struct Members {
    absent: Absent,
    majority: MajorityWatch,
    roster: Roster,
}

impl Members {
    /// Notes who is missing. Called in every turn.
    pub(crate) fn check(&mut self, cx: &Context, out: &mut Out) {
        self.absent.check(cx, out);
        self.majority.check(cx);
    }

    /// Writes the members file when they have changed. Called in every turn.
    pub(crate) fn write_roster(&mut self, cx: &Context, out: &mut Out) {
        self.roster.check(cx, out);
    }

    pub(crate) fn on_sources(&mut self, cx: &Context, own: Uuid, servers: Vec<(NodeId, Option<Uuid>)>) {
        self.absent.on_sources(cx, own, servers);
    }

    pub(crate) fn agents_down(&self) -> &[AgentDown] {
        self.absent.found()
    }
}
