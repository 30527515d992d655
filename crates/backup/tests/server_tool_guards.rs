//! The real mariadb-backup meets an administrator's settings, an incomplete copy, and a waiting client.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use tokio::sync::watch;
use xenon_backup::{
    BackupProgress, BackupRequest, BackupSender, CopyError, Manifest, StreamError, StreamLimits, Tool,
    find_backup_tools, take_backup,
};

use crate::server_mariabackup::{LONG, MariaDb};

const TABLES: &str = "CREATE DATABASE app; CREATE TABLE app.kept (id INT PRIMARY KEY); \
     CREATE TABLE app.excluded (id INT PRIMARY KEY)";

async fn back_up(request: &BackupRequest) -> Result<Manifest, CopyError> {
    let (_hold, never) = watch::channel(false);
    Box::pin(take_backup(request, &watch::Sender::new(BackupProgress::default()), never)).await
}

/// Installs a mariadb-backup that leaves a table out and still reports success.
async fn install_forgetful_tool(server: &MariaDb, bindir: &Path) {
    let real = find_backup_tools(Tool::Mariabackup, &server.places()).await.unwrap();
    std::fs::create_dir(bindir).unwrap();
    symlink(real.unpacker, bindir.join("mbstream")).unwrap();
    let script = format!("#!/bin/sh\nexec '{}' \"$@\" --tables-exclude=excluded\n", real.program.display());
    let program = bindir.join("mariadb-backup");
    std::fs::write(&program, script).unwrap();
    std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o755)).unwrap();
}

#[tokio::test]
async fn a_backup_has_all_tables_and_prepared_branches() {
    let base = xenon_skip::require("mariadb");
    let dir = tempfile::Builder::new().prefix("xenon-mariadb-").tempdir().unwrap();
    let foreign = "[mariabackup]\ntables-exclude = excluded\nno-lock\n[xtrabackup]\ncompress\n";
    let server = MariaDb::at(&base, &dir.path().join("1"), 1).with_options(foreign).initialized();
    server.sql(TABLES);
    server.sql("XA START 'a'; INSERT INTO app.kept VALUES (1); XA END 'a'; XA PREPARE 'a'");
    let mut request = server.backup_request(&dir.path().canonicalize().unwrap().join("backup"));
    let manifest = back_up(&request).await.expect("a backup");
    assert_eq!((manifest.method.as_str(), manifest.tables), ("mariabackup", 2));
    assert!(manifest.files.iter().all(|file| !file.path.contains("inventory")), "{:?}", manifest.files);

    server.sql("XA COMMIT 'a'");
    request.stream.places.bindir = dir.path().join("tools");
    install_forgetful_tool(&server, &request.stream.places.bindir).await;
    let manifest = back_up(&request).await.expect("another method");
    assert_eq!((manifest.method.as_str(), manifest.tables), ("logical", 2));
    assert!(manifest.notes[0].ends_with("lacks 1 table(s) of its source: app.excluded"), "{manifest:?}");

    // No logical copy has the history of such a table.
    server.sql("CREATE TABLE app.versioned (id INT) WITH SYSTEM VERSIONING");
    let error = back_up(&request).await.expect_err("no method is left").to_string();
    assert!(error.contains("app.excluded"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tool_gives_way_while_its_recipient_is_stuck() {
    const DATA_FILE: &[u8] = b"large.MYD";
    let base = xenon_skip::require("mariadb");
    let dir = tempfile::Builder::new().prefix("xenon-mariadb-").tempdir().unwrap();
    let server = MariaDb::new(&base, dir.path(), 1);
    server.sql(
        "CREATE DATABASE app; \
         CREATE TABLE app.large ENGINE = MyISAM SELECT REPEAT('x', 1000000) b FROM app.seq_1_to_30",
    );
    let tools = find_backup_tools(Tool::Mariabackup, &server.places()).await.unwrap();
    let mut sender =
        BackupSender::start(&tools, &server.serve_request(), StreamLimits::default()).await.unwrap();
    // The tool copies this file under its lock.
    let mut stream = Vec::new();
    while memchr::memmem::find(&stream, DATA_FILE).is_none() {
        stream.drain(..stream.len().saturating_sub(DATA_FILE.len()));
        stream.extend(sender.next().await.unwrap().expect("the table comes"));
    }
    let insert = |_: &_| "INSERT INTO app.large VALUES ('y')".to_owned();
    server.mysql_client().query_once("writing", insert, LONG).await.expect("the lock is released");
    let error = loop {
        match sender.next().await {
            Ok(chunk) => assert!(chunk.is_some(), "the copy is reported as complete"),
            Err(error) => break error,
        }
    };
    assert!(matches!(error, StreamError::GaveWay { .. }) && error.rules_out_tool(), "{error}");
}
