//! Statements for which a server would say OK, although the cluster would not keep their effect.

use crate::client::Login;
use crate::fixture::{Fixture, USER, connect, wait_until};

crate::on_both_families!(with_binary_log: unlogged_writes_are_refused, read_port_decides_no_xa_branch);

const UNLOGGED: u16 = 1290;
const READ_PORT: u16 = 1792;

fn unlogged_writes_are_refused(fixture: &mut Fixture<'_>) {
    const INSERT: &str = "INSERT INTO t (v) VALUES ('unlogged')";
    let loader = Login { user: "loader", ..USER };
    fixture.admin.run("CREATE USER loader IDENTIFIED BY 'for-tests'; GRANT ALL ON *.* TO loader");
    fixture
        .admin
        .run("CREATE FUNCTION a.put_one() RETURNS INT BEGIN INSERT INTO t () VALUES (); RETURN 1; END");
    let mut client = connect(fixture.write_port, loader).unwrap();
    // No scan can see what this procedure does.
    client.run(
        "CREATE PROCEDURE unlog() BEGIN SET @s = CONCAT('SET sql_log', '_bin = 0'); PREPARE s FROM @s; EXECUTE s; END",
    );
    // Each case has its allowed statements, and then the refused one.
    let mut cases = vec![
        ("DO 1", "SET @@SESSION.SQL_LOG_BIN= 0"),
        ("DO 1", "/*!40101 SET autocommit = 1, SESSION `sql_log_bin` := 'OFF' */"),
        ("DO 1", "CREATE TABLE event (i INT); SET sql_log_bin = 0; INSERT INTO t () VALUES ()"),
        ("DO 1", "PREPARE s FROM 'SET sql_log_bin = 0'"),
        ("SET @off = 0", "SET sql_log_bin = @off; INSERT INTO t () VALUES ()"),
        ("SET sql_log_bin = 1 - 1|SELECT * FROM t", INSERT),
        ("SET @off = 0|SET sql_log_bin = @off", "SELECT put_one()"),
        ("CALL unlog()", "INSERT INTO t (v) VALUES (LAST_INSERT_ID())"),
        ("CALL unlog()", "CREATE TABLE u (i INT)"),
        ("CALL unlog()", "CALL put()"),
        ("DO 1", "CREATE PROCEDURE p() BEGIN DO 1; END; SET sql_log_bin = 0; INSERT INTO t () VALUES ()"),
    ];
    if fixture.is_mariadb() {
        cases.push((
            "DO 1",
            "SET STATEMENT max_statement_time = 20, sql_log_bin = 0 FOR INSERT INTO t () VALUES ()",
        ));
        cases.push(("DO 1", "EXECUTE IMMEDIATE 'SET sql_log_bin = 0'"));
        cases.push((
            "DO 1",
            "BEGIN NOT ATOMIC SET STATEMENT sql_log_bin = 0 FOR INSERT INTO t () VALUES (); END",
        ));
        cases.push(("DO 1", "BEGIN NOT ATOMIC SET sql_log_bin = 0; INSERT INTO t () VALUES (); END"));
        cases.push(("DO 1", "IF 0 THEN DO 1; ELSE SET sql_log_bin = 0; INSERT INTO t () VALUES (); END IF"));
    }
    for (allowed, refused) in cases {
        let mut client = connect(fixture.write_port, loader).unwrap();
        allowed.split('|').for_each(|sql| drop(client.run(sql)));
        let reply = client.query(refused);
        assert_eq!(reply.error, Some(UNLOGGED), "{refused} after {allowed}");
        assert!(["--set-gtid-purged=OFF", "--enable-binlog"].iter().all(|it| reply.packets[0].contains(it)));
        client.run("SET sql_log_bin = 1");
        client.run("DELETE FROM b.t");
    }
    client.prepare("SET sql_log_bin = 0");
    assert_eq!(client.execute(0, None, false).error, Some(UNLOGGED));
    assert_eq!(fixture.stored(), "");

    // A dump from which somebody has removed the line that switches the log off.
    client.run("SET @saved = @@SESSION.SQL_LOG_BIN");
    client.run("SET @@SESSION.SQL_LOG_BIN = @saved");
    client.run("INSERT INTO t (v) VALUES ('logged')");
    assert_eq!(fixture.stored(), "logged");

    client.run(
        "CREATE PROCEDURE hide(writes INT) BEGIN IF writes THEN SET sql_log_bin = 0; INSERT INTO t () VALUES (); \
         SET sql_log_bin = 1; END IF; END",
    );
    client.run("CREATE PROCEDURE wrap() CALL a.Hide(1)");
    client.run("CREATE PROCEDURE b.hide() DO 1");
    let (_router, scanning_port) = fixture.add_node();
    let mut client = connect(scanning_port, loader).unwrap();
    wait_until(|| client.query("CALL hide(0)").error == Some(UNLOGGED));
    for call in ["CALL `a`.`HIDE`(1)", "CALL wrap", "PREPARE s FROM 'CALL wrap()'"] {
        assert_eq!(client.query(call).error, Some(UNLOGGED), "{call}");
    }
    for allowed in ["CALL b.hide()", "USE b", "CALL hide()"] {
        client.run(allowed);
    }
    assert_eq!(fixture.stored(), "logged");
}

fn read_port_decides_no_xa_branch(fixture: &mut Fixture<'_>) {
    let mut writer = fixture.client();
    writer.run("XA START 'x'; INSERT INTO t (v) VALUES ('xa'); XA END 'x'; XA PREPARE 'x'");
    let mut reader = connect(fixture.read_port, USER).unwrap();
    for refused in ["XA COMMIT 'x'", "XA ROLLBACK 'x'", "DO 1; XA COMMIT 'x'"] {
        assert_eq!(reader.query(refused).error, Some(READ_PORT), "{refused}");
    }
    for sql in ["XA START 'own'", "SELECT * FROM t", "XA END 'own'"] {
        reader.run(sql);
    }
    assert_eq!(reader.query("XA PREPARE 'own'").error, Some(READ_PORT));
    reader.run("XA COMMIT 'own' ONE PHASE");
    assert_eq!(fixture.stored(), "");
    writer.run("XA COMMIT 'x'");
    assert_eq!(fixture.stored(), "xa");
}
