//! Applies the `[mysqld_safe]` options, because the agent starts mysqld in place of that script.

use std::ffi::OsString;
use std::path::Path;

use rustix::process::{Pid, setpriority_process};

use crate::{Defaults, MysqldOptions};

/// The options that the agent implements.
const IMPLEMENTED: [&str; 4] = ["malloc_lib", "open_files_limit", "nice", "timezone"];
/// Options that can be ignored: the agent has equivalents, and mysqld sets its own core size limit (`core-file`).
/// Debian's unchanged files have the last two, which its systemd unit ignores as well.
const IGNORED: [&str; 7] =
    ["user", "basedir", "skip_kill_mysqld", "skip_syslog", "core_file_size", "syslog", "skip_log_error"];

/// The options of `[mysqld_safe]`; empty by default.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct SafeSection(Defaults);

impl SafeSection {
    /// Blocking. An option file that cannot be read is reported elsewhere.
    pub(crate) fn of(options: &MysqldOptions) -> Self {
        Self(Defaults::of_safe_section(options).unwrap_or_default())
    }

    /// Returns a section that only sets the server's `TZ`.
    pub fn with_time_zone(zone: OsString) -> Self {
        Self(Defaults { options: vec![("timezone".to_owned(), zone)] })
    }

    /// Returns `--open-files-limit`, unless `[mysqld]` sets it.
    pub(crate) fn argument(&self, server: &Defaults) -> Option<String> {
        let limit = self.0.value("open_files_limit").filter(|_| !server.has("open_files_limit"))?;
        Some(format!("--open-files-limit={limit}"))
    }

    /// Returns the environment variables for mysqld.
    pub(crate) fn environment(&self) -> impl Iterator<Item = (&'static str, OsString)> {
        let library = self.library().map(|path| ("LD_PRELOAD", OsString::from(path)));
        let zone = self.0.path("timezone").map(|zone| ("TZ", OsString::from(zone)));
        library.into_iter().chain(zone)
    }

    /// Sets the nice value. Call this right after the spawn, so that later threads inherit it. A failure is only
    /// logged.
    pub(crate) fn apply(&self, pid: Pid) {
        let nice = self.0.value("nice").and_then(|value| value.parse().ok()).filter(|nice| *nice != 0);
        if let Some(nice) = nice
            && let Err(error) = setpriority_process(Some(pid), nice)
        {
            tracing::warn!("nice={nice} of [mysqld_safe] cannot be given to mysqld: {error}");
        }
    }

    /// Returns `malloc_lib` if it is absolute. The script's search for names such as `tcmalloc` is not implemented.
    fn library(&self) -> Option<&str> {
        self.0.value("malloc_lib").filter(|path| Path::new(path).is_absolute())
    }
}

/// Lists the `[mysqld_safe]` options that have no effect under the agent. Blocking.
pub fn ignored_mysqld_safe_options(options: &MysqldOptions) -> Vec<String> {
    let section = SafeSection::of(options);
    let server = Defaults::of(options).unwrap_or_default();
    let is_done = |name: &str| match name {
        "malloc_lib" => section.library().is_some(),
        name if IMPLEMENTED.contains(&name) || IGNORED.contains(&name) => true,
        name => section.0.value(name).is_some_and(|value| server.value(name) == Some(value)),
    };
    let mut left: Vec<String> =
        section.0.names().filter(|name| !is_done(name)).map(|name| name.replace('_', "-")).collect();
    left.sort();
    left.dedup();
    left
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(text: &str) -> (tempfile::TempDir, MysqldOptions) {
        let dir = tempfile::tempdir().expect("directory");
        let defaults_file = dir.path().join("my.cnf");
        std::fs::write(&defaults_file, text).expect("write");
        let options = MysqldOptions {
            mysqld: crate::process::test_mysqld(),
            defaults_file,
            extra_args: vec!["--port=1".to_owned()],
            data_dir: None,
            user: None,
            meta_dir: dir.path().to_owned(),
        };
        (dir, options)
    }

    #[test]
    fn applies_supported_options_and_lists_others() {
        let (_dir, options) = options(
            "[mysqld]\npid-file=/run/a.pid\n[mysqld_safe]\nmalloc-lib = /usr/lib/libjemalloc.so.2\nopen-files-limit=65535\nnice=5\n\
             core-file-size=unlimited\nlog-error=/var/log/mysqld.log\npid-file=/run/a.pid\nnuma-interleave\n[client]\nuser=x\n",
        );
        let section = SafeSection::of(&options);
        let server = Defaults::of(&options).expect("read");
        assert_eq!(section.argument(&server).as_deref(), Some("--open-files-limit=65535"));
        assert_eq!(
            section.environment().collect::<Vec<_>>(),
            [("LD_PRELOAD", "/usr/lib/libjemalloc.so.2".into())]
        );
        assert_eq!(ignored_mysqld_safe_options(&options), ["log-error", "numa-interleave"]);
    }

    #[test]
    fn the_servers_own_section_prevails_and_a_bare_name_is_no_library() {
        let (_dir, options) = options(
            "[mysqld]\nopen_files_limit=1000\n[mysqld_safe]\nopen-files-limit=65535\nmalloc-lib=tcmalloc\n",
        );
        let section = SafeSection::of(&options);
        assert_eq!(section.argument(&Defaults::of(&options).expect("read")), None);
        assert_eq!(section.environment().count(), 0);
        assert_eq!(ignored_mysqld_safe_options(&options), ["malloc-lib"]);
    }
}
