//! `xenoncli playground` starts a cluster, and cleans up however it is stopped.

use anyhow::{Context, Result, anyhow};
use assert_cmd::Command;
use serde_json::Value;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};
use xenon_testkit::{Options, Process, Signal, State};
use xenon_tests::options;

/// It serves, or has ended, within this.
const BOUND: Duration = Duration::from_secs(120);

fn playground(options: &Options, dir: &Path, words: &[&str]) -> Command {
    let mut command = Command::new(&options.bins.xenoncli);
    command.arg("playground").args(words).arg("--dir").arg(dir).env("MYSQL_BASEDIR", &options.base.dir);
    command.timeout(BOUND);
    command
}

/// Ends a playground in the background when its test fails, too.
struct StopGuard<'a>(&'a Options, &'a Path);

impl Drop for StopGuard<'_> {
    fn drop(&mut self) {
        // Nothing is left to end when the test has done it.
        let _ = playground(self.0, self.1, &["stop"]).output();
    }
}

fn status(options: &Options, dir: &Path) -> Result<Value> {
    let output = playground(options, dir, &["status", "--output", "json"]).output()?;
    serde_json::from_slice(&output.stdout)
        .with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())
}

fn until<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> Result<T> {
    let end = Instant::now() + BOUND;
    while Instant::now() < end {
        if let Some(value) = condition() {
            return Ok(value);
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Err(anyhow!("{what}: not within {} s", BOUND.as_secs()))
}

fn processes(status: &Value) -> Vec<Process> {
    let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
    let pids = nodes.iter().flat_map(|node| [node["agent"]["pid"].as_i64(), node["mysqld"]["pid"].as_i64()]);
    pids.flatten().filter_map(|pid| Process::of(i32::try_from(pid).ok()?)).collect()
}

#[test]
fn starts_and_stops_in_background() -> Result<()> {
    let options = options(3)?;
    let parent = tempfile::tempdir()?;
    // Where it is looked for without --dir, too.
    let dir = parent.path().join("xenon/playground");
    playground(&options, &dir, &["status"]).assert().code(1);
    // Nothing to end is no failure.
    playground(&options, &dir, &["stop"]).assert().success();

    let _ends = StopGuard(&options, &dir);
    // A server that starts removes such files from its tmpdir. With an empty cache, one starts to make the data, too.
    let of_another_server = parent.path().join("#sql-temptable-1-1-1.MAD");
    std::fs::write(&of_another_server, "")?;
    let started = playground(&options, &dir, &["--detach"])
        .env("TMPDIR", parent.path())
        .env("XENON_CACHE", parent.path().join("cache"))
        .assert()
        .success();
    assert!(of_another_server.exists(), "a temporary table of another server is removed");
    let said = String::from_utf8_lossy(&started.get_output().stdout).into_owned();
    for words in ["HEALTHY", "READWRITE", "kill -9 ", "switchover node", "playground stop", "app.cnf"] {
        assert!(said.contains(words), "{words} is not in\n{said}");
    }
    let twice = playground(&options, &dir, &["--detach"]).assert().code(1);
    let said = String::from_utf8_lossy(&twice.get_output().stderr).into_owned();
    assert!(said.contains("is running") && said.contains("stop"), "{said}");

    // Whoever forgets to name its configuration is told where it is.
    if !Path::new("/etc/xenon/xenon.json").exists() {
        let mut lost = Command::new(&options.bins.xenoncli);
        lost.arg("status").env_clear().env("XDG_STATE_HOME", parent.path()).current_dir(parent.path());
        let said = String::from_utf8(lost.timeout(BOUND).assert().code(1).get_output().stderr.clone())?;
        let config = dir.canonicalize()?.join("node1/xenon.json");
        assert!(said.contains(&format!("export XENON_CONFIG={}", config.display())), "{said}");
    }

    let seen = status(&options, &dir)?;
    assert_eq!(seen["ready"], true, "{seen}");
    let all = processes(&seen);
    assert_eq!(all.len(), 6, "{seen}");
    let nodes = seen["nodes"].as_array().context("nodes")?;
    let primary = nodes.iter().find(|node| node["writable"] == true).context("a primary")?;
    for key in ["endpoint", "config", "folder"] {
        assert!(primary[key].is_string(), "{key}: {primary}");
    }
    // The login works as it is given, and holds no password in the arguments of anything.
    // A replica's login writes too, because it leads to the client port.
    let replica = nodes.iter().find(|node| node["writable"] == false).context("a replica")?;
    let login = replica["mysql"]["app"]["password-file"].as_str().context("a login")?;
    Command::new(options.base.client("mysql"))
        .arg(format!("--defaults-file={login}"))
        .args(["app", "-e", "CREATE TABLE t (a INT PRIMARY KEY); INSERT INTO t VALUES (1)"])
        .timeout(Duration::from_secs(20))
        .assert()
        .success();
    no_secret_in_arguments(&dir, &all)?;

    playground(&options, &dir, &["stop"]).assert().success();
    assert!(all.iter().all(|process| !process.is_alive()), "a process is left");
    assert!(!dir.exists(), "the data is left");
    Ok(())
}

fn no_secret_in_arguments(dir: &Path, processes: &[Process]) -> Result<()> {
    let accounts = State::read(dir)?.context("a state")?.accounts;
    let secrets =
        [accounts.admin.password, accounts.app.password, accounts.replication.password, accounts.secret];
    for process in processes {
        let line = std::fs::read(format!("/proc/{}/cmdline", process.pid))?;
        let line = String::from_utf8_lossy(&line).into_owned();
        assert!(
            secrets.iter().all(|secret| !line.contains(secret)),
            "process {} shows a secret",
            process.pid
        );
    }
    Ok(())
}

#[test]
fn cleans_up_after_sigint() -> Result<()> {
    let (events, left) = foreground(Signal::INT)?;
    assert!(events.contains("mysqld"), "the death of a server is shown:\n{events}");
    assert!(!left, "the data is left");
    Ok(())
}

#[test]
fn cleans_up_after_sigkill() -> Result<()> {
    let (_, left) = foreground(Signal::KILL)?;
    assert!(!left, "the data is left");
    Ok(())
}

/// Starts one, kills the primary's server, ends it by a signal. Gives the events it showed, and whether the directory is left.
fn foreground(signal: Signal) -> Result<(String, bool)> {
    let options = xenon_tests::options_of_any_family(2)?;
    let family = options.base.flavor.to_string().to_lowercase();
    let parent = tempfile::tempdir()?;
    // To a server, a colon parts the directories of a list.
    let dir = parent.path().join("play:here");
    let shown = parent.path().join("shown");
    let mut child = std::process::Command::new(&options.bins.xenoncli)
        .args(["playground", "--nodes", "2", "--server", &family, "--dir"])
        .arg(&dir)
        .env(options.base.flavor.basedir_variable(), &options.base.dir)
        .stdin(Stdio::null())
        .stdout(std::fs::File::create(&shown)?)
        .stderr(Stdio::null())
        .spawn()?;
    let seen = until("it serves", || status(&options, &dir).ok().filter(|status| status["ready"] == true))?;
    let text = || std::fs::read_to_string(&shown).unwrap_or_default();
    until("it says that events follow", || text().contains("Events").then_some(()))?;
    let nodes = seen["nodes"].as_array().context("nodes")?;
    let primary = nodes.iter().find(|node| node["writable"] == true).context("a primary")?;
    let pid = i32::try_from(primary["mysqld"]["pid"].as_i64().context("its mysqld")?)?;
    Process::of(pid).context("its mysqld")?.signal(Signal::KILL)?;
    let died = |text: &str| text.split_once("Events").is_some_and(|(_, events)| events.contains("mysqld"));
    until("its death is shown", || died(&text()).then_some(()))?;

    let all = processes(&status(&options, &dir)?);
    let own = Process::of(i32::try_from(child.id())?).context("the playground's process")?;
    own.signal(signal)?;
    child.wait()?;
    until("no process is left", || all.iter().all(|process| !process.is_alive()).then_some(()))?;
    // The guard removes the files a moment later.
    let removed = until("the directory is removed", || (!dir.exists()).then_some(()));
    Ok((text(), removed.is_err()))
}

/// Runs `xenoncli` in the directory of a playground, and returns its output.
fn run_in(options: &Options, dir: &Path, words: &[&str]) -> String {
    let mut command = Command::new(&options.bins.xenoncli);
    command.current_dir(dir).env("XENON_CONFIG", "node1/xenon.json").args(words).timeout(BOUND);
    String::from_utf8_lossy(&command.assert().success().get_output().stdout).into_owned()
}

#[test]
fn nightly_starts_two_sites() -> Result<()> {
    let options = options(3)?;
    let parent = tempfile::tempdir()?;
    let dir = parent.path().join("playground");
    let _ends = StopGuard(&options, &dir);
    playground(&options, &dir, &["--sites", "--detach"]).assert().success();
    run_in(&options, &dir, &["switchover", "--site", "west", "--yes"]);
    let status = run_in(&options, &dir, &["status"]);
    assert!(status.contains("Site west: active") && status.contains("Site east: standby"), "{status}");
    Ok(())
}

#[test]
fn nightly_starts_an_outside_server() -> Result<()> {
    let options = options(3)?;
    let parent = tempfile::tempdir()?;
    let dir = parent.path().join("playground");
    let _ends = StopGuard(&options, &dir);
    playground(&options, &dir, &["--outside", "--detach"]).assert().success();
    let state = State::read(&dir)?.context("the playground's state")?;
    let source = state.outside.as_ref().context("no outside server")?;
    let server = source.mysqld().context("the outside server does not run")?;
    let others: Vec<&str> = state.nodes.iter().skip(1).map(|node| node.endpoint.as_str()).collect();
    run_in(&options, &dir, &["import", "start", "--from", "outside/admin.cnf", &others.join(",")]);
    run_in(&options, &dir, &["import", "cutover", "--yes"]);
    playground(&options, &dir, &["stop"]).assert().success();
    assert!(!server.is_alive(), "the outside server outlives the playground");
    Ok(())
}
