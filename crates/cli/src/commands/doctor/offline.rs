//! The checks that work without this host's agent.

use std::path::Path;
use xenon_api::{Finding, Level};
use xenon_config::Exposure;
use xenon_election::NodeId;

fn finding(node: &NodeId, check: &str, level: Level, text: String, hint: &str) -> Finding {
    Finding { node: Some(node.clone()), check: check.to_owned(), level, text, hint: hint.to_owned() }
}

/// Checks this host's configuration file.
pub(super) fn local(node: &NodeId, path: &Path) -> Vec<Finding> {
    let name = path.display();
    let restrict = "restrict it to its owner: chmod 600";
    let (level, text, hint) = match xenon_config::exposure(path) {
        Ok(Exposure::OwnerOnly) => (Level::Ok, format!("{name} can be read by its owner only"), ""),
        Ok(Exposure::Harmless) => (Level::Ok, format!("{name} exposes no secret"), ""),
        Ok(Exposure::Readable(mode)) => (
            Level::Error,
            format!("{name} holds passwords, and others can read it (mode {mode:03o})"),
            restrict,
        ),
        Ok(Exposure::Writable(mode)) => {
            (Level::Error, format!("others can change {name} (mode {mode:03o})"), restrict)
        }
        Err(error) => (Level::Unknown, format!("{name}: {error}"), "name the file with -c FILE"),
    };
    let mut found = vec![finding(node, "config-file", level, text, hint)];
    if let Ok(loaded) = xenon_config::load_in(path, &crate::access::environment()) {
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
