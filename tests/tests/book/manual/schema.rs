//! An editor that has the configuration's JSON schema accepts the manual's sample, and underlines mistakes.

#![allow(clippy::unwrap_used, reason = "a failed unwrap in a helper is a failed test")]

use serde_json::Value;
use xenon_config::schema;

/// Returns the schema violations, each with its path and keyword.
fn violations(text: &str) -> Vec<String> {
    let value = json5::from_str::<Value>(text).unwrap();
    let rules = jsonschema::validator_for(&schema()).unwrap();
    rules
        .iter_errors(&value)
        .map(|error| {
            let rule = error.schema_path().to_string();
            format!("{}: {}", error.instance_path(), rule.rsplit('/').next().unwrap_or_default())
        })
        .collect()
}

#[test]
fn editors_accept_good_files_and_underline_mistakes() {
    let sample = include_str!("../../../../docs/samples/xenon.json");
    for good in [
        sample,
        include_str!("../../../../crates/config/tests/files/by-hand.json"),
        include_str!("../../../../crates/config/tests/files/by-the-go-tool.json"),
        include_str!("../../../../crates/config/tests/files/operator.json"),
    ] {
        assert_eq!(violations(good), [""; 0], "{good}");
    }
    for (good, planted, where_) in [
        ("\"heartbeat-timeout\": 200", "\"heartbeat-timeout\": \"200\"", "/raft/heartbeat-timeout: pattern"),
        ("\"heartbeat-timeout\"", "\"heartbeat-timeuot\"", "/raft: additionalProperties"),
        ("\"port\": 3306", "\"port\": 33060000", "/mysql/port: maximum"),
        ("\"level\": \"INFO\"", "\"level\": \"LOUD\"", "/log/level: enum"),
        ("\"log\": {", "\"logs\": {", ": additionalProperties"),
    ] {
        assert!(sample.contains(good), "{good}");
        assert_eq!(violations(&sample.replacen(good, planted, 1)), [where_]);
    }
}
