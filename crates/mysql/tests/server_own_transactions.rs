//! A replica gets its own transactions back without a replication loop (L5).
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::time::Duration;

use crate::support::*;
use xenon_mysql::{Applied, PeerTls, Secret};
use xenon_mysqld::Mysqld;
use xenon_plan::observation::SourceAddress;

/// Gives the server fresh data under the same server_id, like a rebuild from a donor that lacked all its writes.
async fn lose_data(server: &mut Server) {
    server.mysqld.kill().unwrap();
    server.mysqld.gone(LONG).await.unwrap();
    std::fs::remove_dir_all(server.data_dir()).unwrap();
    copy_template(server.dir.path());
    server.mysqld = Mysqld::start(&server.options).await.expect("start");
    server.wait_serving().await;
}

async fn follow(replica: &Server, source: &Server, password: &Secret) {
    let mut control = replica.mysql_client.control(LONG).await.unwrap();
    let address = SourceAddress { host: source.host.clone(), port: source.port };
    control.point_at(&address, "repl", password, &PeerTls::Unverified, true, LONG).await.unwrap();
    control.start_replication(LONG).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn own_transactions_replicate_back_without_loop() {
    let (mut first, second) = tokio::join!(Server::start(91), Server::start(92));
    let password: Secret = "re'pl".into();
    for server in [&first, &second] {
        let mut control = server.mysql_client.control(LONG).await.unwrap();
        control.ensure_replication_account("repl", &password, &Members::default(), LONG).await.unwrap();
    }
    first.mysql_client.control(LONG).await.unwrap().open_for_writes(LONG).await.unwrap();
    first
        .sql("CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY); INSERT INTO d.t VALUES (1), (2), (3)")
        .await;
    let written = first.mysql_client.observe(LONG).await.unwrap().executed;
    follow(&second, &first, &password).await;
    let mut control = second.mysql_client.control(LONG).await.unwrap();
    assert_eq!(control.wait_applied(&written, LONG).await.unwrap(), Applied::Applied);
    drop(control);

    lose_data(&mut first).await;
    follow(&first, &second, &password).await;
    let mut control = first.mysql_client.control(LONG).await.unwrap();
    assert_eq!(control.wait_applied(&written, LONG).await.unwrap(), Applied::Applied, "its own, too");
    drop(control);
    let rows: Option<u64> = {
        use mysql_async::prelude::Queryable;
        first.client().await.query_first("SELECT COUNT(*) FROM d.t").await.unwrap()
    };
    assert_eq!(rows, Some(3));

    // The servers now replicate from each other. The second one's write is applied once on each, without looping.
    let mut control = second.mysql_client.control(LONG).await.unwrap();
    control.stop_replication(LONG).await.unwrap();
    drop(control);
    follow(&second, &first, &password).await;
    second.mysql_client.control(LONG).await.unwrap().open_for_writes(LONG).await.unwrap();
    second.sql("INSERT INTO d.t VALUES (4)").await;
    let wanted = second.mysql_client.observe(LONG).await.unwrap().executed;
    let mut control = first.mysql_client.control(LONG).await.unwrap();
    assert_eq!(control.wait_applied(&wanted, LONG).await.unwrap(), Applied::Applied);
    drop(control);
    let positions = async || {
        let (one, two) = (
            first.mysql_client.observe(LONG).await.unwrap(),
            second.mysql_client.observe(LONG).await.unwrap(),
        );
        (one.executed, one.binlog_position, two.executed, two.binlog_position)
    };
    let before = positions().await;
    assert_eq!(before.0, before.2, "equal");
    tokio::time::sleep(Duration::from_millis(1500)).await;
    assert_eq!(positions().await, before, "nothing moves any more");
}
