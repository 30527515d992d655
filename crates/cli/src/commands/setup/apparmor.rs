//! Extends the server's AppArmor profile, which allows only the package's own directories.

use super::STATE_DIR;
use super::system::run;
use crate::output::note;
use anyhow::{Context, Result};
use std::io::Write;
use std::path::Path;
use xenon_mysqld::Defaults;

const PROFILES: [&str; 3] = ["usr.sbin.mysqld", "usr.sbin.mariadbd", "mariadbd"];
const KERNEL_SWITCH: &str = "/sys/module/apparmor/parameters/enabled";
const DIRECTORY_OPTIONS: [&str; 5] = [
    "innodb_data_home_dir",
    "innodb_log_group_home_dir",
    "innodb_undo_directory",
    "aria_log_dir_path",
    "tmpdir",
];
/// The server appends numbers and extensions to these names.
const FILE_OPTIONS: [&str; 9] = [
    "log_bin",
    "log_bin_index",
    "relay_log",
    "relay_log_index",
    "log_error",
    "slow_query_log_file",
    "general_log_file",
    "socket",
    "pid_file",
];

/// Lets a confined mysqld use the paths of its options, and those of rebuilds and backups.
pub(super) async fn extend_profile(data_dir: &Path, defaults: &Defaults) -> Result<()> {
    let rules = rules(data_dir, |name| defaults.path(name));
    for program in PROFILES {
        let profile = format!("/etc/apparmor.d/{program}");
        let local = format!("/etc/apparmor.d/local/{program}");
        let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
        let present = read(&local);
        let missing: Vec<&str> =
            rules.iter().map(String::as_str).filter(|rule| !present.contains(rule)).collect();
        if missing.is_empty() || !read(&profile).contains(&format!("<local/{program}>")) {
            continue;
        }
        let file = std::fs::File::options().create(true).append(true).open(&local);
        file.and_then(|mut file| writeln!(file, "\n{}", missing.join("\n")))
            .with_context(|| format!("cannot write {local}"))?;
        note(&format!("allowed {STATE_DIR} and the server's paths in {local}"));
        // Packages install the profile even where the host has no AppArmor.
        if let Err(error) = run("apparmor_parser", &["-r", &profile]).await
            && is_enabled()
        {
            note(&format!("xenoncli: warning: {error:#}"));
        }
    }
    Ok(())
}

fn is_enabled() -> bool {
    std::fs::read_to_string(KERNEL_SWITCH).is_ok_and(|state| state.trim() == "Y")
}

fn rules<'a>(data_dir: &Path, option: impl Fn(&str) -> Option<&'a Path>) -> Vec<String> {
    let mut rules = vec![format!("{STATE_DIR}/** rwk,")];
    // A rebuild copies into a directory beside the data directory.
    rules.extend(pattern(data_dir).map(|dir| format!("\"{dir}{{,.xenon-*}}/{{,**}}\" rwk,")));
    let dirs = DIRECTORY_OPTIONS.into_iter().filter_map(|name| pattern(option(name)?));
    rules.extend(dirs.map(|dir| format!("\"{dir}/{{,**}}\" rwk,")));
    let files = FILE_OPTIONS.into_iter().filter_map(|name| pattern(option(name)?));
    rules.extend(files.map(|file| format!("\"{file}*\" rwk,")));
    rules
}

/// Escapes an absolute path. AppArmor matches paths after it has resolved their links.
fn pattern(path: &Path) -> Option<String> {
    let real =
        path.ancestors().find_map(|dir| Some(dir.canonicalize().ok()?.join(path.strip_prefix(dir).ok()?)));
    let text = real?.components().collect::<std::path::PathBuf>().into_os_string().into_string().ok()?;
    if !path.is_absolute() || text.contains(char::is_control) {
        return None;
    }
    let escape = |c: char| if "\\\"*?[]{}^".contains(c) { format!("\\{c}") } else { c.to_string() };
    Some(text.chars().map(escape).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allows_the_paths_of_the_options() {
        let option = |name: &str| match name {
            "log_bin" => Some(Path::new("/no such/[1]/binlog")),
            "relay_log" => Some(Path::new("relay")),
            "innodb_undo_directory" => Some(Path::new("/no-such-undo/")),
            _ => None,
        };
        let expected = [
            "/var/lib/xenon/** rwk,",
            r#""/no-such-disk/mysql{,.xenon-*}/{,**}" rwk,"#,
            r#""/no-such-undo/{,**}" rwk,"#,
            r#""/no such/\[1\]/binlog*" rwk,"#,
        ];
        assert_eq!(rules(Path::new("/no-such-disk/mysql"), option), expected);
    }
}
