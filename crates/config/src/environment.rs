//! Overrides keys of the file with environment variables named `XENON_<SECTION>__<KEY>`.

use crate::config::Config;
use crate::finding::{Finding, Findings, Severity};
use crate::parse::DEPTH_LIMIT;
use crate::positions::{Positions, places};
use crate::suggest::nearest;
use crate::tree::{Member, Node, Value};
use std::ffi::OsString;

/// The inputs of a configuration besides its files. It has no `Debug`, because variables may hold secrets.
pub struct Environment {
    /// The names and values of all variables of the form `XENON_…__…`.
    pub overrides: Vec<(OsString, OsString)>,
    /// Returns the indexes of those host names and addresses that belong to this host.
    pub local_hosts: fn(&[&str]) -> Vec<usize>,
}

impl Default for Environment {
    fn default() -> Self {
        Environment { overrides: Vec::new(), local_hosts: |_| Vec::new() }
    }
}

/// Returns the name of the variable that overrides `section.key`.
pub fn variable_name(key: &str) -> String {
    format!("XENON_{}", key.replace('.', "__").replace('-', "_").to_ascii_uppercase())
}

/// Writes the overrides into the file's tree, so that they pass the same checks as the file's values.
pub(crate) fn apply(overrides: &[(OsString, OsString)], root: &mut Node, findings: &mut Findings) {
    let Value::Object(sections) = &mut root.value else { return };
    let defaults = Config::default().show();
    for (name, text) in overrides {
        let name = name.to_string_lossy();
        let Some((key, default)) = defaults.iter().find(|(key, _)| variable_name(key) == name) else {
            findings.push(unknown_variable(&name, defaults.iter().map(|(key, _)| key.as_str())));
            continue;
        };
        findings.overridden.insert(key.clone());
        match text.to_str().ok_or("is not UTF-8").and_then(|text| typed_value(key, default, text)) {
            Ok(value) => set(sections, key, value),
            Err(what) => findings.push(Finding::new(Severity::Error, None, key, what, "")),
        }
    }
}

/// A likely typo is an error, as in the file. Another name may belong to another program or version.
fn unknown_variable<'a>(name: &str, keys: impl Iterator<Item = &'a str> + Clone) -> Finding {
    let wanted = name.trim_start_matches("XENON_").replacen("__", ".", 1).replace('_', "-").to_lowercase();
    let name = name.escape_debug().to_string();
    let in_other_section = || keys.clone().find(|key| key.split('.').nth(1) == wanted.split('.').nth(1));
    let suggest = |key| format!("did you mean {}?", variable_name(key));
    match nearest(&wanted, keys.clone()) {
        Some(key) => Finding::new(Severity::Error, None, name, "unknown environment variable", suggest(key)),
        None => {
            let hint = in_other_section().map_or("the form is XENON_<SECTION>__<KEY>".to_owned(), suggest);
            Finding::new(Severity::Warning, None, name, "unknown environment variable, ignored", hint)
        }
    }
}

/// Converts the text to the type of the key's default. Errors never quote the text.
fn typed_value(key: &str, default: &serde_json::Value, text: &str) -> Result<Value, &'static str> {
    use serde_json::Value::{Array, Bool, Number};
    let trimmed = text.trim();
    match default {
        Bool(_) => trimmed.to_ascii_lowercase().parse().map(Value::Bool).or(Err("must be true or false")),
        // The key decides whether it accepts a duration.
        Number(_) if crate::period::parse_ms(trimmed).is_some() => Ok(Value::Text(trimmed.to_owned())),
        Number(_) => trimmed.parse().map(Value::Whole).or(Err("must be a whole number, or a duration")),
        // A comma-separated list may also begin with a bracket: [fd00::1]:8801.
        Array(_) if trimmed.starts_with('[') && (trimmed.ends_with(']') || !trimmed.contains("]:")) => {
            json(trimmed)
        }
        Array(_) => {
            let items = trimmed.split(',').map(str::trim).filter(|item| !item.is_empty());
            Ok(Value::List(items.map(|item| node(Value::Text(item.to_owned()))).collect()))
        }
        _ if key == "webhook.body" && !trimmed.is_empty() => json(trimmed),
        // A secret must be the same whether it is mounted as a file or passed as a variable.
        _ => Ok(Value::Text(text.trim_end_matches(['\n', '\r']).to_owned())),
    }
}

fn json(text: &str) -> Result<Value, &'static str> {
    if places(text).depth > DEPTH_LIMIT {
        return Err("is nested too deeply");
    }
    Node::parse(text, &Positions::default()).map(|node| node.value).or(Err("is not valid JSON"))
}

/// Replaces a key. A secret also replaces its other form in the file: `passwd` replaces `passwd-file`, and the reverse.
fn set(sections: &mut Vec<Member>, path: &str, value: Value) {
    let Some((section, key)) = path.split_once('.') else { return };
    let is_section =
        |member: &Member| member.key.eq_ignore_ascii_case(section) && member.node.value != Value::Null;
    if !sections.iter().any(is_section) {
        sections.push(member(section, Value::Object(Vec::new())));
    }
    let last = sections.iter_mut().rfind(|member| is_section(member));
    let Some(Value::Object(members)) = last.map(|member| &mut member.node.value) else { return };
    members.retain(|member| !member.key.eq_ignore_ascii_case(key));
    if value != Value::Text(String::new()) {
        let other_form = key.strip_suffix("-file").map_or_else(|| format!("{key}-file"), str::to_owned);
        // A member without a place is another override. It stays, so that the conflict is reported.
        members.retain(|member| member.place.is_none() || !member.key.eq_ignore_ascii_case(&other_form));
    }
    members.push(member(key, value));
}

fn member(key: &str, value: Value) -> Member {
    Member { key: key.to_owned(), place: None, node: node(value) }
}

fn node(value: Value) -> Node {
    Node { value, place: None }
}
