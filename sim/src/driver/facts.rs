//! Describes a simulated server to agents that inspect it or want to copy it.

use crate::world::World;
use xenon_api::{
    CopyMethod, DataSummary, DonorFacts, FormationFacts, Reply, Response, ServerData, ToolFacts,
};
use xenon_node::Snapshot;

impl World {
    pub(super) fn formation_facts(&self, at: usize, snapshot: Snapshot) -> Reply {
        let Snapshot { never_led, founding, .. } = snapshot;
        let node = &self.nodes[at];
        let state = (!node.witness && node.mysqld.accepts_agent()).then(|| self.server_state(at));
        let server = state.map(|state| ServerData {
            uuid: state.server_uuid,
            received: state.received(),
            writable: state.is_writable(),
            is_replica: state.replication.is_some(),
            source: state.replication.and_then(|replication| replication.source_uuid),
            // Simulated servers have transactions, but no tables.
            holds: Some(DataSummary { tables: Some(Vec::new()), ..DataSummary::default() }),
        });
        let mut facts = FormationFacts { never_led, founding, server, ..FormationFacts::default() };
        (facts.wish.witness, facts.wish.idle) = (node.witness, node.idle);
        Reply::Ok(Response::Formation(Box::new(facts)))
    }
}

pub(super) fn donor_facts(known: DonorFacts) -> Reply {
    let tool =
        ToolFacts { method: CopyMethod::Mariabackup, version: Some(String::new()), lacks: String::new() };
    let logical = Some(Err("it is not simulated".to_owned()));
    Reply::Ok(Response::Donor(Box::new(DonorFacts { data_bytes: 1, tools: vec![tool], logical, ..known })))
}
