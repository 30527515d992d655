//! Authorizes other agents' requests for binlog tails, checksums and data copies.

use super::Node;
use crate::context::{context, server_context};
use crate::{Action, Caller, ServedStream, StreamRefusal};
use std::path::PathBuf;
use std::time::Duration;
use xenon_api::{EventKind, StreamRequest, Wanted};

impl Node {
    /// Decides whether a member gets the stream that it asks for. Only members of this node's own config or import get
    /// anything.
    pub(super) fn on_stream_request(&mut self, request: StreamRequest, caller: Caller) {
        let stream = self.stream(request);
        self.out.act(Action::Stream { caller, stream });
    }

    fn stream(&mut self, request: StreamRequest) -> Result<ServedStream, StreamRefusal> {
        let StreamRequest { from, cluster, what, .. } = request;
        let is_member = self.core.cluster() == Some(cluster) && self.core.has_member(&from);
        // M1: the nodes of an import copy from their founder before they have a cluster.
        let is_importing = self.core.config().is_none()
            && matches!(what, Wanted::Copy { .. })
            && self
                .import
                .as_ref()
                .is_some_and(|import| import.id == cluster && import.nodes.contains(&from));
        if !is_member && !is_importing {
            return Err(StreamRefusal::NotMember(from));
        }
        match what {
            Wanted::BinlogTail { received, bytes_max } => {
                let tail = self.server.serve_tail(&server_context!(self), received.clone(), bytes_max)?;
                let what = Wanted::BinlogTail { received, bytes_max };
                self.out.log(EventKind::Election, format!("{from} asks for {what}"));
                Ok(ServedStream::Tail(Box::new(tail)))
            }
            Wanted::Checksums { tables, is_requested } => {
                self.recovery.comparisons.serve(&self.core)?;
                Ok(ServedStream::Checksums { tables, is_requested })
            }
            Wanted::LockedChecksum { .. } if !self.core.is_open_leader() => Err(StreamRefusal::NotPrimary),
            Wanted::LockedChecksum { table, hold_ms, is_requested } => {
                Ok(ServedStream::LockedChecksum { table, hold: Duration::from_millis(hold_ms), is_requested })
            }
            Wanted::Copy { method, throttle_mib_s } => {
                self.rebuild.may_serve_copy(&context!(self), &mut self.out, &from, method)?;
                let server = self.server.observed();
                let data_dir = server.map(|server| PathBuf::from(&server.data_dir)).unwrap_or_default();
                Ok(ServedStream::Copy { to: from, method, throttle_mib_s, data_dir })
            }
        }
    }
}
