//! Commits in doubt, replays and repeated statements. The real search reads the real server's binary log.

use crate::client::{CLOSED, Client, Login, PING, Parameter, Reply, SINGLE_STATEMENTS};
use crate::fixture::{Fixture, Health, USER, connect, wait_until};
use std::time::Duration;
use xenon_api::{CommitOutcome, TransactionCounts};
use xenon_router::Continuity;

crate::on_both_families!(
    with_binary_log:
    commit_gets_its_true_answer,
    tag_is_found_under_any_settings,
    tag_is_found_in_earlier_files_and_long_transactions,
    purged_log_gives_no_answer,
    only_a_later_term_answers,
    failed_tag_leaves_the_outcome_unknown,
    interrupted_tag_gets_a_true_answer,
    session_that_cannot_move_gets_its_answer,
    tagged_commit_leaves_no_trace,
    interrupted_read_is_sent_again,
    transaction_continues_with_text_and_prepared_statements,
    changed_reply_ends_the_replay,
    unrecorded_state_prevents_a_replay,
    transaction_is_replayed_once,
    killed_session_stays_dead,
    stored_objects_do_not_run_twice,
    autocommit_write_happens_once,
);

/// The rows of `t` have generated keys, so that a second execution shows.
const INSERT: &str = "INSERT INTO t (v) VALUES ('once')";
/// The one server never reuses a generated id, so only an update can give the same reply twice.
const UPDATE: &str = "UPDATE t SET v = CONCAT(v, '+')";

fn at_level<'a>(fixture: &mut Fixture<'a>, level: Continuity) -> Fixture<'a> {
    // The shared schema has such a table, which would prevent every replay of a write.
    fixture.admin.run("DROP TABLE IF EXISTS a.plain");
    Fixture::with_options(fixture.server, fixture.base, |options| options.continuity = level)
}

fn with_transactions<'a>(fixture: &mut Fixture<'a>) -> Fixture<'a> {
    at_level(fixture, Continuity::Transactions)
}

fn reset_row(fixture: &mut Fixture<'_>) {
    fixture.admin.run("TRUNCATE a.t; INSERT INTO a.t (v) VALUES ('row')");
}

fn begin(fixture: &Fixture<'_>, statements: &[&str]) -> Client {
    let mut client = fixture.client();
    statements.iter().for_each(|sql| drop(client.run(sql)));
    client
}

/// Crashes the primary while it has got the statement (`Health::Deaf`), or before it arrives (`Health::Mute`).
fn crash_during(fixture: &mut Fixture<'_>, client: &mut Client, health: Health, sql: &str) -> Reply {
    fixture.lose_next_exchange(health, || client.start(sql));
    fixture.fail_over();
    client.reply()
}

fn counts(fixture: &Fixture<'_>) -> [u64; 4] {
    let TransactionCounts { answered, replayed, given_up, unknown } = fixture.router.counts().transactions;
    [answered, replayed, given_up, unknown]
}

fn commit_gets_its_true_answer(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    let mut client = begin(&fixture, &["SET autocommit = 0", INSERT]);
    let reply = crash_during(&mut fixture, &mut client, Health::Deaf, "/* traced */ COMMIT WORK;");
    assert_eq!((reply.error, reply.status, fixture.stored().as_str()), (None, 0, "once"));

    client.prepare("COMMIT");
    client.run(INSERT);
    fixture.lose_next_exchange(Health::Deaf, || client.start_execution(0, None, false));
    fixture.fail_over();
    assert_eq!((client.reply().error, fixture.stored().as_str()), (None, "once;once"));

    client.run(INSERT);
    assert_eq!(crash_during(&mut fixture, &mut client, Health::Mute, "COMMIT").error, Some(1213));
    client.run(UPDATE);
    assert_eq!(crash_during(&mut fixture, &mut client, Health::Mute, "COMMIT").error, None);
    assert_eq!((fixture.stored().as_str(), counts(&fixture)), ("once+;once+", [2, 1, 1, 0]));
    assert_eq!(fixture.router.counts().recorded_bytes, 0);
}

fn tag_is_found_under_any_settings(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    let settings = [
        "SET sql_mode = 'ANSI_QUOTES'",
        "SET sql_quote_show_create = 0",
        "SET NAMES latin1",
        "SET foreign_key_checks = 0, sql_mode = 'NO_BACKSLASH_ESCAPES'",
    ];
    if fixture.is_mariadb() {
        fixture.admin.run("SET GLOBAL log_bin_compress = 1, GLOBAL log_bin_compress_min_len = 10");
    }
    for setting in &settings {
        let mut client = begin(&fixture, &[setting, "BEGIN", INSERT]);
        let reply = crash_during(&mut fixture, &mut client, Health::Deaf, "COMMIT");
        assert_eq!((reply.error, reply.status), (None, client.command(PING).status), "{setting}");
    }
    assert_eq!(fixture.admin.run("SELECT COUNT(*) FROM a.t"), settings.len().to_string());
}

fn tag_is_found_in_earlier_files_and_long_transactions(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    let compressions: &[u8] = if fixture.is_mariadb() { &[0] } else { &[0, 1] };
    for compression in compressions {
        fixture.empty_tables();
        if *compression == 1 {
            fixture.admin.run("SET GLOBAL binlog_transaction_compression = 1");
        }
        // These events fill more than one page of the listing.
        let mut client = begin(&fixture, &["BEGIN"]);
        (0..1500).for_each(|_| drop(client.run(INSERT)));
        fixture.lose_next_exchange(Health::Deaf, || client.start("COMMIT"));
        fixture.admin.run("FLUSH BINARY LOGS; INSERT INTO b.t (v) VALUES (1); FLUSH BINARY LOGS");
        fixture.fail_over();
        assert_eq!(client.reply().error, None, "compression {compression}");
        assert_eq!(fixture.admin.run("SELECT COUNT(*) FROM a.t"), "1500");
    }
    assert_eq!(counts(&fixture)[0], compressions.len() as u64);
}

fn purged_log_gives_no_answer(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    let mut client = begin(&fixture, &["BEGIN", INSERT]);
    fixture.lose_next_exchange(Health::Deaf, || client.start("COMMIT"));
    fixture.admin.run("FLUSH BINARY LOGS");
    // MariaDB keeps a file until its checkpoint is written.
    wait_until(|| {
        let files = fixture.admin.run("SHOW BINARY LOGS");
        let last = files.rsplit(';').next().unwrap().split(',').next().unwrap();
        fixture.admin.run(&format!("PURGE BINARY LOGS TO '{last}'"));
        !files.contains(';')
    });
    fixture.fail_over();
    assert_eq!((client.reply().error, fixture.stored().as_str()), (Some(CLOSED), "once"));
    assert_eq!(counts(&fixture), [0, 0, 0, 1]);
}

fn only_a_later_term_answers(fixture: &mut Fixture<'_>) {
    let mut fixture = Fixture::with_options(fixture.server, fixture.base, |options| {
        options.continuity = Continuity::Transactions;
        options.wait = Duration::from_millis(300);
    });
    let mut client = begin(&fixture, &["BEGIN", INSERT]);
    fixture.lose_next_exchange(Health::Mute, || client.start("COMMIT"));
    fixture.crash();
    assert_eq!(client.reply().error, Some(CLOSED));
    fixture.fail_over();

    for outcome in [CommitOutcome::Pending, CommitOutcome::Unknown] {
        *fixture.agents.fixed_outcome.lock().unwrap() = Some(outcome);
        let mut client = begin(&fixture, &["BEGIN", INSERT]);
        assert_eq!(crash_during(&mut fixture, &mut client, Health::Mute, "COMMIT").error, Some(CLOSED));
    }

    // The same server is elected again, and has not closed the session that has the COMMIT on its way.
    *fixture.agents.fixed_outcome.lock().unwrap() = None;
    let mut client = begin(&fixture, &["BEGIN", INSERT]);
    fixture.lose_next_exchange(Health::Mute, || client.start("COMMIT"));
    fixture.routes.send_modify(|routes| routes.primary.as_mut().unwrap().term += 1);
    assert_eq!((client.reply().error, counts(&fixture)), (Some(CLOSED), [0, 0, 0, 4]));
}

fn failed_tag_leaves_the_outcome_unknown(fixture: &mut Fixture<'_>) {
    if !fixture.is_mariadb() {
        return;
    }
    let mut fixture = with_transactions(fixture);
    fixture.admin.run("CREATE TABLE a.aria (v INT) ENGINE = Aria; INSERT INTO a.aria VALUES (1)");
    let statements = ["BEGIN", "SELECT * FROM aria", INSERT];
    let mut client = begin(&fixture, &statements);
    assert_eq!((client.run("COMMIT"), client.run("SHOW WARNINGS")), Default::default());
    assert_eq!(fixture.stored(), "once");

    // The backup lock holds the plain COMMIT, which follows the failed tag.
    let mut client = begin(&fixture, &statements);
    fixture.admin.run("BACKUP STAGE START; BACKUP STAGE BLOCK_COMMIT");
    client.start("COMMIT");
    fixture.wait_until_running("COMMIT", 1);
    fixture.fail_over();
    assert_eq!(client.reply().error, Some(CLOSED));
    fixture.admin.run("BACKUP STAGE END; DROP TABLE a.aria");
}

/// Sends a COMMIT while a series of `KILL QUERY` runs, which may hit the tag, the COMMIT or the gap between them.
fn commit_under_kills(admin: &mut Client, thread: u32, client: &mut Client) {
    admin.start(&format!("KILL QUERY {thread};").repeat(100));
    client.start("COMMIT");
    assert_eq!(admin.reply().error, None);
}

fn interrupted_tag_gets_a_true_answer(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    let mut killer = fixture.connect_admin();
    let mut committed = 0;
    for round in 0..600 {
        let capabilities = if round % 2 == 0 { USER.capabilities } else { SINGLE_STATEMENTS };
        let mut client = connect(fixture.write_port, Login { capabilities, ..USER }).unwrap();
        client.run("BEGIN");
        client.run(INSERT);
        let (_, thread) = fixture.router.locate(client.greeting.connection_id()).unwrap();
        if round % 25 == 0 {
            fixture.lose_next_exchange(Health::Deaf, || commit_under_kills(&mut killer, thread, &mut client));
            fixture.fail_over();
        } else {
            commit_under_kills(&mut killer, thread, &mut client);
        }
        let error = client.reply().error;
        assert!(matches!(error, None | Some(1213 | 1317)), "round {round}: {error:?}");
        committed += u32::from(error.is_none());
        assert_eq!(fixture.admin.run("SELECT COUNT(*) FROM a.t"), committed.to_string(), "round {round}");
    }
}

fn session_that_cannot_move_gets_its_answer(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    for (health, error, stored) in [(Health::Mute, Some(1213), ""), (Health::Deaf, None, "once")] {
        let mut client = begin(&fixture, &["CREATE TEMPORARY TABLE mine (i INT)", "BEGIN", INSERT]);
        let reply = crash_during(&mut fixture, &mut client, health, "COMMIT");
        assert_eq!((reply.error, fixture.stored().as_str()), (error, stored));
        client.wait_until_closed();
    }
    for is_idle in [true, false] {
        let mut client = begin(&fixture, &["SET @a = 1", "BEGIN", INSERT]);
        let closed = fixture.router.counts().closed;
        let reply = if is_idle {
            fixture.fail_over();
            wait_until(|| fixture.router.counts().closed != closed);
            assert!(fixture.drain(crate::fixture::TIMEOUT), "a drain waits for the ended session");
            fixture.set_draining(false);
            client.query("COMMIT")
        } else {
            crash_during(&mut fixture, &mut client, Health::Deaf, INSERT)
        };
        assert_eq!((reply.error, fixture.stored().as_str()), (Some(1213), "once"));
        client.wait_until_closed();
    }
    assert_eq!(counts(&fixture), [1, 0, 3, 0]);
}

fn tagged_commit_leaves_no_trace(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    let mut client = connect(fixture.write_port, Login { capabilities: SINGLE_STATEMENTS, ..USER }).unwrap();
    for commit in ["COMMIT", "COMMIT; DO 2", "COMMIT /*! ; DO 2 */"] {
        client.run("BEGIN");
        client.run(INSERT);
        assert_eq!(client.query(commit).error, (commit != "COMMIT").then_some(1064), "{commit}");
        client.run("COMMIT");
        assert_eq!(client.run("SELECT ROW_COUNT()"), "0");
        assert_eq!(client.query("DO 1; DO 2").error, Some(1064));
    }
    let mut client = begin(&fixture, &["SET completion_type = 1", "BEGIN", INSERT]);
    assert_eq!(crash_during(&mut fixture, &mut client, Health::Deaf, "COMMIT").error, Some(CLOSED));
}

fn interrupted_read_is_sent_again(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    reset_row(&mut fixture);
    for start in ["DO 0", "SET autocommit = 0"] {
        let mut client = begin(&fixture, &[start]);
        assert_eq!(
            crash_during(&mut fixture, &mut client, Health::Deaf, "SELECT v FROM t").rows,
            [b"\x03row"]
        );
        client.run("COMMIT");
        for sql in ["COMMIT", "SHOW TABLES"] {
            assert_eq!(crash_during(&mut fixture, &mut client, Health::Deaf, sql).error, None, "{sql}");
        }
    }
    // The transaction has only read, so it commits although its replay would differ.
    let mut client = begin(&fixture, &["BEGIN", "SELECT UUID() FROM t"]);
    assert_eq!(crash_during(&mut fixture, &mut client, Health::Deaf, "COMMIT").error, None);

    // A statement that crashes one server must not get to crash them all.
    fixture.lose_next_exchange(Health::Deaf, || client.start("SELECT * FROM t FOR UPDATE"));
    fixture.admin.run("LOCK TABLES a.t WRITE");
    fixture.fail_over();
    fixture.wait_until_running("SELECT * FROM t FOR UPDATE", 1);
    fixture.fail_over();
    assert_eq!(client.reply().error, Some(CLOSED));
    fixture.admin.run("UNLOCK TABLES");

    for sql in ["SELECT b.seven()", "SELECT * FROM b.sevens", "SELECT GET_LOCK('a', 0)", INSERT] {
        let mut client = fixture.client();
        assert_eq!(crash_during(&mut fixture, &mut client, Health::Deaf, sql).error, Some(CLOSED), "{sql}");
    }
}

fn transaction_continues_with_text_and_prepared_statements(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    reset_row(&mut fixture);
    let mut client = begin(&fixture, &["SET autocommit = 0", "SAVEPOINT first"]);
    client.prepare("UPDATE t SET v = CONCAT(v, ?)");
    client.prepare("SELECT v FROM t");
    // Each execution relies on the type that was sent last.
    for (parameter, sends_type) in
        [(Parameter::Integer(1), true), (Parameter::Integer(2), false), (Parameter::Text("x"), true)]
    {
        assert_eq!(client.execute(0, Some(parameter), sends_type).error, None);
    }
    assert_eq!(client.execute(1, None, false).error, None);
    client.close_statement(1);
    client.prepare("UPDATE t SET v = CONCAT(v, '!')");
    assert_eq!(client.execute(2, None, false).error, None);
    fixture.fail_over();
    assert_eq!(client.command(PING).status & 1, 1);
    client.close_statement(2);
    assert_eq!(client.execute(0, Some(Parameter::Integer(3)), true).error, None);
    assert_eq!(client.run("SELECT v FROM t"), "row12x!3");
    assert_eq!(client.execute(1, None, false).error, Some(1243));
    client.run("ROLLBACK TO first");
    client.run("COMMIT");
    wait_until(|| fixture.admin.run("SHOW GLOBAL STATUS LIKE 'Prepared_stmt_count'").ends_with(",1"));

    // The replay must not use up a parameter that is sent in parts after the crash.
    assert_eq!(client.execute(0, Some(Parameter::Text("a")), true).error, None);
    fixture.fail_over();
    client.send_long_data(0, "b");
    assert_eq!(client.execute(0, Some(Parameter::LongData), true).error, None);
    assert_eq!(client.run("SELECT v FROM t"), "rowab");
    client.run("ROLLBACK");

    // The first write without autocommit, and a later one, are interrupted.
    assert_eq!(crash_during(&mut fixture, &mut client, Health::Deaf, UPDATE).error, None);
    client.run("COMMIT");
    client.run(UPDATE);
    assert_eq!(crash_during(&mut fixture, &mut client, Health::Deaf, UPDATE).error, None);
    client.run("COMMIT");
    assert_eq!((fixture.stored().as_str(), counts(&fixture)), ("row+++", [0, 4, 0, 0]));
}

fn changed_reply_ends_the_replay(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    for (seen, change) in [
        ("SELECT v FROM b.t", "UPDATE b.t SET v = 'new'"),
        ("DELETE FROM b.t WHERE v = 'new'", "UPDATE b.t SET v = 'new'"),
        ("SELECT * FROM b.t WHERE FALSE", "ALTER TABLE b.t CHANGE v w MEDIUMTEXT"),
        (INSERT, "DO 0"),
    ] {
        reset_row(&mut fixture);
        fixture.admin.run("DROP TABLE b.t; CREATE TABLE b.t LIKE a.t; INSERT INTO b.t (v) VALUES ('old')");
        let mut client = begin(&fixture, &["BEGIN", UPDATE, seen]);
        fixture.fail_over();
        fixture.admin.run(change);
        assert_eq!(client.query("COMMIT").error, Some(1213), "{seen}");
        client.run("COMMIT");
        assert_eq!(fixture.stored(), "row", "{seen}");
    }
    fixture.admin.run("DROP TABLE b.t; CREATE TABLE b.t LIKE a.t");
}

fn unrecorded_state_prevents_a_replay(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    let statements: [&[&str]; 6] = [
        &["INSERT INTO b.t () VALUES ()", "BEGIN", "UPDATE t SET v = LAST_INSERT_ID() + 7"],
        &["BEGIN", "UPDATE t SET v = FROM_UNIXTIME(0)", "SET time_zone = '+05:00'"],
        &["SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "BEGIN", UPDATE],
        &["START TRANSACTION WITH CONSISTENT SNAPSHOT", UPDATE],
        &["BEGIN", "SELECT * FROM t FOR UPDATE"],
        &["BEGIN", UPDATE, "SELECT REPEAT('x', 1 << 20)"],
    ];
    for statements in statements {
        reset_row(&mut fixture);
        let mut client = begin(&fixture, statements);
        fixture.fail_over();
        assert_eq!(client.query("COMMIT").error, Some(1213), "{statements:?}");
        assert_eq!(client.run("SELECT v FROM t"), "row", "{statements:?}");
    }
}

fn transaction_is_replayed_once(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    reset_row(&mut fixture);
    let mut client = begin(&fixture, &["BEGIN", UPDATE]);
    fixture.fail_over();
    client.run(UPDATE);
    fixture.fail_over();
    assert_eq!(client.query("COMMIT").error, Some(1213));

    // The second COMMIT has a tag of its own.
    client.run("BEGIN");
    client.run(UPDATE);
    fixture.fail_over();
    client.run("DO 0");
    assert_eq!(crash_during(&mut fixture, &mut client, Health::Deaf, "COMMIT").error, None);
    assert_eq!((fixture.stored().as_str(), counts(&fixture)), ("row+", [1, 2, 1, 0]));
}

fn killed_session_stays_dead(fixture: &mut Fixture<'_>) {
    let mut fixture = with_transactions(fixture);
    reset_row(&mut fixture);
    let client = begin(&fixture, &["BEGIN", UPDATE]);
    let (_, thread) = fixture.router.locate(client.greeting.connection_id()).unwrap();
    fixture.admin.run(&format!("KILL {thread}"));
    client.wait_until_closed();

    let mut dependent = begin(&fixture, &["BEGIN", UPDATE]);
    let holder = begin(&fixture, &["DO GET_LOCK('job', 20)"]);
    fixture.fail_over();
    holder.wait_until_closed();
    assert_eq!((dependent.query("COMMIT").error, fixture.stored().as_str()), (Some(CLOSED), "row"));
}

fn stored_objects_do_not_run_twice(fixture: &mut Fixture<'_>) {
    let mut fixture = at_level(fixture, Continuity::All);
    reset_row(&mut fixture);
    fixture.admin.run(
        "CREATE FUNCTION a.writes() RETURNS INT BEGIN INSERT INTO b.t () VALUES (); RETURN 1; END;
         CREATE VIEW a.writing AS SELECT a.writes() x",
    );
    let mut client = begin(&fixture, &["BEGIN", "SELECT * FROM writing"]);
    assert_eq!(crash_during(&mut fixture, &mut client, Health::Deaf, "COMMIT").error, Some(CLOSED));
    let mut client = begin(&fixture, &["BEGIN", "SELECT * FROM writing"]);
    fixture.fail_over();
    assert_eq!(client.query("COMMIT").error, Some(1213));
    assert_eq!(fixture.admin.run("SELECT COUNT(*) FROM b.t"), "1");

    let mut client = begin(&fixture, &["BEGIN", UPDATE, "CREATE TABLE a.plain (v INT) ENGINE = MyISAM"]);
    fixture.fail_over();
    client.run("COMMIT");
    assert_eq!(fixture.stored(), "row+");

    // With GTIDs, MySQL refuses a statement that writes to both kinds of table.
    let logged = u8::from(fixture.is_mariadb());
    if fixture.is_mariadb() {
        fixture
            .admin
            .run("CREATE TRIGGER a.logs BEFORE UPDATE ON a.t FOR EACH ROW INSERT INTO a.plain VALUES (1)");
    }
    client.run("BEGIN");
    client.run(UPDATE);
    fixture.fail_over();
    assert_eq!(client.query("COMMIT").error, Some(1213));
    assert_eq!(fixture.admin.run("SELECT COUNT(*) FROM a.plain"), logged.to_string());
    fixture.admin.run("BEGIN; SELECT * FROM a.t FOR UPDATE");
    client.start(UPDATE);
    fixture.wait_until_running("UPDATE t SET v = CONCAT(v, \\'+\\')", 1);
    fixture.fail_over();
    assert_eq!(client.reply().error, Some(CLOSED));
    fixture.admin.run("ROLLBACK; DROP TRIGGER IF EXISTS a.logs; DROP VIEW a.writing; DROP FUNCTION a.writes");
}

fn autocommit_write_happens_once(fixture: &mut Fixture<'_>) {
    let mut fixture = at_level(fixture, Continuity::All);
    let mut client = fixture.client();
    client.prepare("INSERT INTO t (v) VALUES (?)");
    // The crash hits the BEGIN, the write or the COMMIT, before or after the server has run it.
    let mut rows = 0;
    for (exchanges, health) in (0..3).flat_map(|count| [(count, Health::Mute), (count, Health::Deaf)]) {
        for is_prepared in [false, true] {
            // An answered commit leaves the session without a server.
            client.command(PING);
            fixture.lose_exchange(exchanges, health, || match is_prepared {
                true => client.start_execution(0, Some(Parameter::Text("once")), true),
                false => client.start(INSERT),
            });
            fixture.fail_over();
            let reply = client.reply();
            rows += 1;
            assert_eq!((reply.error, reply.status & 3), (None, 2), "{exchanges} {health:?}");
            let stored = fixture.admin.run("SELECT COUNT(*), MAX(id) FROM a.t");
            assert_eq!(stored, format!("{rows},{}", reply.insert_id), "{exchanges} {health:?}");
        }
    }
    assert_eq!(counts(&fixture), [2, 10, 0, 0]);
    // The id stayed on the lost server, and an older one must not take its place.
    assert_eq!(client.query("SELECT LAST_INSERT_ID()").error, Some(CLOSED));

    let mut client = fixture.client();
    assert_eq!(client.query("INSERT INTO t (id) SELECT MAX(id) FROM t").error, Some(1062));
    assert_eq!(client.command(PING).status & 1, 0);
    client.run(INSERT);
    assert_eq!(client.query("SELECT ROW_COUNT()").error, Some(1105));
}
