//! Tests the analysis of a statement's effects on its session.

use super::*;

fn parse(text: &str) -> Statement {
    Statement::parse(text.as_bytes(), Syntax::default())
}

#[test]
fn classifies_statements() {
    for (text, kind) in [
        (" /* a */ -- b\n# c\ninsert into t values (';');", Kind::Write),
        ("(SELECT 1) UNION (SELECT 2)", Kind::Read),
        ("/*!40101 SET NAMES utf8mb4 */", Kind::Set),
        ("SET STATEMENT max_statement_time=5 FOR UPDATE t SET n = 1", Kind::Write),
        ("BEGIN", Kind::Begin),
        ("ROLLBACK WORK", Kind::Rollback),
        ("ROLLBACK WORK TO s", Kind::Read),
        ("/*!99999 ROLLBACK */", Kind::Compound),
        ("INSERT INTO t VALUES (1); COMMIT", Kind::Compound),
        ("BEGIN NOT ATOMIC END", Kind::Compound),
        ("EXECUTE IMMEDIATE 'CALL p()'", Kind::Compound),
        ("/* never closed", Kind::Other),
    ] {
        assert_eq!(parse(text).kind, kind, "{text}");
    }
}

#[test]
fn only_session_variables_make_the_port_read_the_settings() {
    for (text, reads_settings) in [
        ("SET @a = IF(1, 2, 3), `e` := ',f='", true),
        ("SET GLOBAL b = 1, c = 1, @@d = 1", true),
        ("SET GLOBAL b = 1, c = 1, @@global.g = 1", false),
        ("SET autocommit = 0", false),
    ] {
        assert_eq!(parse(text).effects.contains(&Effect::Settings), reads_settings, "{text}");
    }
}

#[test]
fn finds_the_names_of_locks() {
    for (text, name) in [
        ("SELECT IF(GET_LOCK( 'wiki:page', 0), 1, NULL)", LockName::Plain("wiki:page".into())),
        ("SELECT GET_LOCK(?, ?)", LockName::FirstParameter),
        ("SELECT ?, GET_LOCK(?, 0)", LockName::Unknown),
        ("SELECT GET_LOCK('a' 'b', 0)", LockName::Unknown),
        ("SELECT GET_LOCK('a''b', 0)", LockName::Unknown),
        ("SELECT GET_LOCK(`name`, 0) FROM jobs", LockName::Unknown),
    ] {
        assert_eq!(parse(text).effects, [Effect::GetLock(name)], "{text}");
    }
}

#[test]
fn reads_the_result_of_a_lock_only_if_nothing_else_decides_it() {
    for (text, is_lock_result) in [
        ("SELECT GET_LOCK(CONCAT(@a, 'b'), 0)", true),
        ("select get_lock(@a, 0) AS `taken`;", true),
        ("SELECT GET_LOCK(@a, 0) - 1", false),
        ("SELECT GET_LOCK(@a, 0), 0", false),
        ("SELECT GET_LOCK(name, 0) FROM jobs", false),
        ("SELECT GET_LOCK(@a, GET_LOCK(@b, 0))", false),
        ("SELECT GET_LOCK(@a, 0); SELECT 0", false),
    ] {
        assert_eq!(parse(text).returns_lock_result, is_lock_result, "{text}");
    }
}

#[test]
fn finds_statements_that_show_connection_ids() {
    for (text, shows_id) in [
        ("SELECT CONNECTION_ID()", true),
        ("UPDATE jobs SET owner = connection_id()", true),
        ("SHOW FULL PROCESSLIST", true),
        ("SELECT id FROM `information_schema`.`PROCESSLIST`", true),
        ("SELECT @@session.pseudo_thread_id", true),
        ("SELECT IS_USED_LOCK('job') = CONNECTION_ID()", false),
        ("SELECT connection_id FROM visits", false),
        ("INSERT INTO notes VALUES ('processlist')", false),
    ] {
        assert_eq!(parse(text).effects.contains(&Effect::Pin(PinReason::ConnectionId)), shows_id, "{text}");
    }
}

#[test]
fn strings_end_where_the_server_ends_them() {
    let text = br"SELECT 'a\', GET_LOCK(1, 1) -- '";
    assert_eq!(Statement::parse(text, Syntax::default()).effects, []);
    let syntax = Syntax { no_backslash_escapes: true, ..Syntax::default() };
    assert_eq!(Statement::parse(text, syntax).effects, [Effect::GetLock(LockName::Unknown)]);
}

#[test]
fn tells_stored_functions_from_column_lists() {
    assert!(!parse("INSERT INTO t (a) VALUES (NOW())").may_call_function);
    assert!(parse("INSERT INTO t (a) VALUES (f())").may_call_function);
    assert!(
        !parse("WITH c(n) AS (SELECT 1), d(a, `b`) AS (SELECT 1, 2) SELECT * FROM c, d").may_call_function
    );
    assert!(parse("WITH c(n) AS (SELECT f(a) AS b FROM t) SELECT * FROM c").may_call_function);
    assert!(!parse("SHOW VARIABLES WHERE Variable_name IN ('a') OR (Value = 1 AND 1)").may_call_function);
    assert!(parse("SHOW TABLES WHERE f()").may_call_function);
}

#[test]
fn softens_only_leading_kills() {
    for (text, softened) in [
        ("KILL 7", Some("KILL SOFT  7")),
        ("kill/**/hard query id 7", Some("kill/**/SOFT query id 7")),
        ("KILL SOFT USER 'a;b'; KILL(7)", Some("KILL SOFT USER 'a;b'; KILL SOFT (7)")),
        (
            "/*!50000 KILL*/ QUERY ?; SELECT '; KILL 7'",
            Some("/*!50000 KILL SOFT */ QUERY ?; SELECT '; KILL 7'"),
        ),
        ("CREATE PROCEDURE p() BEGIN DO 1; KILL 7; END", None),
        ("SELECT 'KILL 7'", None),
    ] {
        assert_eq!(
            soften_kills(text.as_bytes(), Syntax::default()).as_deref(),
            softened.map(str::as_bytes),
            "{text}"
        );
    }
}

#[test]
fn finds_the_id_of_a_kill() {
    assert_eq!(parse("DO 1; KILL QUERY 77; DO 2").kills, [Kill { id: 77, at: 17, len: 2, query_only: true }]);
    for other in ["KILL", "KILL QUERY ID 7", "KILL @x", "KILL 7 + 1", "SELECT '; KILL 7'"] {
        assert_eq!(parse(other).kills, [], "{other}");
    }
}
