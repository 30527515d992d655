//! The leader's view of the backlogs that voters report with their heartbeat replies.

use crate::Context;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_election::{NodeId, Report};
use xenon_plan::flow::{Backlog, Replica};

/// A voter that takes longer to receive the primary's transactions would lose an election, however little it has to
/// apply.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(5);

struct Voter {
    heard: Instant,
    backlog: Backlog,
    may_lead: bool,
    /// A number of transactions that the primary had at some time, and that the voter had not yet received then.
    awaited: (u64, Instant),
    /// The voter took too long to receive the previous such number.
    receives_late: bool,
}

#[derive(Default)]
pub(super) struct Voters(BTreeMap<NodeId, Voter>);

impl Voters {
    pub(super) fn on_report(&mut self, cx: &Context, id: &NodeId, report: &Report, backlog: Option<Backlog>) {
        let before = self.0.remove(id);
        let (Some(config), Some(position), Some(server), Some(backlog)) =
            (cx.core.config(), &report.position, cx.server.observed(), backlog)
        else {
            return;
        };
        if !config.is_voter(id) || report.stuck || report.receives_from.is_none() || !report.acknowledging {
            return;
        }
        let (mut awaited, was_late) =
            before.map_or(((0, cx.now), false), |it| (it.awaited, it.receives_late));
        let mut receives_late = cx.now > awaited.1 + RECEIVE_TIMEOUT;
        if position.data.only_uuid(&server.server_uuid).count() >= awaited.0 {
            awaited = (server.executed.only_uuid(&server.server_uuid).count(), cx.now);
        } else {
            receives_late |= was_late;
        }
        let may_lead = report.unfit.is_none() && config.priority(id) > 0;
        self.0.insert(id.clone(), Voter { heard: cx.now, backlog, may_lead, awaited, receives_late });
    }

    /// Returns the voters that could take part in a failover now.
    pub(super) fn replicas(&self, cx: &Context) -> Vec<Replica<&NodeId>> {
        let usable =
            self.0.iter().filter(|(_, it)| cx.now < it.heard + 2 * cx.clock.election() && !it.receives_late);
        usable.map(|(id, it)| Replica { id, backlog: it.backlog, may_lead: it.may_lead }).collect()
    }
}
