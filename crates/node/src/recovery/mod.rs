//! Recovery after a server crash: rewinding a former primary, rescuing its transactions and verifying the result.

mod cut;
pub(crate) mod gtid_reuse;
mod relay_logs;
pub(crate) mod rewind;
pub(crate) mod table_comparison;

use crate::{Comparison, Context, Out, Rescue};
use relay_logs::RelayLogs;
use rewind::CrashRecovery;
use table_comparison::Comparisons;
use xenon_api::{PROTOCOL_VERSION, StreamRequest, Wanted};
use xenon_election::{Election, Event, NodeId};
use xenon_gtid::{GtidSet, Uuid};

/// W2: the size limit of a rescue. A node that lacks more is rebuilt instead.
const RESCUE_BYTES_MAX: u64 = 256 << 20;

#[derive(Default)]
pub(crate) struct Recovery {
    crash: CrashRecovery,
    relay_logs: RelayLogs,
    comparisons: Comparisons,
}

/// A request from recovery to the server component or the election core.
pub(crate) enum ForRecovery {
    /// Show this activity in the status.
    ShowWork(String),
    /// Pass this event to the election core.
    Step(Event),
    /// Pass the event to the election core, and call [`Recovery::cut_tail`] once the record is saved.
    Cut(Option<Event>),
    /// The dead server has this `server_uuid` now.
    Renamed(Uuid),
}

impl Recovery {
    /// Compares tables with the leader's when that is due. Called in every turn.
    pub(crate) fn compare_tables(&mut self, cx: &Context, out: &mut Out) {
        self.comparisons.check(cx, out);
    }

    pub(crate) fn on_compared(&mut self, cx: &Context, out: &mut Out, result: Result<Comparison, String>) {
        self.comparisons.on_compared(cx, out, result);
    }

    /// Whether checksums may be computed for another node, as the leader.
    pub(crate) fn serve_checksums(&mut self, core: &Election) -> Result<(), String> {
        self.comparisons.serve(core)
    }

    pub(crate) fn on_checksums_served(&mut self) {
        self.comparisons.on_served();
    }

    /// Drops the table comparisons, because the data was replaced.
    pub(crate) fn on_rebuilt(&mut self) {
        self.comparisons.forget();
    }

    /// The warning about tables that differ.
    pub(crate) fn warning(&self, me: &NodeId) -> Option<String> {
        self.comparisons.warning(me)
    }
}

impl Rescue {
    pub(crate) fn new(cx: &Context, from: NodeId, lacks: GtidSet) -> Result<Rescue, String> {
        let server = cx.server.observed().ok_or("mysqld of this node does not answer")?;
        let cluster = cx.core.record().config.as_ref().map(|config| config.cluster).unwrap_or_default();
        let received = server.received();
        let what = Wanted::BinlogTail { received: received.clone(), bytes_max: RESCUE_BYTES_MAX };
        let me = cx.core.id().clone();
        let request = StreamRequest { version: PROTOCOL_VERSION, from: me, cluster, what };
        Ok(Rescue { from, request, received, lacks })
    }
}
