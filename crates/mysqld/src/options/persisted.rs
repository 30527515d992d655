//! Corrects unsafe `SET PERSIST` values in `mysqld-auto.cnf`, which overrides the option file and the command line
//! (L5).
//!
//! A damaged or unknown file is an error. `--persisted-globals-load=OFF` is no remedy: mysqld still exits on a damaged
//! file (seen on 9.7.4), and would lose settings such as `gtid_mode`.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use serde_json::{Map, Value, json};
use xenon_host::replace_file;
use xenon_plan::{is_switched, startup_value};

use crate::StartError;

const FILE: &str = "mysqld-auto.cnf";
/// The server writes this file first, and prefers it after a crash before the rename.
const BACKUP: &str = "mysqld-auto.cnf.backup";
const BYTES_MAX: u64 = 16 << 20;
/// The group of dynamic variables, by format version. Version 2 came with 8.0.29.
const DYNAMIC: [(&str, &str); 2] = [("1", "mysql_server"), ("2", "mysql_dynamic_variables")];
/// Every server reads format version 1.
const EMPTY: &str = r#"{"Version": 1, "mysql_server": {}}"#;
/// The server accepts a timestamp only if it exceeds 32 bits.
const LONG_AGO_US: u64 = 1_500_000_000_000_000;

/// Corrects the values that would make the next start writable or discard relay logs. Returns the replaced values as
/// `name=value`. Blocking.
pub(crate) fn correct(data_dir: &Path) -> Result<Vec<String>, StartError> {
    // Like the server, fall back to the main file if the backup is missing or damaged.
    match correct_file(&data_dir.join(BACKUP), false) {
        Ok(Some(corrected)) => Ok(corrected),
        Ok(None) | Err(_) => Ok(correct_file(&data_dir.join(FILE), false)?.unwrap_or_default()),
    }
}

/// Corrects unsafe values and adds `read_only`, so that a start by any program is safe. Blocking.
pub fn persist_read_only(data_dir: &Path) -> Result<(), StartError> {
    correct_file(&data_dir.join(FILE), true).map(drop)
}

/// Returns a variable's persisted value. Blocking.
pub(crate) fn value(data_dir: &Path, name: &str) -> Option<String> {
    persisted_settings(data_dir).remove(name)
}

/// Returns the persisted variables of all groups, or none if the file cannot be read. Blocking.
pub fn persisted_settings(data_dir: &Path) -> BTreeMap<String, String> {
    fn collect(group: &Value, settings: &mut BTreeMap<String, String>) {
        for (name, entry) in group.as_object().into_iter().flatten() {
            match entry.get("Value").unwrap_or(entry).as_str() {
                Some(value) => _ = settings.insert(name.clone(), value.to_owned()),
                None => collect(entry, settings),
            }
        }
    }
    let text = read(&data_dir.join(FILE)).map(|(text, _)| text).unwrap_or_default();
    let mut settings = BTreeMap::new();
    collect(&serde_json::from_slice(&text).unwrap_or_default(), &mut settings);
    settings
}

/// Returns the replaced values, or `None` without a file. `adds` also adds `read_only`, creating the file if necessary.
fn correct_file(path: &Path, adds: bool) -> Result<Option<Vec<String>>, StartError> {
    let failed = |why: String| StartError::Persisted { path: path.to_owned(), why };
    let (text, like) = match read(path) {
        Ok((text, like)) => (text, Some(like)),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            if !adds {
                return Ok(None);
            }
            (EMPTY.as_bytes().to_vec(), path.parent().and_then(|dir| dir.metadata().ok()))
        }
        Err(error) => return Err(failed(error.to_string())),
    };
    let mut persisted: Map<String, Value> =
        serde_json::from_slice(&text).map_err(|error| failed(format!("it is damaged: {error}")))?;
    let mut corrected = Vec::new();
    correct_group(&mut persisted, &mut corrected);
    let added =
        adds && add_read_only(&mut persisted).ok_or_else(|| failed("its format is unknown".to_owned()))?;
    if !corrected.is_empty() || added {
        let text = serde_json::to_vec(&persisted).map_err(|error| failed(error.to_string()))?;
        replace_file(path, &text, like.as_ref()).map_err(|error| failed(error.to_string()))?;
    }
    Ok(Some(corrected))
}

fn read(path: &Path) -> std::io::Result<(Vec<u8>, std::fs::Metadata)> {
    let meta = std::fs::metadata(path)?;
    if !meta.is_file() || meta.len() > BYTES_MAX {
        return Err(std::io::Error::other("mysqld did not write this file"));
    }
    Ok((std::fs::read(path)?, meta))
}

/// Walks the nested groups, whose names vary by version. A variable is an object with a `Value`, or a string in the
/// earliest format.
fn correct_group(group: &mut Map<String, Value>, corrected: &mut Vec<String>) {
    for (name, entry) in group {
        match (startup_value(name), entry) {
            (Some(wanted), Value::Object(variable)) => {
                if let Some(value) = variable.get_mut("Value") {
                    correct_value(name, value, wanted, corrected);
                }
            }
            (Some(wanted), value) => correct_value(name, value, wanted, corrected),
            (None, Value::Object(group)) => correct_group(group, corrected),
            (None, _) => {}
        }
    }
}

fn correct_value(name: &str, value: &mut Value, wanted: &str, corrected: &mut Vec<String>) {
    let found = value.as_str().unwrap_or_default();
    if !is_switched(found, wanted) {
        corrected.push(format!("{name}={found}"));
        *value = wanted.into();
    }
}

/// Returns whether anything was added; `None` when the form is not known.
fn add_read_only(persisted: &mut Map<String, Value>) -> Option<bool> {
    let version = persisted.get("Version")?.to_string();
    let (_, group) = DYNAMIC.iter().find(|(known, _)| *known == version)?;
    let group = persisted.entry(*group).or_insert_with(|| json!({})).as_object_mut()?;
    let mut added = false;
    for name in ["super_read_only", "read_only"] {
        group.entry(name).or_insert_with(|| {
            added = true;
            json!({ "Value": "ON", "Metadata": { "Timestamp": LONG_AGO_US, "User": "", "Host": "" } })
        });
    }
    Some(added)
}

#[cfg(test)]
mod tests;
