//! Session state that is used by something other than a statement's own text.

use crate::client::{CLOSED, Login};
use crate::fixture::{Fixture, USER, connect, wait_until};

crate::on_both_families!(
    insert_id,
    counts_and_sequences,
    locks_and_variables,
    unreported_changes,
    ordinary_objects_close_nothing,
    objects_found_after_the_capture,
    later_objects_are_found
);

const INSERT: &str = "INSERT INTO t () VALUES ()";
const DUPLICATE: &str = "INSERT INTO t (id) VALUES (1), (1)";
const TRIGGER: &str = "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW";

/// Checks the result of `after` following a switchover and following a crash. `None` stands for a closed connection.
fn check(fixture: &mut Fixture<'_>, objects: &str, before: &str, after: &str, expected: [Option<&str>; 2]) {
    for (crashes, expected) in [false, true].into_iter().zip(expected) {
        println!("{objects}; {before}; crash: {crashes}; {after}");
        fixture.admin.run("DROP DATABASE b; CREATE DATABASE b; USE b; CREATE TABLE t LIKE a.t");
        fixture.admin.run(objects);
        // A new router scans the objects, and its first move waits for the result.
        let mut fixture = Fixture::new(fixture.server, fixture.base);
        let mut first = fixture.client();
        fixture.switch_over();
        first.query("DO 1");
        // With EOF packets, the server reports the fewest changes.
        let mut client = connect(fixture.write_port, Login { capabilities: 0, schema: "b", ..USER }).unwrap();
        assert_eq!(client.query(before).error, (before == DUPLICATE).then_some(1062));
        if crashes {
            fixture.fail_over()
        } else {
            fixture.switch_over()
        }
        match expected {
            Some(rows) => assert_eq!(client.run(after), rows),
            None => assert_eq!(client.query(after).error, Some(CLOSED)),
        }
    }
}

fn insert_id(fixture: &mut Fixture<'_>) {
    let trigger = format!("{TRIGGER} SET NEW.v = LAST_INSERT_ID()");
    for (objects, after, rows) in [
        (trigger.as_str(), "INSERT INTO t () VALUES (); SELECT MAX(v) FROM t", "1"),
        ("CREATE FUNCTION f() RETURNS INT RETURN @@identity", "SELECT f()", "1"),
        ("CREATE VIEW w AS SELECT LAST_INSERT_ID() x", "SELECT * FROM w", "1"),
        ("DO 1", "SHOW VARIABLES LIKE 'last_insert_id'", "last_insert_id,1"),
    ] {
        for before in [INSERT, "DO LAST_INSERT_ID(1)"] {
            check(fixture, objects, before, after, [Some(rows), None]);
        }
    }
    let view = "CREATE VIEW w AS SELECT LAST_INSERT_ID(55) x";
    check(fixture, view, "SELECT * FROM w", "SELECT LAST_INSERT_ID()", [Some("55"), None]);
    let before = "SET sql_auto_is_null = 1; INSERT INTO t () VALUES ()";
    check(fixture, "DO 1", before, "SELECT id FROM t WHERE id IS NULL", [None; 2]);
}

fn counts_and_sequences(fixture: &mut Fixture<'_>) {
    check(fixture, "CREATE VIEW w AS SELECT ROW_COUNT() x", INSERT, "SELECT * FROM w", [None; 2]);
    if fixture.is_mariadb() {
        for (object, after) in [
            ("CREATE VIEW w AS SELECT PREVIOUS VALUE FOR s x", "SELECT * FROM w"),
            ("ALTER TABLE t ADD n INT DEFAULT (LASTVAL(b.s))", INSERT),
        ] {
            check(
                fixture,
                &format!("CREATE SEQUENCE s; {object}"),
                "SELECT NEXT VALUE FOR s",
                after,
                [None; 2],
            );
        }
    }
}

fn locks_and_variables(fixture: &mut Fixture<'_>) {
    check(fixture, &format!("{TRIGGER} DO GET_LOCK(CONCAT(UUID()), 0)"), INSERT, "DO 1", [None; 2]);
    check(fixture, "CREATE VIEW w AS SELECT a.hidden_lock() x", "SELECT * FROM w", "DO 1", [None; 2]);
    let procedure = "CREATE PROCEDURE p() SET TRANSACTION READ ONLY";
    check(fixture, procedure, "CALL p()", INSERT, [None; 2]);
    for body in [
        "SET NEW.v = (@n := IFNULL(@n, 0) + 1)",
        "BEGIN SELECT IFNULL(@n, 0) + 1 INTO @n; SET NEW.v = @n; END",
    ] {
        let after = "INSERT INTO t () VALUES (); SELECT MAX(v) FROM t";
        check(fixture, &format!("{TRIGGER} {body}"), INSERT, after, [Some("2"), None]);
    }
}

fn unreported_changes(fixture: &mut Fixture<'_>) {
    fixture.admin.run("DROP TRIGGER a.g2");
    for (body, after, expected) in [
        ("SET default_week_format = 3", "SELECT @@default_week_format", [Some("3"), None]),
        ("SET @a = 3", "SELECT @a", [Some("3"), None]),
        ("CREATE TEMPORARY TABLE IF NOT EXISTS u (i INT)", "DO 1", [None; 2]),
        ("UPDATE settings SET time_zone = 1, role = 2", "SELECT 1", [Some("1"); 2]),
    ] {
        let objects = format!(
            "CREATE TABLE settings (time_zone INT, role INT); CREATE FUNCTION act() RETURNS INT BEGIN {body}; RETURN 1; END"
        );
        check(
            fixture,
            &format!("{objects}; CREATE VIEW w AS SELECT act() x"),
            "SELECT * FROM w",
            after,
            expected,
        );
        check(fixture, &format!("{objects}; {TRIGGER} SET NEW.v = act()"), DUPLICATE, after, expected);
    }
}

fn ordinary_objects_close_nothing(fixture: &mut Fixture<'_>) {
    let objects = format!(
        "CREATE VIEW w AS SELECT COUNT(*) row_count FROM t; \
         {TRIGGER} BEGIN INSERT INTO a.t (v) VALUES (@author); SET NEW.v = ROW_COUNT(); END"
    );
    check(fixture, &objects, INSERT, "INSERT INTO t () VALUES (); SELECT * FROM w", [Some("2"); 2]);
}

/// A drain captures the sessions while it reads the definitions again.
fn objects_found_after_the_capture(fixture: &mut Fixture<'_>) {
    for body in ["SET @a = 3", "SELECT 3 INTO @a"] {
        let mut fixture = Fixture::new(fixture.server, fixture.base);
        let mut first = fixture.client();
        fixture.switch_over();
        first.query("DO 1");
        fixture.admin.run(&format!(
            "CREATE FUNCTION b.act() RETURNS INT BEGIN {body}; RETURN 1; END; \
             CREATE VIEW b.recent AS SELECT b.act() x, IF(0, LAST_INSERT_ID(), 0) y"
        ));
        let mut client = connect(fixture.write_port, Login { capabilities: 0, schema: "b", ..USER }).unwrap();
        client.run("SELECT * FROM recent");
        fixture.switch_over();
        // Once the port knows the view, its LAST_INSERT_ID() makes a crash close every session that has run a statement.
        wait_until(|| {
            let mut probe = fixture.client();
            probe.run("SELECT 1");
            fixture.fail_over();
            probe.query("DO 1").error == Some(CLOSED)
        });
        if client.query("DO 1").error != Some(CLOSED) {
            assert_eq!(client.run("SELECT @a"), "3", "{body}");
        }
        fixture.admin.run("DROP VIEW b.recent; DROP FUNCTION b.act");
    }
}

fn later_objects_are_found(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    fixture.switch_over();
    client.run("CREATE VIEW b.later AS SELECT FOUND_ROWS() x");
    wait_until(|| {
        fixture.switch_over();
        client.query("DO 1").error == Some(CLOSED)
    });
}
