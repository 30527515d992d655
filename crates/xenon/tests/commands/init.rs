//! `xenoncli init`.

use crate::fixture::{Outcome, program, run};
use crate::top::Terminal;
use serde_json::json;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};
use tempfile::TempDir;

fn init(path: &Path, line: &str, stdin: &str) -> Outcome {
    let mut command = program();
    command.current_dir(path.parent().unwrap()).arg("-c").arg(path).arg("init").args(line.split_whitespace());
    run(command.write_stdin(stdin))
}

#[test]
fn a_configuration_that_loads_and_only_its_owner_can_read() {
    let dir = TempDir::new().unwrap();
    std::fs::write(dir.path().join("repl.pwd"), "replication's own\n").unwrap();
    let path = dir.path().join("xenon.json");
    let line = "--address 10.0.0.11 --port 8802 --vip 10.0.0.100/24 --repluser rep --replpwd-file repl.pwd \
                --mysqluser admin --mysqlpwd-stdin --mysql-port 3307 --basedir /opt/mysql --defaults-file /etc/m.cnf \
                --datadir /data --meta-datadir /var/lib/x --socket /run/m.sock";
    let outcome = init(&path, line, "the admin's \"own\"\n");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert!(outcome.err.contains("cluster add OTHER_ADDRESS:8802"), "{}", outcome.err);
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let loaded = xenon_config::load(&path).unwrap();
    assert!(loaded.warnings.is_empty(), "{}", loaded.warnings);
    let config = loaded.config;
    assert_eq!(config.server.endpoint.to_string(), "10.0.0.11:8802");
    assert_eq!(
        (config.replication.user.as_str(), config.replication.passwd.expose()),
        ("rep", "replication's own")
    );
    assert_eq!((config.mysql.admin.as_str(), config.mysql.passwd.expose()), ("admin", "the admin's \"own\""));
    assert_eq!(config.mysql.port, 3307);
    assert_eq!(config.backup.backupdir.as_deref(), Some(Path::new("/data")));
    let addresses: Vec<String> = config.address.service_address.iter().map(ToString::to_string).collect();
    assert_eq!(addresses, ["10.0.0.100/24"]);
    assert!(config.raft.leader_start_command.command().is_none(), "the agent moves it itself");
    assert_eq!(config.server.secret.unwrap().expose().len(), 64);
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 2, "nothing else is left behind");
}

#[test]
fn the_old_form_is_accepted() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("new/xenon.json");
    std::fs::create_dir(dir.path().join("new")).unwrap();
    let outcome = init(
        &path,
        "--address=10.0.0.11 --port=8801 --vip=10.0.0.9 --repluser=repl --replpwd=given --output json",
        "",
    );
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert_eq!(outcome.json()["path"], json!(path));
    assert!(!outcome.err.contains("given") && !outcome.out.contains("given"));
}

#[test]
fn an_address_that_only_this_host_reaches_is_warned_about() {
    let dir = TempDir::new().unwrap();
    for (address, warned) in [("localhost", true), ("127.0.0.1", true), ("10.0.0.11", false)] {
        let outcome =
            init(&dir.path().join(address), &format!("--address {address} --replpwd-stdin"), "pwd\n");
        assert_eq!(outcome.code, 0, "{outcome:?}");
        let told = outcome.err.contains(&format!("other hosts cannot reach {address}"));
        assert_eq!(told, warned, "{}", outcome.err);
    }
}

#[test]
fn two_secrets_differ_and_one_can_be_shared() {
    let dir = TempDir::new().unwrap();
    let secret = |name: &str, line: &str| {
        let path = dir.path().join(name);
        let outcome = init(&path, &format!("--address 10.0.0.11 --replpwd-stdin {line}"), "pwd\n");
        assert_eq!(outcome.code, 0, "{outcome:?}");
        xenon_config::load(&path).unwrap().config.server.secret.unwrap()
    };
    let first = secret("1.json", "");
    assert_ne!(first, secret("2.json", ""));
    std::fs::write(dir.path().join("shared"), format!("{}\n", first.expose())).unwrap();
    assert_eq!(first, secret("3.json", "--secret-file shared"));
}

#[test]
fn keeps_existing_file_unless_forced() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("xenon.json");
    std::fs::write(&path, "mine").unwrap();
    let outcome = init(&path, "--address 10.0.0.11 --replpwd-stdin", "pwd\n");
    assert_eq!(outcome.code, 1);
    assert!(outcome.err.contains("exists already") && outcome.err.contains("--force"), "{}", outcome.err);
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "mine");
    assert_eq!(init(&path, "--address 10.0.0.11 --replpwd-stdin --force", "pwd\n").code, 0);
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn wrong_values_are_refused_before_anything_is_written() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("xenon.json");
    for (line, stdin, words) in [
        ("--address 0.0.0.0 --replpwd-stdin", "pwd\n", "a wildcard address"),
        ("--address 10.0.0.1", "", "no password is given"),
        ("--address 10.0.0.1 --replpwd-stdin", "\n", "is empty"),
        (
            "--address 10.0.0.1 --replpwd-stdin",
            "a-password-of-33-characters-in-all\n",
            "more than 32 characters",
        ),
        ("--address 10.0.0.1 --vip 1.2.3 --replpwd-stdin", "pwd\n", "is not an IP address"),
        ("--address 10.0.0.1 --port 0 --replpwd-stdin", "pwd\n", "0"),
        ("--address 10.0.0.1 --replpwd a --replpwd-stdin", "pwd\n", "cannot be used with"),
    ] {
        let outcome = init(&path, line, stdin);
        assert_eq!(outcome.code, 2, "{line}: {outcome:?}");
        assert!(outcome.err.contains(words), "{line}: {}", outcome.err);
        assert!(!path.exists(), "{line}");
    }
    let outcome = init(&path, "--address 10.0.0.1 --replpwd-file none", "");
    assert!(outcome.code == 1 && outcome.err.contains("none: "), "{outcome:?}");
}

#[test]
fn prompts_on_a_terminal() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("xenon.json");
    let mut terminal = Terminal::run(&["init".as_ref(), "-c".as_ref(), path.as_os_str()], 100, 40);
    let until = Instant::now() + Duration::from_secs(20);
    let mut answered = 0;
    let status = loop {
        if let Some(status) = terminal.ended() {
            break status;
        }
        let text = terminal.text();
        if text.len() > answered && text.ends_with(": ") {
            answered = text.len();
            let question = text.lines().last().unwrap_or_default();
            terminal.press(match question {
                _ if question.starts_with("Address") => b"10.9.8.7\n",
                _ if question.starts_with("Password") => b"typed-by-hand\n",
                _ if question.starts_with("The same again") => b"typed-by-hand\n",
                _ => b"\n",
            });
        }
        assert!(Instant::now() < until, "{text}");
        std::thread::sleep(Duration::from_millis(5));
    };
    let said = terminal.text();
    assert!(status.success() && !said.contains("typed-by-hand"), "{said}");
    let config = xenon_config::load(&path).unwrap().config;
    assert_eq!(config.server.endpoint.to_string(), "10.9.8.7:8801");
    assert_eq!(config.mysql.passwd.expose(), "typed-by-hand");
    assert!(
        config.replication.passwd.expose().len() >= 32 && !said.contains(config.replication.passwd.expose())
    );
}

const MHA_FILE: &str = include_str!("../../../../docs/samples/mha-app.cnf");

fn import(dir: &TempDir, file: &[u8], arguments: &str) -> Outcome {
    std::fs::write(dir.path().join("app.cnf"), file).unwrap();
    std::fs::write(dir.path().join("global.cnf"), "[server default]\nuser=global\nssh_port=2222\n").unwrap();
    let line = format!("--from-mha app.cnf --mha-defaults global.cnf --force --address {arguments}");
    let outcome = init(&dir.path().join("xenon.json"), &line, "");
    assert!(!format!("{outcome:?}").contains("CHANGE"), "{outcome:?}");
    outcome
}

#[test]
fn imports_an_mha_file_however_it_was_saved() {
    let dir = TempDir::new().unwrap();
    let windows = format!("\u{feff}{}", MHA_FILE.replace('\n', "\r\n"));
    for file in [
        MHA_FILE.into(),
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.into_bytes(),
        [b"# \xd6\xf7\xbf\xe2\n", MHA_FILE.as_bytes()].concat(),
        MHA_FILE.replace("port=3307", "\tport = 3307\t# note").replace("TOO", "TOO ; note").into(),
    ] {
        let outcome = import(&dir, &file, "10.0.0.3 --output json");
        assert_eq!(outcome.code, 0, "{outcome:?}");
        let omitted = outcome.json()["not_imported"].as_array().unwrap().clone();
        assert_eq!(
            omitted.iter().map(|it| &it["key"]).collect::<Vec<_>>(),
            ["manager_workdir", "ping_interval"]
        );
        let config = xenon_config::load(&dir.path().join("xenon.json")).unwrap().config;
        assert_eq!((&*config.mysql.admin, config.mysql.passwd.expose()), ("mha", "CHANGE#ME"));
        assert_eq!(
            (&*config.replication.user, config.replication.passwd.expose()),
            ("replicator", "CHANGE;ME=TOO")
        );
        assert_eq!((config.mysql.port, config.raft.priority, config.mha.ssh_port), (3307, 0, 2222));
        assert_eq!(
            config.mha.master_ip_failover_script.command(),
            Some("/opt/mha/move_address --interface=eth1")
        );
        assert_eq!(config.mha.shutdown_script.command(), None);
        assert_eq!(config.failover.on_fence_failure, xenon_config::FencePolicy::Wait);
        assert_eq!(config.failover.fence_timeout_ms, 120_000);
        let refusal = xenon_config::load(&dir.path().join("app.cnf")).unwrap_err().to_string();
        assert!(refusal.contains("xenoncli init --from-mha"), "{refusal}");
    }
}

#[test]
fn a_faulty_mha_file_is_refused_with_the_cause() {
    let dir = TempDir::new().unwrap();
    for (from, to, wanted) in [
        ("10.0.0.3", "db3", "--address with one of 10.0.0.1, 10.0.0.2, db3"),
        ("3307", "33o7", "app.cnf:23: port must be a number"),
        ("\npassword=", "\npassword ", "app.cnf:4: expected key=value"),
        ("10.0.0.2", "10.0.0.3\nport=3308", "--mysql-port"),
        ("[server default]", "[mysqld]", "expected an MHA section"),
    ] {
        let outcome = import(&dir, MHA_FILE.replace(from, to).as_bytes(), "10.0.0.3");
        assert!(outcome.code == 2 && outcome.err.contains(wanted), "{outcome:?}");
        assert!(!dir.path().join("xenon.json").exists());
    }
}
