//! Tests the failures of streamed copies with fake tools and no server.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use xenon_backup::{
    BackupReceiver, BackupToolPaths, BackupTools, ServeRequest, StreamError, StreamLimits, Tool, ToolOutput,
    clean_up_sender, find_backup_tools, kill_tools_of, prepare_copy,
};
use xenon_mysql::{MysqlClient, MysqlClientOptions};
use xenon_mysqld::{MysqldOptions, find_mysqld};

const PASSWORD: &str = r#"s3cr"et\word"#;
const LIMITS: StreamLimits = StreamLimits {
    idle: Duration::from_millis(700),
    exit_timeout: Duration::from_secs(5),
    prepare_idle_timeout: Duration::from_millis(700),
};

struct TimeoutNow {
    dir: tempfile::TempDir,
    kit: BackupTools,
}

impl TimeoutNow {
    async fn new(mode: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let tools = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/tools").canonicalize().unwrap();
        for name in ["xtrabackup", "xbstream"] {
            symlink(tools.join(name), dir.path().join(name)).unwrap();
        }
        std::fs::write(dir.path().join("mode"), format!("plain {mode}")).unwrap();
        let source = dir.path().join("source");
        std::fs::create_dir_all(source.join("app")).unwrap();
        std::fs::write(source.join("ibdata1"), vec![7; 3_000_000]).unwrap();
        std::fs::write(source.join("app/t.ibd"), "rows").unwrap();
        std::fs::write(source.join("xtrabackup_logfile"), "").unwrap();
        std::fs::write(dir.path().join("my.cnf"), "[mysqld]\n").unwrap();
        std::fs::create_dir(dir.path().join("meta")).unwrap();
        std::fs::create_dir(dir.path().join("work")).unwrap();
        let places = BackupToolPaths { bindir: dir.path().to_owned(), mysqld: "mysqld".into() };
        let kit = find_backup_tools(Tool::Xtrabackup, &places).await.unwrap();
        Self { dir, kit }
    }

    fn at(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn request(&self) -> ServeRequest {
        // A file that is gone is not passed on.
        let socket = self.at("socket");
        std::fs::write(&socket, "").unwrap();
        let mysql_client = MysqlClient::new(MysqlClientOptions {
            host: "localhost".to_owned(),
            port: 3306,
            socket: Some(socket),
            user: "agent".to_owned(),
            password: PASSWORD.into(),
            connect_deadline: Duration::from_secs(1),
        });
        let mysqld = MysqldOptions {
            mysqld: find_mysqld(&xenon_skip::require("mysql")).unwrap(),
            defaults_file: self.at("my.cnf"),
            extra_args: Vec::new(),
            data_dir: None,
            user: None,
            meta_dir: self.at("meta"),
        };
        ServeRequest {
            mysql_client,
            mysqld,
            data_dir: self.at("source"),
            parent: self.at("meta"),
            parallel: 2,
            iops: 100_000,
            throttle_mib_s: 4,
        }
    }

    async fn given(&self) -> Result<Vec<u8>, StreamError> {
        let mut give = ToolOutput::of_backup(&self.kit, &self.request(), false, LIMITS).await?;
        let mut all = Vec::new();
        while let Some(chunk) = give.next().await? {
            all.extend_from_slice(&chunk);
        }
        Ok(all)
    }

    async fn taken(&self, stream: &[u8]) -> Result<(), StreamError> {
        let mut take = BackupReceiver::start(&self.kit, &self.at("work/data"), &self.at("work"), LIMITS)?;
        for chunk in stream.chunks(64 << 10) {
            take.write(chunk).await?;
        }
        take.finish().await
    }

    /// Finds the running tools of this fixture.
    fn left(&self) -> usize {
        let marks = [self.at("meta/stream-give"), self.at("work")];
        let wanted: Vec<String> =
            marks.iter().map(|mark| format!("XENON_STREAM={}", mark.display())).collect();
        let is_ours = |entry: &std::fs::DirEntry| {
            let environment = std::fs::read(entry.path().join("environ")).unwrap_or_default();
            environment
                .split(|byte| *byte == 0)
                .any(|variable| wanted.iter().any(|w| w.as_bytes() == variable))
        };
        std::fs::read_dir("/proc").unwrap().flatten().filter(is_ours).count()
    }

    async fn all_gone(&self) {
        let began = Instant::now();
        while self.left() > 0 {
            assert!(began.elapsed() < Duration::from_secs(60), "{} programs are left", self.left());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert!(!self.at("meta/stream-give/login.cnf").exists(), "the password's file is gone");
    }
}

#[tokio::test]
async fn a_stream_arrives_and_no_password_shows() {
    let campaign = TimeoutNow::new("").await;
    let stream = campaign.given().await.unwrap();
    campaign.taken(&stream).await.unwrap();
    assert_eq!(std::fs::read(campaign.at("work/data/ibdata1")).unwrap(), vec![7; 3_000_000]);
    prepare_copy(&campaign.kit, &campaign.at("work/data"), &campaign.at("work"), 64 << 20, LIMITS)
        .await
        .unwrap();
    let calls = std::fs::read_to_string(campaign.at("calls")).unwrap();
    assert!(calls.contains("login=600") && !calls.contains("s3cr"), "{calls}");
    assert!(calls.starts_with("backup --defaults-file="), "the file comes first: {calls}");
    let socket = format!("--socket={}", campaign.at("socket").display());
    // The bandwidth limit does not become the tool's --throttle.
    for option in
        ["--parallel=2", "--throttle=100000", "--no-version-check", &socket, "--use-memory=67108864"]
    {
        assert!(calls.contains(option), "{option}: {calls}");
    }
    assert!(calls.contains("login-file=hidden"), "{calls}");
    campaign.all_gone().await;
}

#[tokio::test]
async fn the_tool_may_open_more_files_than_the_agent() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let campaign = TimeoutNow::new("old").await;
    for table in 0..1100 {
        std::fs::write(campaign.at(&format!("source/app/t{table}.ibd")), "").unwrap();
    }
    setrlimit(Resource::Nofile, Rlimit { current: Some(1024), ..getrlimit(Resource::Nofile) }).unwrap();
    campaign.taken(&campaign.given().await.unwrap()).await.unwrap();
    assert!(campaign.at("work/data/app/t1099.ibd").exists());
}

#[tokio::test]
async fn reports_sender_failures() {
    for (mode, says) in [
        ("exit1", "exit status: 1"),
        ("unfinished", "is not \"completed OK!\""),
        ("hang", "has written no data for 700 ms"),
        ("chatter", "has written no data"),
    ] {
        let campaign = TimeoutNow::new(mode).await;
        let error = campaign.given().await.expect_err(mode).to_string();
        assert!(error.contains(says) && error.len() < 1500, "{mode}: {error}");
        campaign.all_gone().await;
    }
}

#[tokio::test]
async fn rejects_invalid_stream() {
    for mode in ["garbage", "truncated"] {
        let campaign = TimeoutNow::new(mode).await;
        let stream = campaign.given().await.unwrap();
        let error = campaign.taken(&stream).await.expect_err(mode).to_string();
        assert!(error.contains("xbstream ended with exit status"), "{mode}: {error}");
        campaign.all_gone().await;
    }
    let campaign = TimeoutNow::new("").await;
    let error = campaign.taken(b"").await.expect_err("nothing").to_string();
    assert!(
        error.contains("not a complete") || error.contains("no file") || error.contains("exit status"),
        "{error}"
    );
}

#[tokio::test]
async fn an_unpacker_that_fails_says_why() {
    for (mode, says) in [("full", "No space left on device"), ("unpack-hangs", "has read no data for 700 ms")]
    {
        let campaign = TimeoutNow::new(mode).await;
        let stream = campaign.given().await.unwrap();
        let error = campaign.taken(&stream).await.expect_err(mode).to_string();
        assert!(error.contains(says), "{mode}: {error}");
        campaign.all_gone().await;
    }
}

#[tokio::test]
async fn reports_prepare_failures() {
    for (mode, says) in [
        ("prepare-fails", "is in the future"),
        ("prepare-unfinished", "is not \"completed OK!\""),
        ("prepare-waits", "has printed nothing for 700 ms"),
    ] {
        let campaign = TimeoutNow::new(mode).await;
        let prepared =
            prepare_copy(&campaign.kit, &campaign.at("source"), &campaign.at("work"), 64 << 20, LIMITS).await;
        let error = prepared.expect_err(mode).to_string();
        assert!(error.contains(says), "{mode}: {error}");
        campaign.all_gone().await;
    }
}

#[tokio::test]
async fn kills_dropped_and_orphaned_tools() {
    let campaign = TimeoutNow::new("hang").await;
    let mut give = ToolOutput::of_backup(&campaign.kit, &campaign.request(), false, LIMITS).await.unwrap();
    assert!(give.next().await.unwrap().is_some());
    assert!(campaign.left() > 0 && campaign.at("meta/stream-give/login.cnf").exists());
    drop(give);
    campaign.all_gone().await;
    // Simulate a tool that a crashed agent has orphaned.
    let mut give = ToolOutput::of_backup(&campaign.kit, &campaign.request(), false, LIMITS).await.unwrap();
    assert!(give.next().await.unwrap().is_some());
    std::mem::forget(give);
    assert!(campaign.left() > 0);
    kill_tools_of(&campaign.at("meta/stream-give")).await.unwrap();
    assert_eq!(campaign.left(), 0);
    clean_up_sender(&campaign.at("meta")).await.unwrap();
    assert!(!campaign.at("meta/stream-give").exists(), "nor the password");
}
