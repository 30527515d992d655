//! What happens to the data of a server that died: cut back to what a newer leader has, fetched by whoever needs it,
//! compared.

pub(crate) mod compared;
mod cut;
pub(crate) mod numbers;
mod relay_logs;
pub(crate) mod rewind;

use xenon_api::{PROTOCOL_VERSION, StreamRequest, Wanted};
use xenon_election::NodeId;
use xenon_gtid::GtidSet;

use crate::{Context, Out};
use compared::{Comparison, Comparisons};
use relay_logs::RelayLogs;
use rewind::CrashRecovery;
use xenon_election::{Election, Event};
use xenon_gtid::Uuid;

/// W2: the most that is fetched, bytes. Whoever lacks more is rebuilt rather than waited for.
const RESCUE_BYTES_MAX: u64 = 256 << 20;

/// What is done about the data of a server that has died.
#[derive(Default)]
pub(crate) struct Recovery {
    crash: CrashRecovery,
    relay_logs: RelayLogs,
    comparisons: Comparisons,
}

/// What a recovery needs of the server and of the core.
pub(crate) enum ForRecovery {
    /// The status is to show this as what is being done.
    ShowWork(String),
    /// The core is to hear this.
    Step(Event),
    /// The core is to hear this, if anything; when its record is on disk, [`Recovery::cut_tail`] follows.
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

    /// Other data has taken the place of what was rewound.
    pub(crate) fn on_rebuilt(&mut self) {
        self.comparisons.forget();
    }

    /// The warning about tables that differ.
    pub(crate) fn warning(&self, me: &NodeId) -> Option<String> {
        self.comparisons.warning(me)
    }
}

/// W2: an order to fetch transactions from a voter that cannot lead, and to execute them here.
#[derive(Debug, Clone)]
pub struct Rescue {
    /// The node whose agent has them.
    pub from: NodeId,
    /// The request to that agent.
    pub request: StreamRequest,
    /// received(n) here: executed before anything that comes after it.
    pub received: GtidSet,
    /// What the other node has and this one lacks.
    pub lacks: GtidSet,
}

impl Rescue {
    /// W2: what is fetched, and from whom.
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
