//! Option files, read by the real programs of both server families.

use super::*;
use crate::process::test_mysqld;
use crate::{find_mysqld, program_dialect};
use std::os::unix::fs::PermissionsExt;

fn programs() -> impl Iterator<Item = PathBuf> {
    let mariadb = std::env::var_os("MARIADB_BASEDIR").and_then(|base| find_mysqld(Path::new(&base)));
    std::iter::once(test_mysqld()).chain(mariadb)
}

fn options(program: &Path, text: impl AsRef<[u8]>) -> (tempfile::TempDir, MysqldOptions) {
    let dir = tempfile::tempdir().expect("directory");
    let options = MysqldOptions {
        mysqld: program.to_owned(),
        defaults_file: dir.path().join("my file.cnf"),
        extra_args: Vec::new(),
        data_dir: None,
        user: None,
        meta_dir: dir.path().to_owned(),
    };
    std::fs::write(&options.defaults_file, text).expect("write");
    (dir, options)
}

#[test]
fn comments_quotes_and_encodings() {
    let cases: [(&[u8], &[u8]); 8] = [
        (b"datadir=/d\t# data", b"/d"),
        (b"datadir=/d#data", b"/d"),
        (b"# \xca\xfd\xbe\xdd\ndatadir=/d", b"/d"),
        (b"datadir=/\xca\xfd", b"/\xca\xfd"),
        (b"datadir = \"/my  data #1 \" # here", b"/my  data #1 "),
        (b"datadir=/a\\sb -- c=d", b"/a b -- c=d"),
        (b"datadir=/a\r\n[MYSQLD]\r\nloose-datadir='/d'\r", b"/d"),
        (b"datadir=/d\n[client]\ndatadir=/no\n[server]", b"/d"),
    ];
    for program in programs() {
        for (lines, expected) in cases {
            let (_dir, options) = options(&program, [b"[mysqld]\n", lines, b"\nlog-error=e.log"].concat());
            let defaults = Defaults::of(&options).expect("read");
            let expected = PathBuf::from(OsString::from_vec(expected.to_vec()));
            assert_eq!(defaults.error_log(), Some(expected.join("e.log")), "{program:?}");
            assert_eq!(defaults.data_dir(), Some(expected), "{program:?}");
        }
    }
}

#[tokio::test]
async fn version_groups_suffixes_and_includes() {
    let included = tempfile::tempdir().expect("directory");
    std::fs::write(included.path().join("a.cnf"), b"# \xca\xfd\n[mysqld]\nport=1\nuser=a\n").expect("write");
    for program in programs() {
        let version = program_dialect(&program).await.expect("version").version;
        let text = format!(
            "!includedir {}\n[mysqld-{}.{}]\ndatadir=/own\n[mysqld-5.6]\ndatadir=/old\n[mysqld@b]\ndatadir=/b\n\
             [mysqld_safe]\nuser=a\nnice=5\n[mariadbd-safe]\ntimezone=UTC\n",
            included.path().display(),
            version.major,
            version.minor
        );
        let (_dir, mut options) = options(&program, text);
        let read =
            |options: &MysqldOptions| Defaults::of(options).expect("read").arguments(&["port", "datadir"]);
        assert_eq!(read(&options), ["--port=1", "--datadir=/own"]);
        options.extra_args = vec!["--port=2".to_owned(), format!("{GROUP_SUFFIX}@b")];
        assert_eq!(read(&options), ["--port=1", "--datadir=/own", "--datadir=/b", "--port=2"]);
        let section = Defaults::of_safe_section(&options).expect("read");
        assert!(section.has("user") && section.has("nice") && !section.has("port"), "{section:?}");
        assert_eq!(section.has("timezone"), is_mariadb(&program));
    }
}

#[test]
fn errors_quote_the_server_but_no_password() {
    let text = "[mysqld]\nreport-password=top-secret\n";
    for program in programs() {
        let (_dir, good) = options(&program, text);
        assert!(!format!("{:?}", Defaults::of(&good).expect("read")).contains("top-secret"));
        for (text, mode, message) in [
            (format!("\u{feff}{text}"), 0o600, "without preceding group"),
            (format!("{text}!includedir /no/such/directory\n"), 0o600, "/no/such/directory"),
            (text.to_owned(), 0o666, "World-writable"),
        ] {
            let (_dir, options) = options(&program, text);
            std::fs::set_permissions(&options.defaults_file, PermissionsExt::from_mode(mode)).expect("chmod");
            let error = Defaults::of(&options).expect_err("rejected").to_string();
            assert!(error.contains(message) && !error.contains("top-secret"), "{error}");
            assert_eq!(options.binlog_age_s(), u64::MAX, "an unknown retention must not allow purging");
            assert!(crate::shutdown_had_begun(&options), "an unknown error log must not allow a rewind");
        }
    }
}

#[test]
fn last_spelling_of_a_switch_decides() {
    for (line, is_on) in [
        ("event-scheduler", true),
        ("event-scheduler=DISABLED", false),
        ("event-scheduler=OFF loose-enable-event-scheduler", true),
        ("enable-event-scheduler=0", false),
        ("event-scheduler=ON skip-event-scheduler", false),
        ("disable-event-scheduler event_scheduler=1", true),
        ("skip-event-scheduler=0", true),
        ("other-event-scheduler", false),
    ] {
        let options = line.split(' ').map(|option| super::name_and_value(option.as_bytes())).collect();
        assert_eq!(Defaults { options }.is_on("event_scheduler"), is_on, "{line}");
    }
}
