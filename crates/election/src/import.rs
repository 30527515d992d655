//! M4 to M6: the part of an import that every leader must know, from the cutover on.

use crate::core::{Election, Out, Role};
use serde::{Deserialize, Serialize};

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

impl Election {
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
            if let Err(refused) = self.may_change_settings() {
                return out.refuse_with(refused);
            }
            next.import = stage;
            self.change_config(next, what, out);
        }
        out.answer(what);
    }
}
