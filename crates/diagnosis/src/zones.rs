//! Checks that the voters would keep the cluster writable after the loss of any one zone.

use crate::cluster::voters;
use crate::failover::servers_needed;
use crate::{Cluster, Finding, State};
use std::collections::BTreeMap;
use xenon_api::{Code, MemberStatus, NodeStatus};

impl Cluster<'_> {
    /// Returns nothing unless a voter has a zone.
    pub(crate) fn zones(&self) -> Vec<Finding> {
        let Some(leader) = self.leader().filter(|leader| voters(leader).count() > 1) else {
            return Vec::new();
        };
        let mut zones: BTreeMap<&str, Vec<&MemberStatus>> = BTreeMap::new();
        let mut findings = Vec::new();
        for member in voters(leader) {
            let status = self.status(member.id.as_str());
            match status.map_or(&member.zone, |status| &status.zone) {
                Some(zone) => zones.entry(zone).or_default().push(member),
                None => findings.extend(status.map(|_| missing_zone(member))),
            }
        }
        if zones.is_empty() {
            return Vec::new();
        }
        findings.extend(zones.iter().filter_map(|(zone, members)| indispensable_zone(leader, zone, members)));
        findings
    }
}

fn missing_zone(member: &MemberStatus) -> Finding {
    let text =
        "server.zone is not set, so the loss of its zone is not checked; set it, and restart the agent";
    Finding::of_node(State::Attention, &member.id, Code::ZoneMissing.warning(text))
}

fn indispensable_zone(leader: &NodeStatus, zone: &str, lost: &[&MemberStatus]) -> Option<Finding> {
    let is_left = |member: &&MemberStatus| lost.iter().all(|it| it.id != member.id);
    let left: Vec<&MemberStatus> = voters(leader).filter(is_left).collect();
    let all = voters(leader).count();
    let servers = left.iter().filter(|member| !member.witness).count();
    let needed = servers_needed(leader);
    let result = if left.len() <= all / 2 {
        format!("{} of {all} voters, which is no majority", left.len())
    } else if servers < needed {
        format!("{servers} voting server(s), and commits need {needed}")
    } else {
        return None;
    };
    let text =
        format!("the loss of zone {zone:?} would leave {result}; spread the voters evenly over three zones");
    let nodes = lost.iter().map(|member| member.id.to_string()).collect();
    Some(Finding {
        nodes,
        ..Finding::of_cluster(State::Attention, Code::ZoneIndispensable.warning(text).about(zone))
    })
}
