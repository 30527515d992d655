//! The scripts behind `make play` and `make test`, in a checkout whose downloads and installer are substitutes.

use assert_cmd::Command;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

/// The variables of the real test run, which must not reach the scripts under test.
const INHERITED: [&str; 7] = [
    "CARGO_TARGET_DIR",
    "MARIADB_BASEDIR",
    "MYSQL_BASEDIR",
    "ONLY",
    "XENON_MISSING",
    "XENON_REQUIRE_PREREQUISITES",
    "XENON_SERVER",
];

struct Checkout(TempDir);

#[derive(Debug)]
struct Outcome {
    code: Option<i32>,
    out: String,
    err: String,
}

impl Checkout {
    fn new() -> Self {
        let checkout = Self(TempDir::new().unwrap());
        let root = checkout.0.path();
        let real = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        fs::create_dir(root.join("scripts")).unwrap();
        symlink(real.join("Cargo.toml"), root.join("Cargo.toml")).unwrap();
        for script in ["setup", "play-server", "scratch", "test-essential", "test-summary"] {
            symlink(real.join("scripts").join(script), root.join("scripts").join(script)).unwrap();
        }
        for program in ["install-packages", "sudo", "apt-get"] {
            checkout.write(program, "exit 1");
        }
        checkout
    }

    fn write(&self, script: &str, text: &str) {
        let path = self.0.path().join("scripts").join(script);
        fs::write(&path, format!("#!/bin/sh\n{text}\n")).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn run(&self, line: &str) -> Outcome {
        let mut shell = Command::new("sh");
        shell.current_dir(&self.0).args(["-c", &format!("PATH=$PWD/scripts:$PATH; {line}")]);
        for variable in INHERITED {
            shell.env_remove(variable);
        }
        let output = shell.timeout(Duration::from_secs(60)).output().unwrap();
        Outcome {
            code: output.status.code(),
            out: String::from_utf8(output.stdout).unwrap(),
            err: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

#[test]
fn a_missing_optional_prerequisite_is_announced_once_and_fails_only_in_ci() {
    let checkout = Checkout::new();
    let list = "package tool 'play?' tool-package false\n\
                package unused lint unused-package false\n\
                download good play GOOD_DIR scripts/good\n\
                download bad 'play?' BAD_DIR scripts/bad";
    checkout.write("prerequisites", list);
    checkout.write("good", "echo \"/Ann's cache\"");
    checkout.write("bad", "echo 'download failed' >&2; exit 100");

    let outcome = checkout.run("eval \"$(setup --exports play)\"; setup --find good && setup --find bad");
    assert_eq!((outcome.code, outcome.out.as_str()), (Some(1), "/Ann's cache\n"), "{outcome:?}");
    assert!(outcome.err.contains("install-packages tool-package\n"), "{outcome:?}");
    assert!(outcome.err.contains("continuing without tool bad."), "{outcome:?}");
    assert_eq!(outcome.err.matches("download failed").count(), 1, "{outcome:?}");

    assert_eq!(checkout.run("setup play").code, Some(0));
    assert_eq!(checkout.run("XENON_REQUIRE_PREREQUISITES=1 setup play").code, Some(1));
    assert_eq!(checkout.run("BAD_DIR=mistyped setup play").code, Some(1));
    assert_eq!(checkout.run("setup --find unlisted").code, Some(2));
}

#[test]
fn play_takes_the_first_available_server_of_the_requested_family() {
    let checkout = Checkout::new();
    for (mysql, mariadb, line, options) in [
        ("*", "*", "play-server", Some("--server mysql --basedir '/basedir'")),
        ("older", "*", "play-server", Some("--server mariadb --basedir '/installed'")),
        ("older", "basedir", "play-server", Some("--server mysql --basedir '/older'")),
        ("none", "basedir", "play-server", Some("--server mariadb --basedir '/basedir'")),
        ("*", "*", "play-server --server=mariadb", Some("--basedir '/installed'")),
        ("none", "none", "play-server --basedir /opt/mysql", Some("")),
        ("*", "*", "MARIADB_BASEDIR=/usr play-server", Some("--server mariadb --basedir '/installed'")),
        ("none", "*", "play-server --server mysql", None),
        ("none", "*", "MYSQL_BASEDIR=/mistyped play-server", None),
    ] {
        for (script, working) in [("mysql", mysql), ("mariadb", mariadb)] {
            checkout.write(script, &format!("case $1 in {working}) echo /$1 ;; *) exit 1 ;; esac"));
        }
        let outcome = checkout.run(line);
        assert_eq!((outcome.code == Some(0)).then(|| outcome.out.trim()), options, "{line}: {outcome:?}");
    }
}

#[test]
fn play_without_a_server_prints_the_command_of_the_distribution() {
    let checkout = Checkout::new();
    checkout.write("mysql", "exit 1");
    checkout.write("mariadb", "exit 1");
    for (release, advice) in [
        ("ID=linuxmint\nID_LIKE='ubuntu debian'", "apt-get install mariadb-server"),
        ("ID=fedora", "dnf install mariadb-server"),
        ("ID=unknown", "Set MYSQL_BASEDIR"),
    ] {
        checkout.write("os-release", release);
        let outcome = checkout.run("XENON_OS_RELEASE=scripts/os-release play-server");
        assert!(outcome.code == Some(1) && outcome.err.contains(advice), "{outcome:?}");
    }
}

#[test]
fn the_summary_counts_each_test_once_and_lists_the_slowest() {
    let checkout = Checkout::new();
    let report = r#"
        <testcase name="passes" classname="a" time="9.500"/>
        <testcase name="skips_twice" classname="a" time="0.010">
            <system-err>SKIPPED: needs root
SKIPPED: needs jq</system-err>
        </testcase>
        <testcase name="skips_a_part_and_fails" classname="a" time="1.000">
            <failure type="test failure"/>
            <system-err>SKIPPED: needs root</system-err>
        </testcase>
        <testcase name="passes_too" classname="a" timestamp="2027-01-02T10:00:00" time="61.000"/>"#;
    fs::write(checkout.0.path().join("junit.xml"), report).unwrap();
    let Outcome { code, out: summary, .. } = checkout.run("test-summary junit.xml 2 300 70");
    let start = "\nSlowest tests:\n   61.0 s  passes_too\n    9.5 s  passes\n\n\
                 The build took 300 s, and the tests 70 s.\nFAILED skips_a_part_and_fails\n";
    assert!(summary.starts_with(start), "{summary}");
    assert!(summary.ends_with(" 1 needs root\n\n2 passed, 1 skipped, 1 failed\n"), "{summary}");
    assert_eq!(code, Some(1));
}

/// Behaves like an executable of Rust's test harness. The test `skips` needs MySQL.
const TEST_EXECUTABLE: &str = r#"
case $1$2 in
--list*) printf '%s: test\n' story::passes story::skips story::nightly_fails other::fails ;;
*passes) ;;
*skips) [ "$XENON_SERVER" != mariadb ] || echo "SKIPPED: no $XENON_MISSING" >&2 ;;
*) echo 'expected <1>' >&2; exit 101 ;;
esac"#;

/// Returns a checkout whose only tests are those of [`TEST_EXECUTABLE`], and whose scripts find the given servers.
fn checkout_with_tests(servers: &[&str]) -> Checkout {
    let checkout = Checkout::new();
    let root = checkout.0.path().canonicalize().unwrap();
    for dir in ["crates/duration", "tests/essential"] {
        fs::create_dir_all(root.join(dir)).unwrap();
    }
    let root = root.display();
    let artifact = format!(
        r#"{{"manifest_path":"{root}/tests/essential/Cargo.toml","profile":{{"test":true}},"executable":"{root}/scripts/tests"}}"#
    );
    let without_tests =
        artifact.replace("tests/essential", "crates/duration").replace("scripts/tests", "scripts/no-tests");
    checkout.write("cargo", &format!("echo '{artifact}'; [ -n \"$UNBUILT\" ] || echo '{without_tests}'"));
    checkout.write("no-tests", "exit $LIST_STATUS");
    checkout.write("check-purity", "");
    checkout.write("tests", TEST_EXECUTABLE);
    for family in ["mysql", "mariadb"] {
        checkout.write(family, if servers.contains(&family) { "echo /base" } else { "exit 1" });
    }
    checkout
}

#[test]
fn make_test_selects_counts_and_reports_its_tests() {
    let both = ["mysql", "mariadb"].as_slice();
    for (servers, variables, code, text) in [
        (
            both,
            "",
            1,
            "FAILED other::fails\n    expected <1>\n\n2 passed, 0 skipped, 1 failed\nmake test-all adds",
        ),
        (both, "ONLY=story", 0, "\n2 passed, 0 skipped, 0 failed\n"),
        (both, "ONLY=drivers", 1, "Try make test-all ONLY=drivers"),
        (&["mariadb"], "ONLY=story", 0, " 1 no mysql\n\n1 passed, 1 skipped, 0 failed\n"),
        (&["mariadb"], "ONLY=story XENON_REQUIRE_PREREQUISITES=1", 1, "no database server"),
        (both, "ONLY=story CARGO_TARGET_DIR=elsewhere", 0, "\n2 passed, 0 skipped, 0 failed\n"),
        (both, "UNBUILT=1", 1, "cargo has built no tests for xenon-duration"),
        (both, "ONLY=story LIST_STATUS=3", 3, ""),
        (&[], "", 1, "the tests need a server"),
    ] {
        let outcome = checkout_with_tests(servers).run(&format!("{variables} test-essential play 2>&1"));
        assert_eq!(outcome.code, Some(code), "{servers:?} {variables}: {outcome:?}");
        assert!(outcome.out.contains(text), "{servers:?} {variables}: {outcome:?}");
    }
}
