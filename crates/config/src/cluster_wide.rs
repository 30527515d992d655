//! The keys that should not depend on which member is the primary. A replaced host does not inherit them.

use crate::config::Config;
use serde_json::Value;
use std::collections::BTreeMap;

/// The reported value of a key whose real value is not compared.
const SET: &str = "set";

/// What the members must agree on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Agreement {
    /// All have the key, or none. The value may name the host or hold a secret, so it never leaves the node.
    Presence,
    /// Like [`Agreement::Presence`], within each site, because a site has its own network.
    PresenceInSite,
    /// All have the same value, which is no secret.
    Value,
}

/// A key that the members compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterWideKey {
    /// `section.key`.
    pub key: &'static str,
    /// What is compared.
    pub agreement: Agreement,
    /// The keys that serve the same purpose, any of which counts as this one.
    alternatives: &'static [&'static str],
}

const fn key(
    key: &'static str,
    agreement: Agreement,
    alternatives: &'static [&'static str],
) -> ClusterWideKey {
    ClusterWideKey { key, agreement, alternatives }
}

/// All such keys. `backup.to` and `backup.keep` have findings of their own.
pub const CLUSTER_WIDE_KEYS: &[ClusterWideKey] = {
    use Agreement::{Presence, PresenceInSite, Value};
    &[
        key("failover.fence-command", Presence, &["mha.shutdown-script"]),
        key("failover.report-command", Presence, &["mha.report-script"]),
        key("webhook.url", Presence, &["webhook.url-file"]),
        key("webhook.token-file", Presence, &[]),
        key("backup.key-file", Presence, &[]),
        key("replication.ssl-ca", Presence, &[]),
        key("mysql.master-sysvars", Presence, &[]),
        key("address.service-address", PresenceInSite, &[]),
        key("raft.leader-start-command", PresenceInSite, &["mha.master-ip-failover-script"]),
        key("raft.leader-stop-command", PresenceInSite, &["mha.master-ip-failover-script"]),
        key("failover.on-fence-failure", Value, &[]),
        key("webhook.events", Value, &[]),
        key("raft.heartbeat-timeout", Value, &[]),
        key("raft.election-timeout", Value, &[]),
        key("raft.purge-binlog-disabled", Value, &[]),
        key("replication.ssl", Value, &[]),
        key("flow-control.enabled", Value, &[]),
        key("flow-control.target", Value, &[]),
        key("backup.every", Value, &[]),
        key("backup.at", Value, &[]),
        key("backup.drill-every", Value, &[]),
    ]
};

impl Config {
    /// Returns what this node reports for each of [`CLUSTER_WIDE_KEYS`]. An empty text stands for an absent key.
    pub fn cluster_wide_settings(&self) -> BTreeMap<String, String> {
        let all: BTreeMap<String, Value> = self.show().into_iter().collect();
        let text = |key: &str| all.get(key).map(text_of).unwrap_or_default();
        let reported = |it: &ClusterWideKey| {
            if it.agreement == Agreement::Value {
                return text(it.key);
            }
            let is_set = it.alternatives.iter().chain([&it.key]).any(|key| !text(key).is_empty());
            if is_set { SET.to_owned() } else { String::new() }
        };
        CLUSTER_WIDE_KEYS.iter().map(|it| (it.key.to_owned(), reported(it))).collect()
    }
}

/// Sorts a list, because its order has no meaning.
fn text_of(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) if text == "nop" => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            let mut items: Vec<String> = items.iter().map(text_of).collect();
            items.sort();
            items.join(" ")
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_exists_and_no_command_or_path_is_set_by_default() {
        let config = Config::default();
        let known: BTreeMap<String, Value> = config.show().into_iter().collect();
        let reported = config.cluster_wide_settings();
        for it in CLUSTER_WIDE_KEYS {
            assert!(it.alternatives.iter().chain([&it.key]).all(|key| known.contains_key(*key)), "{it:?}");
            assert!(it.agreement == Agreement::Value || reported[it.key].is_empty(), "{it:?}");
        }
    }

    #[test]
    fn commands_and_urls_do_not_leave_the_node() {
        let mut config = Config::default();
        config.failover.fence_command = "ipmitool -P hunter2 power off".into();
        config.webhook.url_file = Some("/etc/xenon/hunter2".into());
        let reported = config.cluster_wide_settings();
        assert_eq!(reported["failover.fence-command"], SET);
        assert_eq!(reported["webhook.url"], SET);
        assert_eq!(reported["raft.election-timeout"], "1000");
        assert!(!format!("{reported:?}").contains("hunter2"));
    }
}
