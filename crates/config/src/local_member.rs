//! Finds this host's entry in `raft.members`, so that all nodes can share one file.

use crate::address::Endpoint;
use crate::environment::Environment;

/// The member list does not identify this node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LocalMemberError {
    /// No entry belongs to this host.
    #[error("no member has this host's name or one of its addresses")]
    None,
    /// At least these two entries belong to this host.
    #[error("both {0} and {1} belong to this host")]
    Several(Endpoint, Endpoint),
}

impl Environment {
    /// Returns the member that belongs to this host.
    ///
    /// # Errors
    /// No member does, or more than one.
    pub fn local_member(&self, members: &[Endpoint]) -> Result<Endpoint, LocalMemberError> {
        let hosts: Vec<&str> = members.iter().map(Endpoint::host).collect();
        let mut local =
            (self.local_hosts)(&hosts).into_iter().filter_map(|index| members.get(index)).cloned();
        match (local.next(), local.next()) {
            (Some(own), None) => Ok(own),
            (Some(first), Some(second)) => Err(LocalMemberError::Several(first, second)),
            (None, _) => Err(LocalMemberError::None),
        }
    }
}
