//! M4 to M6: the part of an import that every leader must know, from the cutover on.

use crate::core::{Election, Out, Role};
use crate::effect::Refused;
use crate::group::GroupConfig;
use crate::ids::NodeId;
use serde::{Deserialize, Serialize};
use xenon_gtid::Uuid;

/// Decides whether the cluster or the server that it was imported from, the *source*, may accept writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ImportStage {
    /// The cluster accepts writes, and the source replicates from it.
    CutOver,
    /// The cluster is closed for a revert, which can still be given up.
    Closing,
    /// The revert is decided. The source opens as soon as it has all transactions.
    Reverting,
    /// The source has been opened.
    Reverted,
}

impl ImportStage {
    /// Returns whether no leader may accept writes.
    pub fn is_closed(self) -> bool {
        self != ImportStage::CutOver
    }

    /// Returns whether `next` may follow. `None` ends the import, and opens the cluster.
    fn may_precede(self, next: Option<ImportStage>) -> bool {
        use ImportStage::{Closing, CutOver, Reverted, Reverting};
        matches!(
            (self, next),
            (CutOver, None | Some(Closing))
                | (Closing, Some(CutOver | Reverting))
                | (Reverting, Some(Reverted))
        )
    }
}

impl GroupConfig {
    /// Returns whether a node without a config must refuse this one. `import` names the import that it takes part in.
    pub fn is_refused_by_importer(&self, id: &NodeId, import: Option<Uuid>) -> bool {
        match import {
            // M1: the node's data belongs to the source until the cutover.
            Some(import) => self.cluster != import,
            // M4: the node has left the import, and the source may have been opened on that promise.
            None => self.import.is_some() && self.id.term == 0 && self.is_voter(id),
        }
    }
}

impl Election {
    /// M6: returns whether no leader may open.
    pub fn is_closed_by_import(&self) -> bool {
        self.import_stage().is_some_and(ImportStage::is_closed)
    }

    /// Returns the stage of the import, from the cutover until it is finished.
    pub fn import_stage(&self) -> Option<ImportStage> {
        self.config()?.import
    }

    /// M6: returns the stage if a majority has it, so that no leader with an older one can be elected (I7).
    pub fn settled_import_stage(&self) -> Option<ImportStage> {
        let Role::Leader(leader) = &self.role else { return None };
        self.import_stage().filter(|_| self.is_open_leader() && self.has_quorum(leader))
    }

    pub(crate) fn set_import_stage(&mut self, stage: Option<ImportStage>, out: &mut Out) {
        let Some(mut next) = self.record.config.clone() else {
            return out.refuse("this node belongs to no cluster", "see xenoncli status");
        };
        let what = match stage {
            None => "the import is finished",
            Some(ImportStage::CutOver) => "the revert is given up, and the cluster accepts writes again",
            Some(ImportStage::Closing) => "writes are closed for a revert of the import",
            Some(ImportStage::Reverting) => "the source of the import takes over again",
            Some(ImportStage::Reverted) => "the import is reverted",
        };
        if next.import != stage {
            if !next.import.is_some_and(|current| current.may_precede(stage)) {
                return out.refuse("the import is not at the stage for that", "see xenoncli status");
            }
            // T1: the target may open without a marker, and without having heard of the new stage.
            if self.is_handing_over() {
                return out
                    .refuse_with(Refused::transient("a handover is under way", "wait until it has ended"));
            }
            if let Err(refused) = self.may_change_settings() {
                return out.refuse_with(refused);
            }
            next.import = stage;
            self.change_config(next, what, out);
        }
        out.answer(what);
    }
}
