//! The node's part in an import. The agent copies and follows the source, and tells the node its status.
//!
//! The cutover and the revert are procedures behind [`ImportHost`], so the simulator runs them too.

mod cutover;
mod host;
mod way_back;

pub use cutover::{cut_over, reopen_after_failed_cutover};
pub use host::{ImportHost, ImportRule, ImportSource, OwnServer};
pub use way_back::{WayBack, leader_is_changing, prepare_finish, revert};

use crate::Context;
use xenon_api::{Code, ImportPhase, ImportStatus, Refusal, Verification, Warning};
use xenon_election::{ImportStage, Message, NodeId};
use xenon_gtid::Uuid;
use xenon_plan::disk::Disk;
use xenon_plan::observation::SourceAddress;

/// The state of the election that an import acts on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImportView {
    /// The node's cluster.
    pub cluster: Option<Uuid>,
    /// The stage in the node's config.
    pub stage: Option<ImportStage>,
    /// The node leads, and a majority has its config.
    pub is_settled: bool,
    /// The term, if the node leads and has its marker.
    pub leads_in: Option<u64>,
    /// The server from which the source should replicate instead of the primary (G6).
    pub relay: Option<SourceAddress>,
    /// The other members with data.
    pub members: Vec<NodeId>,
}

/// Continues whatever an earlier agent or leader has left undone. The driver calls it periodically, between commands.
pub async fn take_turn(host: &mut impl ImportHost, view: &ImportView) -> Result<(), Refusal> {
    reopen_after_failed_cutover(host).await?;
    way_back::lead(host, view).await
}

fn source_of(host: &impl ImportHost) -> SourceAddress {
    host.plan().source.address()
}

pub(crate) fn view(cx: &Context) -> ImportView {
    let core = cx.core;
    let relay = core.relay().and_then(|id| core.server_of(id));
    let members = core.config().into_iter().flat_map(|config| crate::purge::with_data(config, core.id()));
    ImportView {
        cluster: core.cluster(),
        stage: core.import_stage(),
        is_settled: core.settled_import_stage().is_some(),
        leads_in: core.is_open_leader().then(|| core.record().term),
        relay: relay.map(|(host, port)| SourceAddress { host: host.to_owned(), port }),
        members: members.cloned().collect(),
    }
}

/// M1, M4: returns whether the message would bring this node a first config that it must refuse.
pub(crate) fn refuses_config(cx: &Context, import: Option<&ImportStatus>, message: &Message) -> bool {
    let (Message::Offer { config } | Message::Heartbeat { members: Some(config), .. }) = message else {
        return false;
    };
    cx.core.config().is_none() && config.is_refused_by_importer(cx.core.id(), import.map(|it| it.id))
}

/// M5: returns the reason for keeping all binary logs. Writes matter more than the way back, so a short disk ends it.
pub(crate) fn holds_binlogs(cx: &Context, import: Option<&ImportStatus>) -> Option<String> {
    let import = import.filter(|it| it.has_way_back && !it.is_source_current)?;
    let is_needed = cx.core.import_stage().is_some_and(|stage| stage != ImportStage::Reverted);
    let is_short = matches!(cx.server.faults().disk, Disk::Low { .. } | Disk::Full);
    (is_needed && cx.leads() && !is_short)
        .then(|| format!("{}, the source of the import, lacks them", import.source))
}

pub(crate) fn warnings(cx: &Context, import: Option<&ImportStatus>) -> Vec<Warning> {
    let mut all = Vec::new();
    let source = import.map_or("its source", |it| it.source.as_str());
    if let Some(stage) = cx.core.import_stage().filter(|_| cx.leads()) {
        all.push(match stage {
            ImportStage::CutOver => Code::ImportUnfinished.warning(format!(
                "the import from {source} is not finished; when you no longer need that server: xenoncli import finish"
            )),
            ImportStage::Closing | ImportStage::Reverting => Code::ImportReverted
                .warning(format!("the import is being reverted, and {source} is about to take the writes")),
            ImportStage::Reverted => Code::ImportReverted.warning(format!(
                "the import was reverted: {source} takes the writes, and this cluster stays closed"
            )),
        });
    }
    let Some(import) = import else { return all };
    all.extend(import.problem.iter().chain(&import.warning).map(|text| Code::ImportStalled.warning(text)));
    all.extend(import.divergence.iter().map(|divergence| Code::ImportDiverged.warning(divergence)));
    if let (ImportPhase::Following, Some(Verification::Different { differences })) =
        (import.phase, &import.verification)
    {
        let text = format!(
            "{} table(s) or other object(s) differ from {source}; see: xenoncli import status",
            differences.len()
        );
        all.push(Code::ImportDiverged.warning(text));
    }
    all
}
