//! Finalizes a tool's copy on a real server.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::future::pending;

use crate::support::*;
use tokio::sync::watch;
use xenon_backup::{
    CloneFrom, CloneLimits, CloneRequest, CopyPosition, CopyProgress, Scratch, ScratchOptions, WorkDir,
    clone_data, finalize_copy, read_position, remove_non_data_files, strip_identity,
};
use xenon_dialect::ServerVersion;
use xenon_gtid::GtidSet;

/// Transactions that the copy's own table of GTIDs lacks: seen where that table is written after the copy's moment.
#[tokio::test(flavor = "multi_thread")]
async fn server_a_copy_gets_the_position_that_its_tool_has_noted() {
    let server = Server::start(61).await;
    server.mysql_client.control(LONG).await.unwrap().open_for_writes(LONG).await.unwrap();
    server.sql("CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY); INSERT INTO d.t VALUES (1)").await;
    let state = server.mysql_client.observe(LONG).await.unwrap();
    let (executed, version) = (state.executed, state.version);
    let work = WorkDir::open(server.dir.path(), ".xenon-copy", &server.data_dir()).unwrap();
    let copy = work.path().join("data");
    let request = CloneRequest { from: CloneFrom::Local, to: copy.clone(), limits: CloneLimits::default() };
    server.mysql_client.control(LONG).await.unwrap().load_clone_plugin(LONG).await.unwrap();
    clone_data(&server.mysql_client, &request, &watch::Sender::new(CopyProgress::default()), pending())
        .await
        .unwrap();

    let mut more =
        "6e11fa47-71ca-11e1-9e33-c80aa9429562:1-9,\n7e11fa47-71ca-11e1-9e33-c80aa9429562:5:a_tag:1-3"
            .to_owned();
    if ServerVersion::parse(&version) < ServerVersion::parse("8.3.0") {
        more = more.replace(":a_tag:1-3", ":7-9");
    }
    let text = format!("binlog.000002\t157\t{executed},\n{more}\n");
    std::fs::write(copy.join("xtrabackup_binlog_info"), text).unwrap();
    std::fs::write(copy.join("binlog.000002"), "not a log").unwrap();
    let noted = read_position(&copy).unwrap();
    let CopyPosition::Gtids(position) = noted.clone() else { panic!("MySQL's") };
    let more: GtidSet = more.replace('\n', "").parse().unwrap();
    assert_eq!(position, executed.union(&more));
    remove_non_data_files(&copy).unwrap();
    assert!(!copy.join("binlog.000002").exists() && !copy.join("xtrabackup_binlog_info").exists());
    let options = ScratchOptions::new(server.options.clone(), work.clone(), 32);
    let facts = finalize_copy(&options, &copy, &noted).await.unwrap();
    assert_eq!((facts.executed, facts.tables), (position.clone(), 1));
    // The position was stored, so a second run adds nothing.
    strip_identity(&copy).unwrap();
    let scratch = Scratch::start_on(&options, &copy, LONG).await.unwrap();
    assert_eq!(scratch.facts(LONG).await.unwrap().executed, position);
    scratch.kill().await.unwrap();
    work.remove().unwrap();
}
