//! Finds the server packages that apt or dpkg is about to change.

use super::system::run;
use anyhow::{Context, Result};
use rustix::process::Pid;
use std::path::{Path, PathBuf};
use xenon_dialect::Dialect;
use xenon_host::read_stat;

/// A package that has the server's program, or scripts that start or stop it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ServerPackage {
    pub(super) name: String,
    version: String,
    /// `None` for a package that is unpacked already.
    pub(super) file: Option<PathBuf>,
}

impl ServerPackage {
    fn new(name: &str, version: &str, file: Option<PathBuf>) -> Option<Self> {
        is_server(name).then(|| Self { name: name.to_owned(), version: version.to_owned(), file })
    }

    /// Returns the version as the server would report it, such as `11.8.9-MariaDB` for `1:11.8.9+ds-0`.
    pub(super) fn server_version(&self) -> String {
        let upstream = self.version.split_once(':').map_or(self.version.as_str(), |(_epoch, rest)| rest);
        let numbers = upstream.split(|c: char| !c.is_ascii_digit() && c != '.').next().unwrap_or_default();
        let suffix = if self.name.starts_with("mariadb") { "-MariaDB" } else { "" };
        format!("{numbers}{suffix}")
    }

    pub(super) fn dialect(&self) -> Option<Dialect> {
        Dialect::parse(&self.server_version())
    }
}

fn is_server(name: &str) -> bool {
    const NAMES: [&str; 5] = [
        "mysql-server",
        "mysql-community-server",
        "mysql-commercial-server",
        "percona-server-server",
        "mariadb-server",
    ];
    let without_series =
        name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.').trim_end_matches('-');
    NAMES.contains(&without_series.strip_suffix("-core").unwrap_or(without_series))
}

/// Returns whether the scripts of these packages run mysqld on its data, as Debian's and Ubuntu's `mysql-server` do. Oracle's
/// package of that name is empty, and comes with one of its own.
pub(super) fn scripts_run_server(packages: &[ServerPackage]) -> bool {
    packages.iter().all(|package| package.name.starts_with("mysql-server"))
}

/// Returns the server packages among these files, and those that an earlier run has left unconfigured.
pub(super) async fn changed_by(files: Vec<PathBuf>) -> Result<Vec<ServerPackage>> {
    let mut packages = Vec::new();
    for file in files {
        let path = file.to_string_lossy().into_owned();
        // dpkg itself reports a file that is no package.
        let Ok(fields) = run("dpkg-deb", &["--show", "--", &path]).await else { continue };
        let (name, version) = fields.split_once('\t').unwrap_or_default();
        packages.extend(ServerPackage::new(name, version, Some(file)));
    }
    Ok(packages)
}

/// Returns the server packages whose scripts have yet to configure them.
pub(super) async fn unconfigured() -> Result<Vec<ServerPackage>> {
    in_states(&["unpacked", "half-configured"]).await
}

/// Returns the server packages whose installation has begun and not ended.
pub(super) async fn unfinished() -> Result<Vec<ServerPackage>> {
    in_states(&["half-installed", "unpacked", "half-configured"]).await
}

async fn in_states(states: &[&str]) -> Result<Vec<ServerPackage>> {
    let format = "--showformat=${db:Status-Status}\t${Package}\t${Version}\n";
    let listed = run("dpkg-query", &["--show", format]).await?;
    let package = |line: &str| match line.split('\t').collect::<Vec<_>>()[..] {
        [state, name, version] if states.contains(&state) => ServerPackage::new(name, version, None),
        _ => None,
    };
    Ok(listed.lines().filter_map(package).collect())
}

/// The process of apt or dpkg that has called a hook.
pub(super) struct Manager {
    pid: Pid,
    start_ticks: u64,
}

impl Manager {
    pub(super) fn of_process(pid: i32) -> Result<Self> {
        let pid = Pid::from_raw(pid.max(0)).context("the package manager's process ID is not valid")?;
        let stat = read_stat(pid).context("the package manager has ended")?;
        Ok(Self { pid, start_ticks: stat.start_ticks })
    }

    /// A hook outlives a package manager that is killed.
    pub(super) fn is_running(&self) -> bool {
        read_stat(self.pid).is_some_and(|stat| stat.start_ticks == self.start_ticks && !stat.is_exiting())
    }
}

/// The actions of a run of dpkg, according to its command line.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct DpkgRun {
    /// The files and directories with the packages that it unpacks.
    pub(super) operands: Vec<PathBuf>,
    /// The run configures packages that are unpacked already.
    pub(super) configures: bool,
}

impl DpkgRun {
    /// dpkg tells its hooks only the action, so this reads the arguments of the process.
    pub(super) fn of_process(pid: i32) -> Result<Self> {
        let path = format!("/proc/{pid}/cmdline");
        let line = std::fs::read(&path).with_context(|| format!("cannot read {path}"))?;
        let line = String::from_utf8_lossy(&line);
        Ok(Self::parse(&line.split_terminator('\0').skip(1).collect::<Vec<_>>()))
    }

    fn parse(arguments: &[&str]) -> Self {
        const ELSEWHERE: [&str; 6] =
            ["--root", "--instdir", "--admindir", "--no-act", "--dry-run", "--simulate"];
        if arguments.iter().any(|argument| ELSEWHERE.iter().any(|option| argument.starts_with(option))) {
            return Self::default();
        }
        let configures = arguments.contains(&"--configure");
        let operands = arguments.iter().filter(|argument| !argument.starts_with('-'));
        Self { operands: operands.map(PathBuf::from).collect(), configures }
    }

    /// Returns the package files, with those in the directories of `--recursive`.
    pub(super) fn files(&self) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for operand in &self.operands {
            collect(operand, &mut files);
        }
        files
    }
}

fn collect(path: &Path, files: &mut Vec<PathBuf>) {
    if path.is_file() {
        return files.push(path.to_owned());
    }
    for entry in std::fs::read_dir(path).into_iter().flatten().flatten() {
        let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if is_dir || entry.path().extension().is_some_and(|extension| extension == "deb") {
            collect(&entry.path(), files);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognises_the_servers_of_each_vendor() {
        for (name, version, expected) in [
            ("mysql-server", "9.7.4-2", Some("9.7.4")),
            ("mysql-server-8.0", "8.0.39-0ubuntu0.24.04.2", Some("8.0.39")),
            ("mysql-server-core-8.0", "8.0.39-0ubuntu0.24.04.2", Some("8.0.39")),
            ("mysql-community-server-core", "8.4.3-1debian12", Some("8.4.3")),
            ("percona-server-server", "8.0.36-28-1.bookworm", Some("8.0.36")),
            ("percona-server-server-5.7", "5.7.44-48-1.bookworm", Some("5.7.44")),
            ("mariadb-server-core", "1:11.8.9+ds-0+deb13u1", Some("11.8.9-MariaDB")),
            ("mariadb-server-10.6", "1:10.6.18-0ubuntu0.22.04.1", Some("10.6.18-MariaDB")),
            ("mysql-client", "9.7.4-2", None),
            ("default-mysql-server", "1.1.0", None),
            ("mariadb-server-compat", "1:11.8.9-0", None),
        ] {
            let found = ServerPackage::new(name, version, None).map(|package| package.server_version());
            assert_eq!(found.as_deref(), expected, "{name}");
        }
    }

    #[test]
    fn ignores_a_dpkg_that_changes_nothing_here() {
        assert_eq!(DpkgRun::parse(&["-i", "a.deb"]).operands, [PathBuf::from("a.deb")]);
        assert!(DpkgRun::parse(&["--configure", "-a"]).configures);
        for option in ["--root=/srv/image", "--dry-run"] {
            assert_eq!(DpkgRun::parse(&[option, "-i", "a.deb"]), DpkgRun::default());
        }
    }
}
