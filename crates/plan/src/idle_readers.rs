//! D2: while a client's commit can wait for a replica, the agent holds W semi-sync connections that never acknowledge.
//!
//! A MySQL server that shuts down reports success for its waiting commits once fewer than W semi-sync connections are
//! left. It ends those connections 8 s after the others (seen on 5.7.20 and 9.7.4), and the agent kills it before (D3).

use crate::observation::{SemiSyncSource, ServerState};
use crate::role::DesiredRole;

/// The idle readers that a server needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IdleReaders {
    /// The number of connections.
    pub count: u32,
    /// The binary log file that they should read, because the server cannot purge a file that is being read.
    pub file: String,
}

impl IdleReaders {
    /// Returns the readers for `server` in this role. `non_members` raises W (L4), and `held` is the last count.
    pub fn wanted(role: &DesiredRole, server: &ServerState, non_members: u32, held: u32) -> IdleReaders {
        let count = count(role, server, non_members, held);
        let file = if count > 0 { server.binlog_file.clone() } else { String::new() };
        IdleReaders { count, file }
    }
}

fn count(role: &DesiredRole, server: &ServerState, non_members: u32, held: u32) -> u32 {
    let Some(source) = &server.semi_sync_source else { return 0 };
    if !server.shutdown_releases_commits {
        return 0;
    }
    let planned = match role {
        DesiredRole::Unmanaged | DesiredRole::Stopped => return 0,
        // C5: commits would wait for the readers when the only replica has left.
        DesiredRole::Primary { only_while_connected: true, .. } => return 0,
        DesiredRole::Primary { acknowledgements: 0, .. } => return 0,
        // The observation can be older than the promotion, or than a rise of W.
        DesiredRole::Primary { acknowledgements, .. } => acknowledgements + non_members,
        _ => 0,
    };
    if server.is_writable() {
        return planned.max(strict_wait(source));
    }
    // A new reader would delay a marker (decision 22), but some clients' commits pass read_only (T1).
    if source.waiting_sessions > 0 { held } else { 0 }
}

/// Returns the acknowledgements that a commit waits for even if no replica is connected.
pub(crate) fn strict_wait(source: &SemiSyncSource) -> u32 {
    if source.enabled && source.wait_no_replica { source.wait_for_replicas } else { 0 }
}
