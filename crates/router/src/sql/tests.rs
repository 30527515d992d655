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
fn finds_the_session_variables_of_a_set() {
    let effects = parse("SET A = IF(1, 2, 3), GLOBAL b = 1, c = 1, @@d = 1, SESSION `e` := ',f=', @@global.g = 1, @@local.h = 1").effects;
    assert_eq!(effects, ["a", "d", "e", "h"].map(|name| Effect::SystemVariable(name.into())));
}

#[test]
fn strings_end_where_the_server_ends_them() {
    let text = br"SELECT 'a\', GET_LOCK(1, 1) -- '";
    assert_eq!(Statement::parse(text, Syntax::default()).effects, []);
    let syntax = Syntax { no_backslash_escapes: true, ..Syntax::default() };
    assert_eq!(Statement::parse(text, syntax).effects, [Effect::GetLock]);
}

#[test]
fn tells_stored_functions_from_column_lists() {
    assert!(!parse("INSERT INTO t (a) VALUES (NOW())").may_call_function);
    assert!(parse("INSERT INTO t (a) VALUES (f())").may_call_function);
}

#[test]
fn finds_the_id_of_a_kill() {
    assert_eq!(parse("DO 1; KILL QUERY 77; DO 2").kills, [Kill { id: 77, at: 17, len: 2, query_only: true }]);
    for other in ["KILL", "KILL QUERY ID 7", "KILL @x", "KILL 7 + 1", "SELECT '; KILL 7'"] {
        assert_eq!(parse(other).kills, [], "{other}");
    }
}
