//! M2: whatever commits on a server with `read_only` is named beforehand.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::support::*;
use mysql_async::prelude::Queryable;
use xenon_plan::import::write_paths::Closing::{self, ByAgent, ByOperator, Switchover};

const INSERT: &str = "INSERT INTO shop.t VALUES (1)";

async fn named(server: &Server, closing: Closing) -> String {
    format!("{:?}", server.mysql_client.writers(LONG).await.unwrap().paths_after(closing).lasting)
}

async fn commits(server: &Server, statements: &[&str]) -> bool {
    let Ok(mut session) = client(&server.host, server.port, "shop", "shop").await else { return false };
    for sql in statements {
        if session.query_drop(*sql).await.is_err() {
            return false;
        }
    }
    true
}

/// The administrator defines a trigger, a view and a function, and none of them lets a client write.
async fn prepare(server: &Server) {
    for sql in [
        "SET GLOBAL read_only = 0, GLOBAL log_bin_trust_function_creators = 1",
        "CREATE DATABASE shop; CREATE TABLE shop.t (id INT); CREATE TABLE shop.u (id INT)",
        "CREATE USER shop IDENTIFIED BY 'shop'; GRANT ALL ON shop.* TO shop",
        "ALTER USER root@localhost ACCOUNT LOCK",
        "CREATE TRIGGER shop.copy AFTER INSERT ON shop.u FOR EACH ROW INSERT INTO shop.t VALUES (1)",
        "CREATE FUNCTION shop.f() RETURNS INT BEGIN INSERT INTO shop.t VALUES (1); RETURN 1; END",
        "CREATE VIEW shop.v AS SELECT id FROM shop.t; CREATE VIEW shop.w AS SELECT shop.f()",
    ] {
        server.sql(sql).await;
    }
    for is_closed in [false, true] {
        server.sql(&format!("SET GLOBAL read_only = {is_closed}")).await;
        for sql in [
            "INSERT INTO shop.u VALUES (1)",
            "INSERT INTO shop.v VALUES (1)",
            "SET @id = shop.f()",
            "SELECT * INTO @id FROM shop.w",
        ] {
            assert_eq!(commits(server, &[sql]).await, !is_closed, "{sql}");
        }
    }
    assert_eq!(named(server, ByOperator).await, "[]");
}

async fn add_programs(server: &Server) {
    server.sql(&format!("CREATE EVENT shop.tick ON SCHEDULE AT NOW() + INTERVAL 1 DAY DO {INSERT}")).await;
    server.sql("SET GLOBAL event_scheduler = ON").await;
    assert!(named(server, ByOperator).await.contains("shop.tick"));
    server.sql(&format!("CREATE PROCEDURE shop.put() {INSERT}")).await;
    assert!(commits(server, &["CALL shop.put()"]).await);
    assert!(named(server, ByOperator).await.contains("shop.put"));
    assert_eq!(named(server, ByAgent).await, "[]");
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_names_every_write_path() {
    let server = Server::start_mariadb(236, "").await;
    server.sql("SET GLOBAL rpl_semi_sync_master_enabled = OFF").await;
    prepare(&server).await;
    server.sql("CREATE ROLE low, high; GRANT low TO high; GRANT high TO shop").await;
    for holder in ["shop", "low", "PUBLIC"] {
        server.sql(&format!("GRANT READ_ONLY ADMIN ON *.* TO {holder}")).await;
        assert!(commits(&server, &["SET ROLE high", INSERT]).await, "{holder}");
        let path = server.mysql_client.writers(LONG).await.unwrap().paths_after(ByAgent).lasting.remove(0);
        assert!(path.what.contains("'shop'@'%'"), "{path:?}");
        server.sql(path.remedy.split(';').next().unwrap()).await;
        assert!(!commits(&server, &["SET ROLE high", INSERT]).await, "{holder}");
        assert_eq!(named(&server, ByAgent).await, "[]");
    }

    add_programs(&server).await;
    assert!(named(&server, Switchover).await.contains("shop.put"));
    let mut control = server.mysql_client.control(LONG).await.unwrap();
    assert!(!control.is_fully_closed().await.unwrap());
    control.close_source(LONG).await.unwrap().unwrap();
    assert!(control.is_fully_closed().await.unwrap());
    assert!(!commits(&server, &["CALL shop.put()"]).await);
    for grant in ["CONNECTION ADMIN ON *.*", "REPLICATION SLAVE ON *.*", "SELECT ON *.*", "SELECT ON mysql.*"]
    {
        server.sql(&format!("GRANT {grant} TO shop")).await;
        assert!(commits(&server, &["CALL shop.put()"]).await, "{grant}");
        assert!(named(&server, ByAgent).await.contains("shop.put"), "{grant}");
        server.sql(&format!("REVOKE {grant} FROM shop")).await;
    }

    // An application shares the agents' account.
    let mut application = server.client().await;
    application.query_drop("USE shop").await.unwrap();
    assert!(named(&server, ByAgent).await.contains(&format!("session {}", application.id())));
}

#[tokio::test(flavor = "multi_thread")]
async fn mysql_names_every_write_path() {
    let server = Server::start(237).await;
    prepare(&server).await;
    if !is_57() {
        server.sql("CREATE ROLE high; GRANT CONNECTION_ADMIN ON *.* TO high").await;
        for (grant, revoke) in [
            ("GRANT high TO shop", "REVOKE high FROM shop"),
            ("SET GLOBAL mandatory_roles = '`high`@`%`'", "SET GLOBAL mandatory_roles = ''"),
        ] {
            server.sql(grant).await;
            assert!(commits(&server, &["SET ROLE high", INSERT]).await, "{grant}");
            assert!(named(&server, ByOperator).await.contains("'shop'@'%'"), "{grant}");
            server.sql(revoke).await;
            assert_eq!(named(&server, ByOperator).await, "[]");
        }
    }
    add_programs(&server).await;
    let mut control = server.mysql_client.control(LONG).await.unwrap();
    assert!(!control.is_fully_closed().await.unwrap());
    server.sql("SET GLOBAL super_read_only = ON").await;
    assert!(control.is_fully_closed().await.unwrap());
    assert!(!commits(&server, &["CALL shop.put()"]).await);
    assert_eq!(named(&server, ByOperator).await, "[]");
}
