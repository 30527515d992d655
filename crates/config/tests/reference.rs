//! Checks that the configuration reference, schema and sample match the code.
//!
//! Regenerate them with: XENON_UPDATE=1 cargo test -p xenon-config reference::

#![allow(clippy::unwrap_used, clippy::panic, reason = "a failed unwrap in a helper is a failed test")]

use serde_json::{Map, Value};
use std::path::{Path, PathBuf};
use xenon_config::{Config, InitOptions, Secret, explain, parse, schema, template};

const WRITE: &str = "XENON_UPDATE";

fn is_current(path: &str, text: &str) {
    let file: PathBuf = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path);
    if std::env::var_os(WRITE).is_some() {
        std::fs::write(&file, text).unwrap();
    }
    let there = std::fs::read_to_string(&file).unwrap_or_default();
    assert!(there == text, "{path} is old; write it anew: {WRITE}=1 cargo test -p xenon-config reference::");
}

fn section<'a>(schema: &'a Value, property: &Value) -> &'a Map<String, Value> {
    let reference = property["$ref"].as_str().unwrap().trim_start_matches('#');
    schema.pointer(reference).unwrap()["properties"].as_object().unwrap()
}

/// A cell of a table.
fn cell(text: &str) -> String {
    text.replace('|', "\\|")
}

fn default(name: &str, key: &Value, defaults: &Config) -> String {
    match &key["default"] {
        // The schema omits a secret that is not empty.
        Value::Null if name == "replication.passwd" => {
            format!("`\"{}\"`", defaults.replication.passwd.expose())
        }
        Value::Null => "–".to_owned(),
        Value::String(text) if text.is_empty() => "empty".to_owned(),
        other => format!("`{}`", cell(&other.to_string())),
    }
}

/// The key's description, without what the top of the page says of all keys, and with the words that it takes.
fn meaning(key: &Value) -> String {
    let text = key["description"].as_str().unwrap().replace(" Relative to the directory of xenon.json.", "");
    let words = key["enum"].as_array().or(key["items"]["enum"].as_array()).into_iter().flatten();
    let others: Vec<&str> = words.filter_map(Value::as_str).filter(|word| !text.contains(word)).collect();
    cell(&if others.is_empty() { text } else { format!("{text} Also: {}.", others.join(", ")) })
}

/// Returns the replacement, if any, for a key that only the Go tool uses.
fn instead(key: &Value) -> Option<&str> {
    let rest = key["description"].as_str()?.strip_prefix("Accepted from files of the Go tool")?;
    let rest = rest.trim_start_matches([',', ';', ' ']);
    Some(rest.strip_prefix("not used: ").unwrap_or(if rest.starts_with("not ") { "" } else { rest }))
}

fn reference() -> String {
    let schema = schema();
    let mut text = "\
# The configuration file

The agent reads `/etc/xenon/xenon.json`, or the file given with `xenon -c FILE`. The format is JSON5, which allows comments, trailing commas
and unquoted keys. The encoding is UTF-8, or UTF-16 with a byte order mark. No key is required. `xenoncli init` writes one ([a sample](../samples/xenon.json)), and editors can check it against
[xenon.schema.json](xenon.schema.json).

| the file contains | the agent |
|---|---|
| a key used as a comment: `\"_why\"`, `\"//\"`, `\"#\"`, `\"comment\"`, `\"port-note\"`, a sentence, non-Latin text | ignores it |
| an unknown key | starts, and warns in its log and in `xenoncli doctor` |
| a likely misspelling of a key that the Go tool never had (`server.secert`, `raft.witnes`) | does not start, because ignoring it could disable a safety setting |
| a key or a section that is given twice | takes the last one, and warns |
| an invalid value, or one of the wrong type | does not start |

The file holds passwords, so give it to the agent's user with mode 0600. Most changes take effect when the agent restarts.
[The cluster secret, passwords, certificates and tokens](../install/security.md#change-secrets) can be reloaded instead. `xenon --check FILE`
validates a file without changing anything. [Environment variables](../install/automation.md#one-configuration-for-all-nodes) can override every key.

Each value has the type of its default, but a key in milliseconds also takes [a duration](xenoncli.md#times-and-durations) such as
`\"5s\"`. Keys without a default take a string, except for `webhook.body`. Files that the sections `server`, `client`
and `webhook` name are relative to the directory of `xenon.json`.

<!-- Written from crates/config: XENON_UPDATE=1 cargo test -p xenon-config reference:: -->
"
    .to_owned();
    let defaults = parse("{}", Path::new("xenon.json")).unwrap();
    // In the order of the documentation, which a schema does not keep.
    let settings = explain(&defaults);
    let (mut last, mut replaced, mut accepted) = ("", String::new(), Vec::new());
    for setting in &settings {
        let (name, key) = setting.key.split_once('.').unwrap();
        let property = &schema["properties"][name];
        let value = &section(&schema, property)[key];
        match instead(value) {
            Some("") => accepted.push(format!("`{name}.{key}`")),
            Some(instead) => replaced += &format!("- `{name}.{key}`: {instead}\n"),
            None => {
                if name != last {
                    last = name;
                    text += &format!("\n## {name}\n\n| key | default | meaning |\n|---|---|---|\n");
                }
                text += &format!(
                    "| `{name}.{key}` | {} | {} |\n",
                    default(&setting.key, value, &defaults.config),
                    meaning(value)
                );
            }
        }
    }
    let sections = schema["properties"].as_object().unwrap().iter();
    let keys = sections.flat_map(|(name, property)| {
        let keys = section(&schema, property).iter();
        keys.filter(|(_, value)| value["deprecated"] == true).map(move |(key, _)| format!("`{name}.{key}`"))
    });
    accepted.extend(keys);
    accepted.sort();
    text += &format!(
        "\n## Accepted and not used\n\nKeys in files of the Go tool:\n\n{replaced}- {}.\n",
        accepted.join(", ")
    );
    text
}

#[test]
fn the_schema_is_current() {
    is_current("docs/reference/xenon.schema.json", &format!("{:#}\n", schema()));
}

#[test]
fn the_reference_is_current() {
    is_current("docs/reference/config.md", &reference());
}

#[test]
fn the_sample_is_current_and_loads() {
    let options = InitOptions {
        address: "10.0.0.1".to_owned(),
        name: Some("db1".parse().unwrap()),
        cluster_name: Some("shop".parse().unwrap()),
        socket: Some(PathBuf::from("/run/mysqld/mysqld.sock")),
        defaults_file: PathBuf::from("/etc/mysql/my.cnf"),
        datadir: Some(PathBuf::from("/var/lib/mysql")),
        admin: "xenon".to_owned(),
        admin_password: Secret::from("CHANGE ME"),
        repl_password: Secret::from("CHANGE ME, TOO"),
        secret: Secret::from("CHANGE ME: the same random text on every node"),
        ..InitOptions::default()
    };
    let text = template(&options);
    let loaded = parse(&text, Path::new("xenon.json")).unwrap_or_else(|findings| panic!("{findings}"));
    assert_eq!(loaded.config.raft.meta_datadir, Path::new("/var/lib/xenon"));
    is_current("docs/samples/xenon.json", &text);
}
