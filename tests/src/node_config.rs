//! Per-node configuration values.

use anyhow::{Context, Result};
use serde_json::Value;
use xenon_testkit::{LocalCluster, Node};

/// Sets `section.key` in every node's configuration file. Running agents are unaffected.
///
/// # Errors
/// A file cannot be parsed or written.
pub fn configure(cluster: &LocalCluster, key: &str, value: impl Fn(usize, &Node) -> Value) -> Result<()> {
    let (section, name) = key.split_once('.').context("section.key")?;
    for (index, node) in cluster.nodes().iter().enumerate() {
        let mut config: Value = serde_json::from_str(&std::fs::read_to_string(node.config())?)?;
        let keys = config.get_mut(section).and_then(Value::as_object_mut).context("no such section")?;
        keys.insert(name.to_owned(), value(index, node));
        std::fs::write(node.config(), config.to_string())?;
    }
    Ok(())
}
