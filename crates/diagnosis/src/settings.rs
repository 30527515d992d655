//! Finds the cluster-wide settings on which the members differ, as they do after a host was replaced or added.

use crate::{Cluster, Finding, State};
use std::collections::{BTreeMap, BTreeSet};
use xenon_api::{Code, NodeStatus, Warning};
use xenon_config::{Agreement, CLUSTER_WIDE_KEYS, ClusterWideKey};
use xenon_election::Standing;

impl Cluster<'_> {
    /// Compares the members that can become the primary.
    pub(crate) fn setting_differences(&self) -> Vec<Finding> {
        let servers: Vec<&NodeStatus> =
            self.statuses().filter(|it| self.may_serve(it) && !self.is_foreign(it)).collect();
        let mut findings = Vec::from_iter(servers.iter().filter_map(|status| missing_keys(status, &servers)));
        let compared = CLUSTER_WIDE_KEYS.iter().filter(|it| it.agreement == Agreement::Value);
        findings.extend(compared.filter_map(|it| differing_key(it.key, &servers)));
        let persisted = servers.iter().filter_map(|status| status.persisted_variables.as_ref());
        let names: BTreeSet<&String> = persisted.flat_map(BTreeMap::keys).collect();
        findings.extend(names.into_iter().filter_map(|name| differing_variable(name, &servers)));
        findings
    }

    /// Finds a node that lacks `backup.to`.
    pub(crate) fn missing_store(&self, status: &NodeStatus) -> Option<Warning> {
        if status.archive.is_some() {
            return None;
        }
        let mut archiving = self.statuses().filter(|it| it.archive.is_some());
        if status.leads() {
            let text = "archives nothing, although other members have a backup store; set backup.to there, and \
                        restart its agent";
            return archiving.next().is_some().then(|| Code::ArchiveFailing.warning(text));
        }
        let text = "has no backup store, so archiving stops if it becomes the primary; copy the primary's backup \
                    settings there, and restart its agent";
        (self.may_serve(status) && archiving.any(NodeStatus::leads))
            .then(|| Code::ArchiveFailing.warning(text))
    }

    /// Returns whether a node can become the primary, now or after the promotion of its site.
    fn may_serve(&self, status: &NodeStatus) -> bool {
        self.member(status.id.as_str()).is_some_and(|member| {
            !member.witness
                && (member.standby || matches!(member.standing, Standing::Voter | Standing::Joining))
        })
    }
}

/// An agent that does not report a key lacks nothing.
fn missing_keys(status: &NodeStatus, servers: &[&NodeStatus]) -> Option<Finding> {
    let is_missing = |it: &&ClusterWideKey| {
        let is_peer = |other: &NodeStatus| match it.agreement {
            Agreement::Presence => true,
            Agreement::PresenceInSite => other.site == status.site,
            Agreement::Value => false,
        };
        let is_set =
            |node: &NodeStatus| node.cluster_wide_settings.get(it.key).map(|value| !value.is_empty());
        is_set(status) == Some(false)
            && servers.iter().any(|other| is_peer(other) && is_set(other) == Some(true))
    };
    let keys: Vec<&str> = CLUSTER_WIDE_KEYS.iter().filter(is_missing).map(|it| it.key).collect();
    if keys.is_empty() {
        return None;
    }
    let keys = keys.join(", ");
    let text = format!(
        "lacks {keys}, which other members have; copy that from their xenon.json, and restart the agent"
    );
    Some(Finding::of_node(State::Attention, &status.id, Code::SettingsDiffer.warning(text).about(keys)))
}

fn differing_key(key: &str, servers: &[&NodeStatus]) -> Option<Finding> {
    let values = differing(servers, |status| status.cluster_wide_settings.get(key).map(String::as_str))?;
    Some(note(key, format!("{key} is {values}; set one value in every xenon.json, and restart the agents")))
}

/// `rolling set` reaches only the nodes that are members at the time.
fn differing_variable(name: &str, servers: &[&NodeStatus]) -> Option<Finding> {
    let values = differing(servers, |status| {
        Some(status.persisted_variables.as_ref()?.get(name).map_or("", String::as_str))
    })?;
    Some(note(
        name,
        format!("the persisted {name} is {values}; to set it everywhere: xenoncli rolling set {name}=VALUE"),
    ))
}

/// Lists each value with its nodes, unless all nodes that report one agree.
fn differing<'a>(
    servers: &[&'a NodeStatus],
    value_of: impl Fn(&'a NodeStatus) -> Option<&'a str>,
) -> Option<String> {
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for status in servers {
        if let Some(value) = value_of(status) {
            let value = if value.is_empty() { "not set" } else { value };
            nodes.entry(value).or_default().push(status.id.as_str());
        }
    }
    let values: Vec<String> =
        nodes.iter().map(|(value, nodes)| format!("{value} on {}", nodes.join(", "))).collect();
    (values.len() > 1).then(|| values.join(", but "))
}

/// Every value works, and hosts may differ on purpose, so this alerts nobody.
fn note(subject: &str, text: String) -> Finding {
    Finding::of_cluster(State::Healthy, Code::SettingsDiffer.warning(text).about(subject))
}
