//! Session state in a move. The differential test covers the combinations.

use crate::client::{CLOSED, Parameter, RESET_CONNECTION};
use crate::fixture::Fixture;
use xenon_router::PinReason;

crate::on_both_families!(
    values_move,
    prepared_statement_keeps_its_schema,
    prepared_statement_keeps_its_sql_mode_or_fails,
    role_is_restored_before_the_schema,
    pinned_sessions_are_listed_and_closed,
    lost_values_give_an_error,
    failed_move_closes_the_connection,
    crash_keeps_what_is_known,
    commands_above_one_packet_pass,
);

fn values_move(fixture: &mut Fixture<'_>) {
    let mut cases = vec![
        ("INSERT INTO t () VALUES (); INSERT INTO t VALUES (900, '')", "LAST_INSERT_ID()", "1"),
        ("CALL put()", "LAST_INSERT_ID()", "901"),
        ("UPDATE t SET v = (@x := id) WHERE id = 900", "@x", "900"),
        ("CALL hidden_variable()", "@hidden", "8"),
        ("SET max_join_size = 1; SET sql_big_selects = 1", "@@max_join_size, @@sql_big_selects", "1,1"),
        ("CALL output(@x)", "@x", "7"),
        ("SET @x = REPEAT('x', 300000)", "LENGTH(@x)", "300000"),
        (
            "SET SESSION long_query_time = 1.5, foreign_key_checks = OFF",
            "@@long_query_time, @@foreign_key_checks",
            "1.500000,0",
        ),
        ("CREATE PROCEDURE unused() BEGIN DECLARE i INT; SET i = 1; END", "1", "1"),
        // The session setup of pt-online-schema-change.
        (
            "SET @@SQL_QUOTE_SHOW_CREATE = 1/*!40101, @@SQL_MODE='NO_AUTO_VALUE_ON_ZERO'*/",
            "@@sql_mode",
            "NO_AUTO_VALUE_ON_ZERO",
        ),
        (
            "/*!40101 SET @OLD_SQL_MODE := @@SQL_MODE, @@SQL_MODE := '' */",
            "@OLD_SQL_MODE = @@global.sql_mode",
            "1",
        ),
    ];
    if fixture.is_mariadb() {
        cases.push(("INSERT INTO t () VALUES () RETURNING id", "LAST_INSERT_ID()", "902"));
        cases.push(("SET STATEMENT max_statement_time = 20 FOR DO 1", "@@max_statement_time", "0.000000"));
    }
    for (statement, expression, expected) in cases {
        let mut client = fixture.client();
        client.run(statement);
        fixture.switch_over();
        assert_eq!(client.run(&format!("SELECT {expression}")), expected, "{statement}");
    }
}

fn prepared_statement_keeps_its_schema(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    client.prepare(&format!("INSERT INTO t (v) VALUES ('in a') /* {} */", "x".repeat(300_000)));
    client.run("USE b");
    for _ in 0..2 {
        fixture.switch_over();
        assert_eq!(client.execute(0, None, false).error, None);
    }
    assert_eq!(client.run("SELECT DATABASE(), COUNT(*) FROM t"), "b,0");
    assert_eq!(fixture.stored(), "in a;in a");
}

fn prepared_statement_keeps_its_sql_mode_or_fails(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    client.prepare("INSERT INTO t (v) VALUES (CONCAT(0 || 1, ?))");
    client.execute(0, Some(Parameter::Integer(3)), true);
    client.run("SET sql_mode = 'PIPES_AS_CONCAT'");
    fixture.switch_over();
    let error = client.execute(0, Some(Parameter::Integer(3)), false).error;
    let expected = if fixture.is_mariadb() { (None, "13;13") } else { (Some(CLOSED), "13") };
    assert_eq!((error, fixture.stored().as_str()), expected);
}

fn role_is_restored_before_the_schema(fixture: &mut Fixture<'_>) {
    fixture.admin.run("CREATE DATABASE `é`; CREATE ROLE r; GRANT ALL ON `é`.* TO r; GRANT r TO shop");
    let mut client = fixture.client();
    client.run("SET ROLE r; USE `é`; SET character_set_client = latin1");
    fixture.switch_over();
    assert_eq!(client.run("SELECT DATABASE()"), "é");
}

fn pinned_sessions_are_listed_and_closed(fixture: &mut Fixture<'_>) {
    for (statement, reason) in [
        ("CREATE TEMPORARY TABLE mine (i INT)", PinReason::TemporaryTable),
        ("DO GET_LOCK('job', 20)", PinReason::NamedLock),
        ("CALL hidden_setting()", PinReason::StoredProgram),
        ("SET sql_auto_is_null = 1", PinReason::Variable),
        ("SET @`é` = 1", PinReason::Variable),
        ("SET character_set_results = utf16", PinReason::Variable),
        ("SET timestamp = UNIX_TIMESTAMP()", PinReason::Variable),
        ("SET session_track_state_change = OFF", PinReason::Variable),
    ] {
        let (mut client, mut reset) = (fixture.client(), fixture.client());
        reset.run(statement);
        reset.command(RESET_CONNECTION);
        client.run(statement);
        let listed = |id| {
            fixture.router.pinned_sessions().into_iter().find(|it| it.id == id).map(|it| (it.user, it.reason))
        };
        assert_eq!(listed(client.greeting.connection_id()), Some(("shop".into(), reason)));
        assert_eq!(listed(reset.greeting.connection_id()), None);
        fixture.switch_over();
        client.wait_until_closed();
        reset.run("DO 1");
    }
}

fn lost_values_give_an_error(fixture: &mut Fixture<'_>) {
    let mut fixture = Fixture::with_options(fixture.server, fixture.base, |options| options.peers = None);
    let mut cases = vec![
        ("DO hidden_lock()", "DO 1", CLOSED),
        ("INSERT INTO t () VALUES ()", "SELECT ROW_COUNT()", 1105),
        ("SELECT SQL_CALC_FOUND_ROWS * FROM t", "SELECT FOUND_ROWS()", 1105),
        ("DO CAST('x' AS SIGNED)", "SHOW WARNINGS", 1105),
    ];
    cases.push(match fixture.is_mariadb() {
        true => ("CREATE SEQUENCE s; DO NEXTVAL(s)", "SELECT LASTVAL(s)", CLOSED),
        false => ("CALL hidden_variable()", "DO 1", CLOSED),
    });
    for (before, after, error) in cases {
        let mut client = fixture.client();
        client.run(before);
        fixture.switch_over();
        assert_eq!(client.query(after).error, Some(error), "{before}");
    }
}

fn failed_move_closes_the_connection(fixture: &mut Fixture<'_>) {
    fixture.admin.run("CREATE DATABASE gone; GRANT ALL ON gone.* TO shop; CREATE TABLE gone.t (i INT)");
    let (mut in_schema, mut with_statement) = (fixture.client(), fixture.client());
    in_schema.run("USE gone");
    with_statement.prepare("SELECT * FROM gone.t");
    fixture.admin.run("DROP DATABASE gone");
    fixture.switch_over();
    assert_eq!(in_schema.query("DO 1").error, Some(CLOSED));
    with_statement.run("DO 1");
    assert_eq!(with_statement.execute(0, None, false).error, Some(CLOSED));
}

fn crash_keeps_what_is_known(fixture: &mut Fixture<'_>) {
    let [mut inserts_again, mut asks_for_id] = [(); 2].map(|()| {
        let mut client = fixture.client();
        client.run("SET time_zone = '+03:00'");
        assert_eq!(client.run("SELECT @@time_zone"), "+03:00");
        client.run("INSERT INTO t () VALUES ()");
        client
    });
    fixture.fail_over();
    assert_eq!(asks_for_id.query("SELECT LAST_INSERT_ID()").error, Some(CLOSED));
    inserts_again.run("INSERT INTO t () VALUES ()");
    assert_eq!(inserts_again.run("SELECT LAST_INSERT_ID(), @@time_zone"), "3,+03:00");
    inserts_again.run("SET time_zone = '+04:00'");
    assert_eq!(inserts_again.run("SELECT ROW_COUNT()"), "0");
}

fn commands_above_one_packet_pass(fixture: &mut Fixture<'_>) {
    fixture.admin.run("SET GLOBAL max_allowed_packet = 67108864");
    let sql = format!("SELECT LENGTH('{}') AS n", "x".repeat(17_000_000));
    assert_eq!(fixture.client().run(&sql), "17000000");
}
