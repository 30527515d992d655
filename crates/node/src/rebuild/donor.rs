//! W4, the donor's side: this node's data as a stream for a node that is being rebuilt.

use super::{Rebuild, bytes};
use crate::{Context, Out};
use xenon_api::{CopyMethod, EventKind};
use xenon_election::NodeId;

impl Rebuild {
    /// Whether a copy may be served: one at a time, since each reads all data from the disk that clients wait for.
    pub(crate) fn may_serve_copy(
        &mut self,
        cx: &Context,
        out: &mut Out,
        to: &NodeId,
        method: CopyMethod,
    ) -> Result<(), String> {
        if method == CopyMethod::Clone {
            return Err("CLONE runs between the servers, not through the agents".to_owned());
        }
        if let Some(phase) = self.phase() {
            return Err(format!("the donor is being rebuilt itself (phase {phase})"));
        }
        if self.backups.is_active() {
            return Err("the donor is making a backup; wait for it".to_owned());
        }
        if !cx.server.is_serving() {
            return Err("the donor's mysqld is unavailable".to_owned());
        }
        if std::mem::replace(&mut self.serves_copy, true) {
            return Err("the donor is already serving a copy to another node".to_owned());
        }
        let text = format!("serving a copy of the data to {to}, by {}", method.word());
        out.log(EventKind::Job, text);
        Ok(())
    }

    pub(crate) fn on_copy_served(&mut self, out: &mut Out, to: &NodeId, result: Result<u64, String>) {
        self.serves_copy = false;
        match result {
            Ok(count) => {
                out.log(EventKind::Job, format!("copy of the data served to {to}: {}", bytes(count)));
            }
            Err(why) => {
                out.log_warning(format!("copy of the data not served to {to}: {why}"));
            }
        }
    }
}
