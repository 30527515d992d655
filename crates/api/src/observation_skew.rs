//! Corrects the statuses of several nodes that were read one after the other.

use crate::NodeStatus;
use xenon_gtid::GtidSet;

/// Adds to the primary's GTID set those of its own transactions that replicas report. A replica that was observed later
/// would otherwise appear to be ahead.
pub fn correct_observation_skew<'a>(statuses: impl IntoIterator<Item = &'a mut NodeStatus>) {
    let mut statuses: Vec<_> = statuses.into_iter().collect();
    let Some(primary) = statuses.iter().position(|it| it.leads() && it.mysql.writable) else {
        return;
    };
    let primary = statuses.swap_remove(primary);
    let Some(own) = primary.mysql.server_uuid else { return };
    let follows = |it: &&&mut NodeStatus| {
        let source = it.mysql.replication.as_ref().map(|replication| &replication.source);
        it.view_id == primary.view_id && it.errant.is_empty() && source == Some(&primary.mysql.address)
    };
    let written = statuses.iter().filter(follows).fold(GtidSet::new(), |mut all, it| {
        all.union_with(&it.mysql.executed.only_uuid(&own));
        all
    });
    primary.mysql.executed.union_with(&written);
}
