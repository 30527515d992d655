//! The checks that work without this host's agent.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use xenon_api::{Finding, Level};
use xenon_election::NodeId;

fn finding(node: &NodeId, check: &str, level: Level, text: String, hint: &str) -> Finding {
    Finding { node: Some(node.clone()), check: check.to_owned(), level, text, hint: hint.to_owned() }
}

/// Checks this host's configuration file.
pub(super) fn local(node: &NodeId, path: &Path) -> Vec<Finding> {
    let mut found = Vec::new();
    let name = path.display();
    match std::fs::metadata(path) {
        Ok(meta) if meta.mode() & 0o077 == 0 => {
            found.push(finding(
                node,
                "config-file",
                Level::Ok,
                format!("{name} can be read by its owner only"),
                "",
            ));
        }
        Ok(meta) => {
            let text =
                format!("{name} holds passwords, and others can read it (mode {:03o})", meta.mode() & 0o777);
            found.push(finding(
                node,
                "config-file",
                Level::Error,
                text,
                "restrict it to its owner: chmod 600",
            ));
        }
        Err(error) => found.push(finding(
            node,
            "config-file",
            Level::Unknown,
            format!("{name}: {error}"),
            "name the file with -c FILE",
        )),
    }
    if let Ok(loaded) = xenon_config::load(path) {
        for warning in loaded.warnings.iter() {
            let text = loaded.warnings.line_of(warning);
            found.push(finding(
                node,
                "config",
                Level::Warn,
                text,
                "correct that key in the configuration file",
            ));
        }
    }
    found
}
