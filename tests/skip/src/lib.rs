//! Reports skipped tests. Rust's test harness cannot skip a test at run time, so the test calls one of these functions
//! and returns. `scripts/skipped` lists the reasons after the run.

use std::fmt::Display;

/// `.ci/run` sets this variable after it has installed all prerequisites.
const REQUIRE_PREREQUISITES: &str = "XENON_REQUIRE_PREREQUISITES";

/// Skips a test that cannot run with these privileges, this build profile or this server version.
pub fn unsupported(reason: impl Display) {
    eprintln!("SKIPPED: {reason}");
}

/// Skips a test because a program that the repository's scripts install is missing.
///
/// # Panics
/// `XENON_REQUIRE_PREREQUISITES` is set, as it is in CI.
#[track_caller]
pub fn missing(prerequisite: impl Display) {
    let is_required = std::env::var_os(REQUIRE_PREREQUISITES).is_some();
    assert!(!is_required, "missing prerequisite: {prerequisite} ({REQUIRE_PREREQUISITES} is set)");
    unsupported(format_args!("missing prerequisite: {prerequisite}"));
}

/// Like [`missing`], for the MariaDB server.
#[track_caller]
pub fn missing_mariadb() {
    missing("MariaDB (scripts/mariadb, MARIADB_BASEDIR)");
}

/// Like [`missing`], for a Debian package that `scripts/setup` installs only when root runs it.
#[track_caller]
pub fn missing_package(package: &str) {
    if rustix::process::geteuid().is_root() {
        missing(format_args!("{package} (scripts/setup)"));
    } else {
        unsupported(format_args!("only root can install {package}"));
    }
}
