//! What happens to the data of a server that died: cut back to what a newer leader has, fetched by whoever needs it,
//! compared.

pub(crate) mod compared;
pub(crate) mod numbers;
pub(crate) mod rewind;
pub(crate) mod torn_relay;

use xenon_api::StreamRequest;
use xenon_election::NodeId;
use xenon_gtid::GtidSet;

/// W2: what only a dead server has is to be fetched, and executed here.
#[derive(Debug, Clone)]
pub struct Rescue {
    /// The node whose agent has them.
    pub from: NodeId,
    /// The request to that agent.
    pub request: StreamRequest,
    /// received(n) here: executed before anything that comes after it.
    pub received: GtidSet,
    /// What the other node has and this one lacks.
    pub lacks: GtidSet,
}
