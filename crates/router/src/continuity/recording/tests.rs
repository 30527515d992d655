use super::*;
use crate::command::{PING, PREPARE, QUERY};
use crate::sql::Syntax;
use crate::state::State;
use std::hash::RandomState;

fn answer(recording: &mut Recording, code: u8, text: &str, reply_bytes: usize, failed: bool) {
    let mut command = Command::of_payload(&[&[code], text.as_bytes()].concat());
    State::default().analyze(&mut command);
    let mut digest = recording.records(&command).then(|| Digest::new(&RandomState::new()));
    digest.iter_mut().for_each(|digest| digest.add(&vec![0; reply_bytes]));
    let summary = Summary { failed, ..Summary::default() };
    recording.on_reply(&command, &summary, digest.as_ref(), || text.as_bytes().into());
}

fn run(budget: &Arc<Budget>, statements: &[&str]) -> Recording {
    let mut recording = Recording::new(budget, true);
    statements.iter().for_each(|text| answer(&mut recording, QUERY, text, 10, false));
    recording
}

fn resumption(recording: &Recording, next: &str, is_later_term: bool) -> Option<Resumption> {
    recording.resumption(Some(&Statement::parse(next.as_bytes(), Syntax::default())), is_later_term)
}

#[test]
fn plain_statements_are_replayed_once_and_in_a_later_term() {
    let statements = [
        "START TRANSACTION READ WRITE",
        "SELECT SUM(a), 'FOR UPDATE' FROM t",
        "SAVEPOINT s",
        "SHOW WARNINGS",
        "DESCRIBE t",
        "WITH c AS (SELECT 1) DELETE FROM t",
        "ROLLBACK TO s",
        "INSERT INTO t (a) VALUES (NOW()) ON DUPLICATE KEY UPDATE a = VALUES(a)",
    ];
    let mut recording = run(&Arc::default(), &statements);
    answer(&mut recording, PING, "", 0, false);
    answer(&mut recording, PREPARE, "SELECT f(?) FOR UPDATE", 0, false);
    assert_eq!(resumption(&recording, "COMMIT", true), Some(Resumption::Replay));
    assert_eq!(resumption(&recording, "COMMIT", false), None);
    assert_eq!(recording.take_steps().len(), statements.len());
    assert_eq!(resumption(&recording, "COMMIT", true), None);
}

#[test]
fn anything_else_ends_the_recording() {
    for text in [
        "SET time_zone = '+01:00'",
        "USE b",
        "START TRANSACTION WITH CONSISTENT SNAPSHOT",
        "SELECT a FROM t FOR UPDATE",
        "SELECT a FROM t LOCK IN SHARE MODE",
        "SELECT f(a) FROM t",
        "UPDATE t SET a = b.f(a)",
        "CALL p()",
        "DO 1; DO 2",
        "SELECT a INTO OUTFILE '/f' FROM t",
        "SELECT NEXT VALUE FOR s",
        "SELECT GET_LOCK('a', 0)",
        "SELECT a INTO @a FROM t",
        "LOAD DATA INFILE 'f' INTO TABLE t",
        "SET STATEMENT sql_log_bin = 0 FOR DELETE FROM t",
    ] {
        let budget = Arc::default();
        let recording = run(&budget, &["BEGIN", text, "SELECT 1"]);
        assert_eq!((resumption(&recording, "COMMIT", true), budget.used_bytes()), (None, 0), "{text}");
    }
    for (code, failed) in [(QUERY, true), (INIT_DB, false)] {
        let mut recording = run(&Arc::default(), &["BEGIN"]);
        answer(&mut recording, code, "DELETE FROM t", 0, failed);
        assert_eq!(resumption(&recording, "DO 1", true), None);
    }
}

#[test]
fn reads_of_any_size_commit_without_a_replay() {
    let mut recording = run(&Arc::default(), &["BEGIN"]);
    for _ in 0..2 {
        assert_eq!(resumption(&recording, "DO 1", true), Some(Resumption::Replay));
        answer(&mut recording, QUERY, "SELECT * FROM t", REPLY_BYTES_MAX / 2, false);
    }
    assert_eq!(resumption(&recording, "DO 1", true), None);
    assert_eq!(resumption(&recording, "COMMIT", false), Some(Resumption::Commit));
    assert_eq!(resumption(&recording, "COMMIT AND NO CHAIN NO RELEASE", false), Some(Resumption::Commit));
    for commit in ["COMMIT RELEASE", "COMMIT AND CHAIN", "COMMIT AND NO CHAIN RELEASE"] {
        assert_eq!(resumption(&recording, commit, false), None, "{commit}");
    }
}

#[test]
fn memory_is_limited_for_each_transaction_and_for_the_port() {
    let budget = Arc::default();
    let insert = format!("INSERT INTO t VALUES ('{}')", "x".repeat(COMMAND_BYTES_MAX / 2));
    assert!(run(&budget, &[&insert, &insert]).steps().is_none());
    let mut recordings: Vec<_> = (0..140).map(|_| run(&budget, &[&insert])).collect();
    assert_eq!(recordings.iter().filter(|it| it.steps().is_some()).count(), 127);
    assert!((PORT_BYTES_MAX - COMMAND_BYTES_MAX..=PORT_BYTES_MAX).contains(&budget.used_bytes()));
    recordings.clear();
    assert_eq!(budget.used_bytes(), 0);
}
