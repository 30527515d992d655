//! `doctor`: checks that the next start of mysqld and of the agent would find the same data.

use crate::io::process;
use std::path::Path;
use xenon_api::Level;
use xenon_config::Config;
use xenon_diagnosis::doctor::Findings;
use xenon_mysqld::Defaults;

/// The scripts that restart a crashed server.
const WRAPPERS: [&str; 2] = ["mysqld_safe", "mariadbd-safe"];

/// `data_dir` and `pid` are those of the running server. Blocking.
pub(super) fn check(config: &Config, data_dir: Option<&Path>, pid: Option<u32>) -> Findings {
    let mut found = Findings::default();
    if let Some(text) = crate::boot::relative_meta_dir(config) {
        found.add("meta-datadir", Level::Warn, text, "write that absolute path into xenon.json");
    }
    if config.raft.witness {
        return found;
    }
    option_file(config, data_dir, &mut found);
    if let Some((name, parent)) = pid.filter(|_| !config.mysql.monitor_disabled).and_then(wrapper_of) {
        found.add(
            "mysqld-safe",
            Level::Error,
            format!("{name} (process {parent}) still watches mysqld: after a crash, it and the agent would each start a server"),
            format!("kill -KILL {parent}, which leaves mysqld running"),
        );
    }
    found
}

fn option_file(config: &Config, running: Option<&Path>, found: &mut Findings) {
    let check = "option-file";
    let file = config.mysql.defaults_file.display();
    // Where something else starts mysqld, only rebuilds, backups and the retention of binary logs depend on the file.
    let level = if config.mysql.monitor_disabled { Level::Warn } else { Level::Error };
    let named = match Defaults::of(&process::options(config)) {
        Ok(defaults) => defaults.data_dir(),
        Err(error) => {
            let hint = "correct the file, mysql.defaults-file or mysql.basedir before mysqld restarts";
            return found.add(check, level, format!("mysqld cannot read {file}: {error}"), hint);
        }
    };
    let resolved = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    match named.as_deref().zip(running) {
        Some((named, running)) if resolved(named) != resolved(running) => found.add(
            check,
            level,
            format!("{file} names the data directory {}, but mysqld runs on {}", named.display(), running.display()),
            "set datadir to that absolute path, or correct mysql.defaults-file: restarts and rebuilds follow the file",
        ),
        _ => found.ok(check, format!("mysqld can read {file}")),
    }
}

/// Returns the name and process ID of the server's parent, if that is one of the wrapper scripts.
fn wrapper_of(pid: u32) -> Option<(&'static str, u32)> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let parent: u32 = status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().parse().ok()?;
    let command = std::fs::read(format!("/proc/{parent}/cmdline")).ok()?;
    let command = String::from_utf8_lossy(&command);
    let name =
        WRAPPERS.into_iter().find(|name| command.split('\0').any(|word| Path::new(word).ends_with(name)))?;
    Some((name, parent))
}
