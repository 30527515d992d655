//! Finds the readers of binary logs that are not adopted, and that a step would break.

use super::{GTID_MODE, ServerChange, ServerFacts, Step};
use crate::import::Risk;
use crate::readers::Reader;
use std::collections::BTreeSet;

/// The effect of a step on a reader, and the way to prepare the reader.
type Harm = (&'static str, &'static str);

const GTIDS: Harm = (
    "stops at the first GTID if its own gtid_mode is OFF",
    "on a replica, set gtid_mode to OFF_PERMISSIVE and then to ON_PERMISSIVE, also in its option file",
);
const ROWS: Harm = ("gets rows instead of statements", "on a replica, set binlog_format = ROW");
const RESET: Harm = ("loses its position when that log is reset", "point it at the primary");
const UNLOGGED: Harm = (
    "would miss the transactions between the switchover and the restart of that server",
    "stop it now, and afterwards let it continue from the new primary by its GTIDs",
);

/// Returns one risk for each such reader.
pub(super) fn risks(servers: &[ServerFacts], primary: &ServerFacts, steps: &[Step]) -> Vec<Risk> {
    let mut risks = Vec::new();
    for server in servers {
        let harms: BTreeSet<Harm> = steps.iter().filter_map(|step| harm_of(step, server, primary)).collect();
        if harms.is_empty() {
            continue;
        }
        let (effects, remedies): (Vec<_>, Vec<_>) = harms.into_iter().unzip();
        risks.extend(outside(server, servers).into_iter().map(|reader| Risk {
            name: reader.to_string(),
            what: format!("{reader} reads the binary log of {}, and {}", server.node, effects.join(", and ")),
            remedy: format!("prepare that reader: {}", remedies.join("; ")),
        }));
    }
    risks
}

fn harm_of(step: &Step, server: &ServerFacts, primary: &ServerFacts) -> Option<Harm> {
    let logs_applied = |name: &String| name == "log_slave_updates" || name == "log_replica_updates";
    match step {
        Step::Change(_, ServerChange::Set { name, .. }) if name == GTID_MODE => Some(GTIDS),
        Step::Change(_, ServerChange::Set { name, .. }) if name == "binlog_format" => Some(ROWS),
        Step::Change(node, ServerChange::ForgetLocalGtids) if *node == server.node => Some(RESET),
        Step::SwitchOver if server.node == primary.node && server.at_restart.iter().any(logs_applied) => {
            Some(UNLOGGED)
        }
        _ => None,
    }
}

/// Returns the readers of `server` that may be none of `servers`.
fn outside<'a>(server: &'a ServerFacts, servers: &[ServerFacts]) -> BTreeSet<&'a Reader> {
    let sessions = &server.log_sessions;
    let is_unlisted_replica = |other: &&ServerFacts| {
        let follows =
            other.channel.as_ref().is_some_and(|it| it.runs && it.source_uuid == Some(server.server_uuid));
        follows && sessions.iter().all(|session| session.server_uuid != Some(other.server_uuid))
    };
    let unidentified = sessions.iter().filter(|session| session.server_uuid.is_none()).count();
    let are_all_replicas = unidentified <= servers.iter().filter(is_unlisted_replica).count();
    let others = sessions.iter().filter(|session| match session.server_uuid {
        Some(uuid) => servers.iter().all(|other| other.server_uuid != uuid),
        None => !are_all_replicas,
    });
    others.map(|session| &session.reader).collect()
}
