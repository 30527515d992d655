//! Keeps the names of the logs when the host name changes (L5).
//!
//! By default the server names its logs after the host. Under another name it would begin new ones, and ignore the
//! acknowledged transactions in the old ones. A fixed name would have the same effect when another program starts it.

use std::path::Path;

use crate::Defaults;

const RELAY_SUFFIX: &str = "-relay-bin";

/// Returns the arguments that name the existing logs, where the options leave their names to the server.
pub(super) fn log_name_arguments(defaults: &Defaults, data_dir: &Path) -> Vec<String> {
    let mut arguments = Vec::new();
    if defaults.has("log_basename") {
        return arguments;
    }
    if defaults.path("relay_log").is_none() {
        let existing = newest_log(data_dir, |name| name.ends_with(RELAY_SUFFIX));
        // MariaDB reports its relay_log_index only if relay_log is set too (seen on 10.11).
        let name =
            existing.or_else(|| defaults.has("relay_log_index").then(|| format!("xenon{RELAY_SUFFIX}")));
        arguments.extend(name.map(|name| format!("--relay-log={name}")));
    }
    if defaults.has("log_bin") && defaults.path("log_bin").is_none() {
        let name = newest_log(data_dir, |name| name.ends_with("-bin") && !name.ends_with(RELAY_SUFFIX));
        arguments.extend(name.map(|name| format!("--log-bin={name}")));
    }
    arguments
}

/// Returns the base name of the matching log that was written last. Earlier host names may have left others.
fn newest_log(data_dir: &Path, matches: impl Fn(&str) -> bool) -> Option<String> {
    let logs = data_dir.read_dir().ok()?.flatten().filter_map(|entry| {
        let file = entry.file_name().into_string().ok()?;
        let (name, number) = file.split_once('.')?;
        if !matches(name) || number.parse::<u64>().is_err() {
            return None;
        }
        Some((entry.metadata().ok()?.modified().ok()?, name.to_owned()))
    });
    logs.max().map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{Duration, SystemTime};

    #[test]
    fn unnamed_logs_keep_their_latest_names() {
        let dir = tempfile::tempdir().expect("directory");
        let files = [
            "older-relay-bin.000009",
            "db1-bin.000001",
            "db1-relay-bin.000002",
            "db1-relay-bin-other.000001",
        ];
        for (second, name) in (0..).zip(files) {
            let file = std::fs::File::create(dir.path().join(name)).expect("file");
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(second)).expect("time");
        }
        for (options, expected) in [
            ("", &["--relay-log=db1-relay-bin"][..]),
            ("log-bin\nrelay-log=relay", &["--log-bin=db1-bin"]),
            ("log-bin=binlog\nrelay-log=relay", &[]),
        ] {
            let file = dir.path().join("my.cnf");
            std::fs::write(&file, format!("[mysqld]\n{options}\n")).expect("option file");
            let defaults = Defaults::read(&crate::process::test_mysqld(), &file, &[]).expect("options");
            assert_eq!(log_name_arguments(&defaults, dir.path()), expected, "{options}");
        }
    }
}
