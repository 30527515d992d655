//! Session state in a move. The differential test covers the combinations.

use crate::client::{CLOSED, Login, Parameter, RESET_CONNECTION};
use crate::fixture::{Fixture, USER, connect};
use xenon_router::PinReason;

crate::on_both_families!(
    values_move,
    unreported_changes_move,
    variables_of_init_connect_move,
    prepared_statement_keeps_its_schema,
    prepared_statement_keeps_its_sql_mode_or_fails,
    role_is_restored_before_the_schema,
    inherited_variables_move,
    harmless_statements_move,
    hidden_state_closes_the_connection,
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
        ("CALL hidden_setting()", "@@time_zone", "+09:00"),
        ("INSERT INTO counted VALUES (1)", "@n", "1"),
        ("PREPARE s FROM 'SET lc_time_names = de_DE'; EXECUTE s", "@@lc_time_names", "de_DE"),
        ("SET optimizer_switch = 'index_merge=off'", "LOCATE('index_merge=off', @@optimizer_switch)", "1"),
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

/// Error packets and MySQL's EOF packets report no change, and the port has not seen these objects.
fn unreported_changes_move(fixture: &mut Fixture<'_>) {
    let mut fixture =
        Fixture::with_options(fixture.server, fixture.base, |options| options.agent_account = None);
    fixture.admin.run(
        "CREATE DATABASE c; GRANT ALL ON c.* TO shop; USE c;
         CREATE FUNCTION widen() RETURNS INT BEGIN SET SESSION group_concat_max_len = 4000000; RETURN 1; END;
         CREATE FUNCTION c.format() RETURNS INT BEGIN CREATE TEMPORARY TABLE u (i INT); RETURN 1; END;
         CREATE VIEW wide AS SELECT widen() x; CREATE TABLE once (i INT PRIMARY KEY); INSERT INTO once VALUES (1);
         CREATE TRIGGER g BEFORE INSERT ON once FOR EACH ROW DO widen()",
    );
    let mut wrong = Vec::new();
    for (statement, moves) in [
        ("SELECT widen()", true),
        ("SELECT * FROM wide", true),
        ("SET @x = (SELECT x FROM wide)", true),
        ("INSERT INTO once VALUES (1)", true),
        ("REPLACE /*+ NO_ICP(once) */ INTO once VALUES (1)", true),
        ("SET @x = 1 /*!999999 , GLOBAL port = 1 */, group_concat_max_len = 4000000", true),
        ("SELECT c.format()", false),
    ] {
        for (capabilities, is_prepared) in [(0, false), (0, true), (USER.capabilities, false)] {
            let mut client =
                connect(fixture.write_port, Login { capabilities, schema: "c", ..USER }).unwrap();
            let reply = if is_prepared {
                client.prepare(statement);
                client.execute(0, None, false)
            } else {
                client.query(statement)
            };
            assert!(matches!(reply.error, None | Some(1062)), "{statement}: {reply:?}");
            fixture.switch_over();
            let reply = client.query("SELECT 1 FROM dual WHERE @@group_concat_max_len = 4000000");
            let is_right = if moves { reply.rows.len() == 1 } else { reply.error == Some(CLOSED) };
            if !is_right {
                wrong.push((statement, capabilities, is_prepared, reply.error));
            }
        }
    }
    fixture.admin.run("DROP DATABASE c");
    assert_eq!(wrong, []);
}

fn variables_of_init_connect_move(fixture: &mut Fixture<'_>) {
    for change_primary in [Fixture::switch_over, Fixture::fail_over] {
        fixture.admin.run(
            "SET GLOBAL init_connect = 'SET @tenant = 1, default_week_format = 1; CALL a.hidden_variable()'",
        );
        let mut client = fixture.client();
        fixture.admin.run("SET GLOBAL init_connect = 'SET @tenant = 2, default_week_format = 2'");
        change_primary(fixture);
        client.run("DO 1");
        fixture.admin.run("SET GLOBAL init_connect = ''");
        assert_eq!(client.run("SELECT @tenant, @@default_week_format"), "1,1");
        if fixture.is_mariadb() {
            assert_eq!(client.run("SELECT @hidden"), "8");
        }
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

fn inherited_variables_move(fixture: &mut Fixture<'_>) {
    const QUERY: &str = "SELECT LENGTH(GROUP_CONCAT(REPEAT('x', 2000000))), WEEK('2027-01-01')";
    for change_primary in [Fixture::switch_over, Fixture::fail_over] {
        fixture.admin.run("SET GLOBAL group_concat_max_len = 4000000, GLOBAL default_week_format = 3");
        let mut client = fixture.client();
        fixture.admin.run("SET GLOBAL group_concat_max_len = DEFAULT, GLOBAL default_week_format = DEFAULT");
        change_primary(fixture);
        assert_eq!(client.run(QUERY), "2000000,53");
    }
    // No session can set this variable.
    let mut client = fixture.client();
    fixture.admin.run("SET GLOBAL max_allowed_packet = @@global.max_allowed_packet + 1024");
    fixture.switch_over();
    assert_eq!(client.query("DO 1").error, Some(CLOSED));
}

fn harmless_statements_move(fixture: &mut Fixture<'_>) {
    for statements in [
        "INSERT INTO b.triggered VALUES (2)",
        "INSERT INTO counted VALUES (2)",
        "SET @d = LAST_DAY('2020-02-01')|SET @a = INET_ATON('127.0.0.1')|SET @p = POINT(1, 2)",
        "CALL only_fail()",
        "PREPARE s FROM 'SELECT 1'|EXECUTE s|DEALLOCATE PREPARE s",
        "SET timestamp = 100|SET timestamp = DEFAULT",
        "SELECT b.seven()|SELECT * FROM b.sevens",
        "SELECT * FROM information_schema.columns LIMIT 1",
        "LOCK TABLE t READ|BEGIN|COMMIT",
        "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE|SELECT * FROM t",
        "CREATE TEMPORARY TABLE mine (i INT)|DROP TEMPORARY TABLE mine|LOCK TABLE t READ|UNLOCK TABLES|CALL only_fail()",
        "DO GET_LOCK('own', 0)|SELECT IS_USED_LOCK('own') = CONNECTION_ID()|DO RELEASE_LOCK('own')",
        "DO GET_LOCK('own', 0)|CALL unlock_own()",
        "DO GET_LOCK(CONCAT('o', 'wn'), 0)|DO RELEASE_LOCK(CONCAT('o', 'wn'))",
    ] {
        let mut client = fixture.client();
        for statement in statements.split('|') {
            assert!(matches!(client.query(statement).error, None | Some(1644)), "{statement}");
        }
        for _ in 0..2 {
            fixture.switch_over();
            assert_eq!(client.query("DO 1").error, None, "{statements}");
        }
    }
}

fn hidden_state_closes_the_connection(fixture: &mut Fixture<'_>) {
    let mut cases = vec![
        ("CALL hidden_table()", "DO 1"),
        ("CREATE TEMPORARY TABLE mine (i INT)|DROP TEMPORARY TABLE mine|CALL hidden_table()", "DO 1"),
        ("CREATE TABLE t (i INT)|CALL hidden_table()", "DO 1"),
        ("LOCK TABLE t READ|UNLOCK TABLES|SET sql_select_limit = 1|CALL hidden_table()", "DO 1"),
        ("SET @q = 'CREATE TEMPORARY TABLE u (i INT)'|PREPARE s FROM @q|EXECUTE s", "DO 1"),
        ("PREPARE s FROM 'SELECT 1'", "EXECUTE s"),
        // A table without transactions does not use the characteristics up.
        ("SET TRANSACTION READ ONLY|SELECT * FROM plain", "INSERT INTO t () VALUES ()"),
    ];
    if fixture.is_mariadb() {
        cases.push(("EXECUTE IMMEDIATE CONCAT('LOCK', ' TABLES t READ')", "DO 1"));
        cases.push(("EXECUTE IMMEDIATE 'SET TRANSACTION READ ONLY'", "DO 1"));
    }
    for (before, after) in cases {
        let mut client = fixture.client();
        for statement in before.split('|') {
            assert!(matches!(client.query(statement).error, None | Some(1050 | 1644)), "{statement}");
        }
        fixture.drain(std::time::Duration::from_secs(1));
        fixture.fail_over();
        assert_eq!(client.query(after).error, Some(CLOSED), "{before}");
    }
}

fn pinned_sessions_are_listed_and_closed(fixture: &mut Fixture<'_>) {
    for (statement, reason) in [
        ("CREATE TEMPORARY TABLE mine (i INT)", PinReason::TemporaryTable),
        ("SELECT CONNECTION_ID()", PinReason::ConnectionId),
        ("SHOW PROCESSLIST", PinReason::ConnectionId),
        ("SET insert_id = 5", PinReason::Variable),
        ("SET rand_seed1 = 5", PinReason::Variable),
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
        let term = fixture.routes.borrow().primary.as_ref().unwrap().term;
        fixture.switch_over();
        assert_eq!(
            fixture.block_on(fixture.router.closed_in_term(term)),
            [(reason, 1)].into(),
            "{statement}"
        );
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
