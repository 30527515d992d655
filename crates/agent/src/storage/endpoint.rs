//! Remembers the node's own endpoint. The record alone cannot distinguish a node that has a new address from one that
//! was removed from its cluster.

use std::path::Path;
use xenon_election::{NodeId, Record};

/// Name of the file in `raft.meta-datadir`.
const FILE: &str = "endpoint";

/// Returns the endpoint under which the record lists this node, if that is not `id`. Otherwise stores `id`.
pub(crate) fn former(directory: &Path, id: &NodeId, record: &Record) -> Option<NodeId> {
    let path = directory.join(FILE);
    let stored = std::fs::read_to_string(&path).ok().map(|text| NodeId::new(text.trim()));
    if stored.as_ref() == Some(id) {
        return None;
    }
    let is_member =
        |id: &NodeId| record.config.as_ref().is_some_and(|config| config.members.contains_key(id));
    let former = stored.filter(|stored| is_member(stored) && !is_member(id));
    // The file only improves a message, so a failure must not stop the agent.
    if former.is_none()
        && let Err(error) = std::fs::write(&path, format!("{id}\n"))
    {
        tracing::warn!("cannot write {}: {error}", path.display());
    }
    former
}
