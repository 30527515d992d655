//! Runs generated sessions directly and through the port, and compares every packet and the final tables.
//!
//! `XENON_PORT_SEEDS=100..200` selects other seeds.

use crate::client::{
    CLOSED, Client, DEPRECATE_EOF, Login, PING, Parameter, RESET_CONNECTION, Reply, SESSION_TRACK,
    SINGLE_STATEMENTS,
};
use crate::fixture::{Fixture, USER, connect};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::ops::Range;
use xenon_router::Continuity;

crate::on_both_families!(
    nightly_on_mariadb: planned_moves_change_nothing,
    forced_moves_give_the_same_result_or_an_error
);

// `#` stands for a random number, and `|` separates commands.
const SETTINGS: &[&str] = &[
    "USE a",
    "USE b",
    "SET NAMES latin1 COLLATE latin1_bin",
    "/*!40101 SET NAMES utf8mb4 */",
    "SET character_set_results = NULL",
    "SET sql_mode = 'PIPES_AS_CONCAT,NO_BACKSLASH_ESCAPES'",
    "SET sql_mode = DEFAULT, time_zone = '+0#:00'",
    "SET @@session.auto_increment_increment = #, sql_select_limit = #",
    "SET group_concat_max_len = @@group_concat_max_len + #",
    "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
    "SET time_zone = '-0#:00'; INSERT INTO t (v) VALUES ('once')",
    "SET no_such_variable = 1",
];
const ROWS: &[&str] = &[
    "INSERT INTO t (v) VALUES ('é#')",
    "INSERT INTO t VALUES (90#, 'explicit')",
    "INSERT INTO t VALUES (1, 'new') ON DUPLICATE KEY UPDATE v = 'upsert #'",
    "INSERT INTO t (v) VALUES (LAST_INSERT_ID())",
    "DELETE FROM t WHERE id = #",
    "DO LAST_INSERT_ID(7#)",
    "SELECT * FROM t ORDER BY id",
    "SELECT 'a:=b', 'GET_LOCK(@z)'",
    "SELECT * FROM missing",
];
const VARIABLES: &[&str] = &[
    "SET @x = -#",
    "SET @x = 18446744073709551615",
    "SET @x = #.50",
    "SET @x = #e0 / 7",
    "SET @x = 'é''#'",
    "SET @x = X'00FF'",
    "SET @x = NULL",
    "SELECT COUNT(*) INTO @x FROM t",
    "USE a|CALL output(@x)",
];
/// Sequences that a drain waits for, or that pin the session until their end.
const UNITS: &[&str] = &[
    "SET autocommit = 0|INSERT INTO t (v) VALUES ('first')|INSERT INTO t (v) VALUES ('second')|SET autocommit = 1",
    "BEGIN|INSERT INTO t (v) VALUES ('kept')|SAVEPOINT s|DELETE FROM t|ROLLBACK TO s|INSERT INTO t (v) VALUES ('too')|COMMIT",
    "SET TRANSACTION READ ONLY|BEGIN|INSERT INTO t (v) VALUES ('refused')|COMMIT",
    "BEGIN|INSERT INTO t (v) VALUES ('before DDL')|CREATE TABLE t (i INT)|ROLLBACK",
    "LOCK TABLES t READ|INSERT INTO t (v) VALUES ('refused')|UNLOCK TABLES",
    "DO GET_LOCK('job', 20)|SELECT RELEASE_LOCK('job')",
    "CREATE TEMPORARY TABLE a.t (v TEXT)|INSERT INTO a.t VALUES ('temporary')|DROP TEMPORARY TABLE a.t",
    "XA START 'x'|INSERT INTO t (v) VALUES ('xa')|XA END 'x'|XA COMMIT 'x' ONE PHASE",
    "SELECT SQL_CALC_FOUND_ROWS id FROM t LIMIT 1|SELECT FOUND_ROWS()",
    "UPDATE t SET v = '#'|SELECT ROW_COUNT()",
    "DO CAST('x' AS SIGNED)|SHOW WARNINGS",
    "USE a|CALL put()",
    "SET TRANSACTION READ ONLY|INSERT INTO t (v) VALUES ('refused')|SELECT * FROM t ORDER BY id|INSERT INTO t (v) VALUES ('after')",
    "CALL a.hidden_setting()|SELECT @@time_zone",
    "SET timestamp = 100#|SELECT NOW()|SET timestamp = DEFAULT",
    "PREPARE s FROM 'SELECT #'|EXECUTE s|DEALLOCATE PREPARE s",
    "LOCK TABLES t READ|BEGIN|INSERT INTO t (v) VALUES ('unlocked')|COMMIT",
];
/// Sequences after which the port may close the session.
const UNMOVABLE: &[&str] = &[
    "CALL a.hidden_variable()|SELECT @hidden",
    "CALL a.hidden_setting()|SELECT @@time_zone",
    "CALL a.hidden_table()|INSERT INTO a.t (v) VALUES ('temporary')",
    "DO a.hidden_lock()|SELECT RELEASE_LOCK('job')",
    "SET insert_id = 5#|INSERT INTO t (v) VALUES ('forced')",
    "SET timestamp = 100#|SELECT NOW()",
    "PREPARE s FROM 'SELECT #'|EXECUTE s",
    "SET autocommit = 0|CALL a.put_and_fail()|INSERT INTO t (v) VALUES ('rest')|SET autocommit = 1",
];
const PREPARED: &[&str] =
    &["INSERT INTO t (v) VALUES (?)", "INSERT INTO t (v) VALUES (CONCAT('é\\\\', 0 || 1, ?))"];
const OBSERVE: &str = "SELECT DATABASE(), @@sql_mode, @@time_zone, @@autocommit, @@group_concat_max_len, COLLATION('a'), \
    LAST_INSERT_ID()";

#[derive(Debug, Clone)]
enum Step {
    Query(String),
    Raw(&'static [u8]),
    Prepare(String),
    Execute { statement: usize, parameter: Option<Parameter>, sends_type: bool },
    LongData(usize),
}

impl Step {
    fn run(&self, client: &mut Client) -> Reply {
        match *self {
            // MySQL's OK packets for these repeat stale data: the previous command's warning count, and after a failed DDL
            // statement an entry of the disabled transaction tracker.
            Step::Raw(command) => outcome_only(client.command(command)),
            Step::Query(ref sql) if sql == "ROLLBACK" => outcome_only(client.query(sql)),
            Step::Query(ref sql) => client.query(sql),
            Step::Prepare(ref sql) => client.prepare(sql),
            Step::Execute { statement, parameter, sends_type } => {
                client.execute(statement, parameter, sends_type)
            }
            Step::LongData(statement) => {
                client.send_long_data(statement, "12");
                Reply::default()
            }
        }
    }
}

fn outcome_only(reply: Reply) -> Reply {
    const STATE_CHANGED: u16 = 0x4000;
    Reply { packets: vec![format!("{:?}, status {}", reply.error, reply.status & !STATE_CHANGED)], ..reply }
}

struct Generator {
    random: StdRng,
    /// Statements are not reused under another SQL mode or character set, where a move on MySQL gives an error.
    avoids_reparsing: bool,
    prepared: usize,
    /// The statements with a parameter, and the value that each was bound to last.
    bound: Vec<(usize, Option<Parameter>)>,
}

impl Generator {
    fn pick(&mut self, texts: &[&str]) -> String {
        texts[self.random.random_range(0..texts.len())]
            .replace('#', &self.random.random_range(1..10).to_string())
    }

    fn queries(&mut self, texts: &[&str]) -> Vec<Step> {
        self.pick(texts).split('|').map(|sql| Step::Query(sql.into())).collect()
    }

    /// Runs a statement by the text or the binary protocol.
    fn statement(&mut self, texts: &[&str]) -> Vec<Step> {
        let sql = self.pick(texts);
        if self.avoids_reparsing && ["sql_mode", "NAMES"].iter().any(|word| sql.contains(word)) {
            self.bound.clear();
        }
        if self.random.random() || ["USE", ";", "missing", "no_such"].iter().any(|word| sql.contains(word)) {
            return vec![Step::Query(sql)];
        }
        self.prepared += 1;
        vec![
            Step::Prepare(sql),
            Step::Execute { statement: self.prepared - 1, parameter: None, sends_type: false },
        ]
    }

    fn execution(&mut self) -> Vec<Step> {
        if self.bound.is_empty() || self.random.random_ratio(1, 5) {
            self.bound.push((self.prepared, None));
            self.prepared += 1;
            return vec![Step::Prepare(self.pick(PREPARED))];
        }
        let index = self.random.random_range(0..self.bound.len());
        let (statement, ref mut bound) = self.bound[index];
        let sends_type = bound.is_none() || self.random.random();
        // MariaDB itself stores garbage when a number is rebound to long data.
        if sends_type {
            let choices = if bound.is_none() { 3 } else { 2 };
            *bound = Some(
                [Parameter::Integer(3), Parameter::Double(2.5), Parameter::LongData]
                    [self.random.random_range(0..choices)],
            );
        }
        let ahead = matches!(bound, Some(Parameter::LongData)).then_some(Step::LongData(statement));
        ahead.into_iter().chain([Step::Execute { statement, parameter: *bound, sends_type }]).collect()
    }

    /// Returns groups of steps. The session must be able to move between two groups.
    fn groups(&mut self) -> Vec<Vec<Step>> {
        let separate = |steps: Vec<Step>| steps.into_iter().map(|step| vec![step]).collect();
        match self.random.random_range(0..20) {
            0..4 => separate(self.statement(SETTINGS)),
            4..7 => separate(self.statement(ROWS)),
            7..11 => vec![self.execution()],
            11..13 => {
                let assign = [self.queries(&["SET @x = 0"]), self.queries(VARIABLES)].concat();
                separate([assign, self.queries(&["SELECT @x, COLLATION(@x)"])].concat())
            }
            13..15 => vec![self.queries(UNITS)],
            15..17 => vec![
                [
                    self.queries(&["BEGIN"]),
                    self.statement(ROWS),
                    self.execution(),
                    self.statement(&["COMMIT", "ROLLBACK"]),
                ]
                .concat(),
            ],
            17 => vec![self.queries(&[OBSERVE])],
            18 => vec![vec![Step::Raw(if self.random.random() { PING } else { b"\x02b" })]],
            _ => {
                self.bound.clear();
                vec![vec![Step::Raw(RESET_CONNECTION)]]
            }
        }
    }
}

fn generate(
    seed: u64,
    length: usize,
    avoids_reparsing: bool,
    ending: &[&str],
) -> (Login<'static>, Vec<Vec<Step>>) {
    let mut generator =
        Generator { random: StdRng::seed_from_u64(seed), avoids_reparsing, prepared: 0, bound: Vec::new() };
    let mut groups: Vec<_> = (0..length).flat_map(|_| generator.groups()).collect();
    groups.extend(ending.iter().chain(&[OBSERVE]).map(|text| generator.queries(&[text])));
    let capabilities = [0, DEPRECATE_EOF, DEPRECATE_EOF | SESSION_TRACK][seed as usize % 3];
    let capabilities = capabilities | [0, SINGLE_STATEMENTS][seed as usize % 2];
    (Login { capabilities, ..USER }, groups)
}

pub(crate) fn seeds() -> Range<u64> {
    let Ok(range) = std::env::var("XENON_PORT_SEEDS") else { return 0..UNITS.len() as u64 };
    let (start, end) = range.split_once("..").expect("a range such as 0..100");
    start.parse().unwrap()..end.parse().unwrap()
}

/// Returns a port with the seed's level of continuity.
fn port_for<'a>(fixture: &mut Fixture<'a>, seed: u64) -> (Fixture<'a>, Continuity) {
    // A table outside InnoDB would prevent every replay of a write.
    fixture.admin.run("DROP TABLE IF EXISTS a.plain");
    let level = [Continuity::Transactions, Continuity::All, Continuity::Off][seed as usize / 3 % 3];
    (Fixture::with_options(fixture.server, fixture.base, |options| options.continuity = level), level)
}

/// The port's own COMMIT overwrites the row count of an autocommit write.
fn lacks_row_count(level: Continuity, step: &Step, reply: &Reply) -> bool {
    let reads_it = matches!(step, Step::Query(sql) if sql == "SELECT ROW_COUNT()");
    level == Continuity::All && reads_it && reply.error == Some(1105)
}

/// Repeats the steps that the port has answered on a direct connection, and compares.
fn compare(fixture: &mut Fixture<'_>, login: Login<'_>, answered: &[(&Step, Reply)], context: &str) {
    const TABLES: &str = "SELECT 'a', t.* FROM a.t; SELECT 'b', t.* FROM b.t";
    let through_port = fixture.admin.run(TABLES);
    fixture.empty_tables();
    let steps: Vec<_> = answered.iter().map(|(step, _)| step).collect();
    let mut client = connect(fixture.server.address, login).unwrap();
    for (index, (step, reply)) in answered.iter().enumerate() {
        assert_eq!(
            reply.packets,
            step.run(&mut client).packets,
            "{context}: port and server differ after {:?}",
            &steps[..=index]
        );
    }
    drop(client);
    assert_eq!(through_port, fixture.admin.run(TABLES), "{context}: the tables differ after {steps:?}");
    fixture.empty_tables();
}

fn planned_moves_change_nothing(fixture: &mut Fixture<'_>) {
    for seed in seeds() {
        let (fixture, level) = &mut port_for(fixture, seed);
        let (login, groups) =
            generate(seed, 30, !fixture.is_mariadb(), &[UNITS[seed as usize % UNITS.len()]]);
        let mut client = connect(fixture.write_port, login).unwrap();
        let (mut answered, moved_before) = (Vec::new(), fixture.router.counts().moved);
        for group in &groups {
            fixture.switch_over();
            answered.extend(group.iter().map(|step| (step, step.run(&mut client))));
        }
        drop(client);
        answered.retain(|(step, reply)| !lacks_row_count(*level, step, reply));
        compare(fixture, login, &answered, &format!("seed {seed}"));
        assert_eq!(fixture.router.counts().moved - moved_before, groups.len() as u64, "seed {seed}");
    }
}

/// Replaces the server at each point of a session in turn, also inside transactions.
fn forced_moves_give_the_same_result_or_an_error(fixture: &mut Fixture<'_>) {
    let (mut continued, mut failed) = (0, 0);
    for seed in seeds() {
        let (fixture, level) = &mut port_for(fixture, seed);
        let (login, groups) =
            generate(seed, 3, false, &[UNITS, UNMOVABLE].map(|texts| texts[seed as usize % texts.len()]));
        for (point, drains) in (0..groups.concat().len()).flat_map(|point| [(point, false), (point, true)]) {
            let mut client = connect(fixture.write_port, login).unwrap();
            let (mut answered, mut has_failed) = (Vec::new(), false);
            for group in &groups {
                for step in group {
                    if answered.len() == point && !has_failed {
                        force_move(fixture, drains);
                    }
                    // The client swallows the port's error and carries on to the end of its transaction.
                    let reply = step.run(&mut client);
                    has_failed |= matches!(reply.error, Some(CLOSED | 1105 | 1213))
                        && !lacks_row_count(*level, step, &reply);
                    if !has_failed {
                        answered.push((step, reply));
                    }
                }
                if has_failed {
                    break;
                }
            }
            drop(client);
            let context = format!("seed {seed}, point {point}, drain {drains}");
            assert!(answered.len() >= point, "{context}: an error before the move in {groups:?}");
            continued += u32::from(answered.len() > point);
            failed += u32::from(has_failed);
            answered.retain(|(step, reply)| !lacks_row_count(*level, step, reply));
            compare(fixture, login, &answered, &context);
        }
    }
    println!("{continued} sessions continued after the move; {failed} got an error");
    assert!(continued > 0 && failed > 0);
}

/// Like a real drain, this one has a deadline. The comparison holds whether or not the session meets it.
pub(crate) fn force_move(fixture: &mut Fixture<'_>, drains: bool) {
    if drains {
        fixture.drain(std::time::Duration::from_millis(70));
    }
    fixture.fail_over();
}
