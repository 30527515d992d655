//! `peers.json` of the Go tool: the member list that it kept under `raft.meta-datadir`.

use crate::address::{AddressError, Endpoint};
use crate::parse::TEXT_LIMIT_BYTES;
use crate::positions::places;
use crate::tree::{Node, Value};

/// The cluster membership that the Go tool stored.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GoToolPeers {
    /// The term; 0 when absent.
    pub view_id: u64,
    /// The version of the member list; 0 when absent.
    pub epoch_id: u64,
    /// Members that vote, this node included, each once.
    pub peers: Vec<Endpoint>,
    /// Members that only follow, each once.
    pub idle_peers: Vec<Endpoint>,
}

/// An error in importing a `peers.json`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GoToolPeersError {
    /// Not a JSON object.
    #[error("not a peers.json: {0}")]
    Syntax(String),
    /// A value has the wrong type.
    #[error("{key}: expected {expected}")]
    Type {
        /// The key, as the Go tool spells it.
        key: &'static str,
        /// The expected type.
        expected: &'static str,
    },
    /// A member's address is invalid.
    #[error("{key}: {error}")]
    Address {
        /// The key, as the Go tool spells it.
        key: &'static str,
        /// The parse error.
        error: AddressError,
    },
}

/// Reads a `peers.json`: ViewID, EpochID, Peers, IdlePeers, in any case as the Go tool did. The Kubernetes operator
/// wrote the lists alone; what is absent or null is 0 or empty. Other keys are ignored.
///
/// # Errors
/// See [`GoToolPeersError`].
pub fn go_tool_peers(text: &str) -> Result<GoToolPeers, GoToolPeersError> {
    let places = places(text);
    if text.len() > TEXT_LIMIT_BYTES || places.depth > 8 {
        return Err(GoToolPeersError::Syntax("too large or too deep".to_owned()));
    }
    let root = Node::parse(text, &places).map_err(|error| GoToolPeersError::Syntax(error.to_string()))?;
    let Value::Object(members) = root.value else {
        return Err(GoToolPeersError::Syntax(format!("expected an object, found {}", root.kind())));
    };
    let mut found = GoToolPeers::default();
    for member in &members {
        match member.key.to_ascii_lowercase().as_str() {
            "viewid" => found.view_id = number("ViewID", &member.node)?,
            "epochid" => found.epoch_id = number("EpochID", &member.node)?,
            "peers" => found.peers = list("Peers", &member.node)?,
            "idlepeers" => found.idle_peers = list("IdlePeers", &member.node)?,
            _ => {}
        }
    }
    Ok(found)
}

fn number(key: &'static str, node: &Node) -> Result<u64, GoToolPeersError> {
    match node.value {
        Value::Null => Ok(0),
        Value::Whole(number) => Ok(number),
        _ => Err(GoToolPeersError::Type { key, expected: "a whole number" }),
    }
}

fn list(key: &'static str, node: &Node) -> Result<Vec<Endpoint>, GoToolPeersError> {
    let items = match &node.value {
        Value::Null => return Ok(Vec::new()),
        Value::List(items) => items,
        _ => return Err(GoToolPeersError::Type { key, expected: "a list of addresses" }),
    };
    let mut endpoints: Vec<Endpoint> = Vec::new();
    for item in items {
        let Value::Text(text) = &item.value else {
            return Err(GoToolPeersError::Type { key, expected: "a list of addresses" });
        };
        let endpoint = text.trim().parse().map_err(|error| GoToolPeersError::Address { key, error })?;
        if !endpoints.contains(&endpoint) {
            endpoints.push(endpoint);
        }
    }
    Ok(endpoints)
}
