//! Records and reads the environment of hook commands.

use super::ADDRESS_TIMEOUT;
use anyhow::Result;
use std::collections::BTreeMap;
use xenon_testkit::Options;
use xenon_tests::Story;

/// Writes down its environment, and whether the address is here, in the node's directory.
pub(crate) const RECORDING_HOOK: &str =
    r#"{ echo "HERE=$(ip -o address | grep -c ' 10.77.0.100/')"; env | grep ^XENON_; echo; } >> hooks"#;

/// One run of a hook.
pub(crate) type HookEnvironment = BTreeMap<String, String>;

/// Gives all agents a command.
pub(crate) fn give(options: &mut Options, key: &str, value: impl Into<serde_json::Value>) {
    options.agent_keys.push(("raft".to_owned(), key.to_owned(), value.into()));
}

/// All runs on a node that are over, in their order.
pub(crate) fn told(story: &Story, node: usize) -> Vec<HookEnvironment> {
    let Ok(node) = story.cluster.node(node) else { return Vec::new() };
    let text = std::fs::read_to_string(node.dir.join("hooks")).unwrap_or_default();
    let mut runs: Vec<HookEnvironment> = text
        .split("\n\n")
        .map(|run| run.lines().filter_map(|line| line.split_once('=')))
        .map(|pairs| pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
        .collect();
    // Behind the last end.
    runs.pop();
    runs
}

/// Waits until so many start commands have run on a node, and gives what the last run of all was told.
pub(crate) async fn started(story: &Story, node: usize, times: usize) -> Result<HookEnvironment> {
    let what = format!("{times} run(s) of the start command on node{}", node + 1);
    let last = async || {
        let runs = told(story, node);
        let starts = runs.iter().filter(|run| run.get("XENON_EVENT").is_some_and(|event| event == "start"));
        (starts.count() == times).then(|| runs.last().cloned())?
    };
    Ok(story.cluster.wait_until(ADDRESS_TIMEOUT, &what, last).await?.value)
}
