//! `xenon --check FILE` reports the same problems as a start, without side effects.

#![allow(clippy::unwrap_used, reason = "a failed unwrap in a helper is a failed test")]

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Exit code, standard output and standard error.
fn xenon(option: &str, file: &Path) -> (Option<i32>, String, String) {
    let ended = Command::new(env!("CARGO_BIN_EXE_xenon")).arg(option).arg(file).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (ended.status.code(), text(ended.stdout), text(ended.stderr))
}

#[test]
fn check_and_start_report_the_same_file_error() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("xenon.json");
    for text in [
        r#"{"server": {"endpoint": "10.0.0.1"}, "raft": {"election-timeout": "1s"}, "rtaf": {}}"#,
        "{",
        r#"{"server": {"endpoint": "127.0.0.1:1", "secret-file": "none"}}"#,
        r#"{"server": {"endpoint": "127.0.0.1:1", "tls-ca": "none", "tls-cert": "none", "tls-key": "none"}, "log": {"level": "ERROR"}}"#,
    ] {
        std::fs::write(&file, text).unwrap();
        let checked = xenon("--check", &file);
        assert_eq!((checked.0, checked.1.as_str()), (Some(1), ""), "{text}");
        assert!(!checked.2.is_empty());
        assert_eq!(checked, xenon("-c", &file), "{text}");
    }
}

#[test]
fn a_file_that_is_in_order_gives_one_line_and_its_warnings() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("xenon.json");
    let base = tempfile::tempdir().unwrap();
    let with = |more: &str| {
        let text = format!(
            r#"{{"server": {{"endpoint": "127.0.0.1:1", "secret": "f3a9c1d47be8025613fa9d0e84c7b265" {more}}},
                "raft": {{"meta-datadir": "{0}/meta"}}, "replication": {{"passwd": "p"}},
                "mysql": {{"basedir": "{1}", "defaults-file": "{1}/my.cnf"}}}}"#,
            dir.path().display(),
            base.path().display()
        );
        std::fs::write(&file, text).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).unwrap();
        xenon("--check", &file)
    };
    let name = file.display();
    let (_, line, missing) = with("");
    assert_eq!(line, format!("{name}: 2 warning(s); the agent would start, but could not start mysqld\n"));
    assert!(
        missing.contains("check mysql.basedir") && missing.contains("check mysql.defaults-file"),
        "{missing}"
    );
    std::fs::create_dir(base.path().join("bin")).unwrap();
    let basedir = std::env::var_os("MYSQL_BASEDIR").unwrap_or_else(|| "/usr".into());
    let mysqld = xenon_mysqld::find_mysqld(Path::new(&basedir)).expect("a server in MYSQL_BASEDIR");
    std::os::unix::fs::symlink(mysqld, base.path().join("bin/mysqld")).unwrap();
    std::fs::write(base.path().join("my.cnf"), "\u{feff}[mysqld]\n").unwrap();
    let (_, _, rejected) = with("");
    assert!(rejected.contains("without preceding group"), "{rejected}");
    std::fs::write(base.path().join("my.cnf"), "[mysqld]\n").unwrap();
    assert_eq!(with(""), (Some(0), format!("{name} is in order\n"), String::new()));

    let (code, line, warnings) =
        with(r#", "colour": 1, "enable-apis": true, "api-tls-cert": "none.pem", "api-tls-key": "none.key""#);
    assert_eq!((code, line), (Some(0), format!("{name} is in order, with 2 remark(s)\n")), "{warnings}");
    assert!(warnings.starts_with(&format!("{name}:1:")), "{warnings}");
    assert!(warnings.contains("server.colour: unknown key, ignored"), "{warnings}");
    assert!(warnings.contains("\nthe HTTP API is not served: "), "{warnings}");
    let left: Vec<_> =
        std::fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["xenon.json"], "nothing was made");
}

#[test]
fn warns_of_a_relative_directory_for_the_record() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("xenon.json");
    std::fs::write(&file, r#"{"raft": {"meta-datadir": "raft.meta"}}"#).unwrap();
    let (code, _, warnings) = xenon("--check", &file);
    assert!(code == Some(0) && warnings.contains("raft.meta-datadir is relative"), "{warnings}");
}
