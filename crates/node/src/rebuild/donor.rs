//! W4, the donor's side: this node's data as a stream for a node that is being rebuilt.

use super::{Rebuild, bytes};
use crate::{Context, Out, StreamRefusal};
use xenon_api::{CopyMethod, EventKind};
use xenon_election::NodeId;
use xenon_plan::HostError;

impl Rebuild {
    /// Whether a copy may be served: one at a time, since each reads all data from the disk that clients wait for.
    pub(crate) fn may_serve_copy(
        &mut self,
        cx: &Context,
        out: &mut Out,
        to: &NodeId,
        method: CopyMethod,
    ) -> Result<(), StreamRefusal> {
        if method == CopyMethod::Clone {
            return Err(StreamRefusal::Clone);
        }
        if let Some(phase) = self.phase() {
            return Err(StreamRefusal::Rebuilding(phase.to_string()));
        }
        if self.backups.is_active() {
            return Err(StreamRefusal::BackingUp);
        }
        if !cx.server.is_serving() {
            return Err(StreamRefusal::ServerUnavailable);
        }
        if std::mem::replace(&mut self.serves_copy, true) {
            return Err(StreamRefusal::ServingCopy);
        }
        let text = format!("serving a copy of the data to {to}, by {}", method.word());
        out.log(EventKind::Job, text);
        Ok(())
    }

    pub(crate) fn on_copy_served(&mut self, out: &mut Out, to: &NodeId, result: Result<u64, HostError>) {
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
