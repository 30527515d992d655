//! Finds the prerequisites of tests, and reports skipped tests. Rust's test harness cannot skip a test at run time, so
//! a skipped test prints its reason and passes. `scripts/test-summary` counts those tests separately.

use std::fmt::Display;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// `.ci/run` sets this variable.
const REQUIRE_PREREQUISITES: &str = "XENON_REQUIRE_PREREQUISITES";
/// nextest and `scripts/test-essential` set this variable.
const EXECUTION_MODE: &str = "NEXTEST_EXECUTION_MODE";
const SETUP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/setup");

/// Reports that a test cannot run with these privileges, this build profile or this server version.
pub fn unsupported(reason: impl Display) {
    eprintln!("SKIPPED: {reason}");
}

/// Ends the test as skipped if an entry of `scripts/prerequisites` is missing. Returns the path of a download, and an
/// empty path for a package.
///
/// Call this function before the test starts a process, because no destructor runs.
///
/// # Panics
/// As [`has`]. It also panics instead of skipping under `cargo test`, where other tests may share the process.
#[track_caller]
pub fn require(name: &str) -> PathBuf {
    if let Some(path) = find(name) {
        return path;
    }
    let owns_process = std::env::var(EXECUTION_MODE).is_ok_and(|mode| mode == "process-per-test");
    assert!(owns_process, "missing prerequisite: {name}");
    std::process::exit(0)
}

/// Like [`require`], for a test that can run in part without the prerequisite. The test then counts as skipped.
///
/// # Panics
/// The name is not listed, or the prerequisite is missing in CI.
#[track_caller]
pub fn has(name: &str) -> bool {
    find(name).is_some()
}

/// Returns whether the setup before this run has failed to get a prerequisite. The test does not count as skipped.
pub fn is_missing(name: &str) -> bool {
    std::env::var("XENON_MISSING").is_ok_and(|names| names.split(' ').any(|missing| missing == name))
}

#[track_caller]
#[expect(clippy::expect_used, reason = "a broken setup script must fail the test")]
fn find(name: &str) -> Option<PathBuf> {
    let mut setup = Command::new(SETUP);
    setup.args(["--find", name]).stderr(Stdio::inherit());
    let output = setup.output().expect("scripts/setup starts");
    if output.status.success() {
        return Some(String::from_utf8_lossy(&output.stdout).trim_end().into());
    }
    assert_eq!(output.status.code(), Some(1), "scripts/setup --find {name} failed");
    let is_required = std::env::var_os(REQUIRE_PREREQUISITES).is_some_and(|value| !value.is_empty());
    assert!(!is_required, "missing prerequisite: {name} ({REQUIRE_PREREQUISITES} is set)");
    unsupported(format_args!("missing prerequisite: {name}"));
    None
}
