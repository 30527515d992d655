//! The differential test for applications with several connections, which are spread over the ports of two nodes.
//!
//! `XENON_PORT_SEEDS=100..200` selects other seeds.

use crate::client::{CLOSED, Client, RESET_CONNECTION, Reply};
use crate::differential::{force_move, seeds};
use crate::fixture::{Fixture, TIMEOUT, USER, connect};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::net::SocketAddr;
use std::sync::Barrier;

crate::on_both_families!(planned_moves_give_no_error, forced_moves_give_a_direct_outcome_or_an_error);

const CONNECTIONS: usize = 3;
/// The number of points in each generated run at which the primary changes.
const POINTS: usize = 4;
/// `|` separates statements. The letter before each names a connection, and `#` stands for the application.
const UNITS: &[&str] = &[
    // A migration.
    "A SELECT GET_LOCK('job', 0)|B SELECT COUNT(*) FROM t|B INSERT INTO t (v) VALUES ('migrated by #')|A SELECT RELEASE_LOCK('job')",
    "A SELECT GET_LOCK(CONCAT('j', 'ob'), 0)|B BEGIN|B INSERT INTO t (v) VALUES ('locked by #')|B COMMIT|A SELECT RELEASE_ALL_LOCKS()",
    "A SELECT GET_LOCK('job', 0)|B SELECT GET_LOCK('job', 0)|C SELECT IS_FREE_LOCK('job')|A DO RELEASE_LOCK('job')|B DO RELEASE_LOCK('job')",
    // A cache, and a job queue with transactions of its own.
    "A BEGIN|A INSERT INTO t (v) VALUES ('edit of #')|B SELECT COUNT(*) FROM t|B INSERT INTO t (v) VALUES ('cache')|A COMMIT",
    "A BEGIN|A INSERT INTO t (v) VALUES ('outer')|B BEGIN|B INSERT INTO t (v) VALUES ('inner')|C SELECT 1|B COMMIT|A ROLLBACK",
    "A LOCK TABLES b.t READ|B INSERT INTO t (v) VALUES ('beside a table lock')|A UNLOCK TABLES",
];

#[derive(Debug)]
struct Step {
    application: usize,
    connection: usize,
    sql: String,
}

/// Interleaves two units of each application. Every unit assigns its letters to the connections anew, as a pool does.
fn generate(random: &mut StdRng, applications: usize) -> Vec<Step> {
    let mut scripts: Vec<Vec<Step>> = (0..applications).map(|_| Vec::new()).collect();
    for (application, script) in scripts.iter_mut().enumerate() {
        for _ in 0..2 {
            let offset = random.random_range(0..CONNECTIONS);
            script.extend(UNITS[random.random_range(0..UNITS.len())].split('|').map(|text| Step {
                application,
                connection: (usize::from(text.as_bytes()[0] - b'A') + offset) % CONNECTIONS,
                sql: text[2..].replace('#', &application.to_string()),
            }));
        }
    }
    let mut steps = Vec::new();
    while !scripts.is_empty() {
        let index = random.random_range(0..scripts.len());
        steps.push(scripts[index].remove(0));
        scripts.retain(|script| !script.is_empty());
    }
    steps
}

/// Each application has a host of its own.
fn connect_all(
    fixture: &Fixture<'_>,
    ports: [SocketAddr; 2],
    applications: u8,
) -> Vec<[Client; CONNECTIONS]> {
    let of_host =
        |host| std::array::from_fn(|index| fixture.connect_from(host, ports[index % 2], USER).unwrap());
    (1..=applications).map(of_host).collect()
}

/// Repeats the answered steps on direct connections, and compares. An application that has got an error loses all its
/// connections at once, after its last answer but not before `point`.
fn compare(
    fixture: &mut Fixture<'_>,
    answered: &[(&Step, Reply)],
    point: usize,
    failed: &[bool],
    context: &str,
) {
    fixture.wait_until_cut();
    let through_port = fixture.stored();
    fixture.empty_tables();
    let direct = |_| [(); CONNECTIONS].map(|()| connect(fixture.server.address, USER).unwrap());
    let mut applications: Vec<_> = failed.iter().map(direct).collect();
    for (index, (step, reply)) in answered.iter().enumerate() {
        for (application, clients) in applications.iter_mut().enumerate() {
            let has_more = answered[index..].iter().any(|(later, _)| later.application == application);
            if failed[application] && index >= point && !has_more {
                clients.iter_mut().for_each(|client| drop(client.command(RESET_CONNECTION)));
            }
        }
        let expected = applications[step.application][step.connection].query(&step.sql);
        assert_eq!(
            reply.packets, expected.packets,
            "{context}: port and server differ at step {index}, {step:?}"
        );
    }
    drop(applications);
    fixture.wait_until_cut();
    assert_eq!(through_port, fixture.stored(), "{context}: the tables differ");
    fixture.empty_tables();
}

/// The drain begins at any point of an application's work, and must neither deadlock with it nor cause an error.
fn planned_moves_give_no_error(fixture: &mut Fixture<'_>) {
    let mut fixture = Fixture::with_options(fixture.server, fixture.base, |options| options.drain = TIMEOUT);
    let ports = [fixture.write_port, fixture.add_node().1];
    for seed in seeds() {
        let mut random = StdRng::seed_from_u64(seed);
        let steps = generate(&mut random, 1);
        let point = random.random_range(1..steps.len());
        let mut clients = connect_all(&fixture, ports, 1).remove(0);
        let barrier = Barrier::new(2);
        let answered = std::thread::scope(|scope| {
            let application = scope.spawn(|| {
                let run = |(index, step): (usize, &'_ Step)| {
                    if index == point {
                        barrier.wait();
                        barrier.wait();
                    }
                    clients[step.connection].query(&step.sql)
                };
                steps.iter().enumerate().map(run).collect::<Vec<_>>()
            });
            barrier.wait();
            fixture.set_draining(true);
            barrier.wait();
            fixture.switch_over();
            application.join().unwrap()
        });
        drop(clients);
        let answered: Vec<_> = steps.iter().zip(answered).collect();
        compare(&mut fixture, &answered, point, &[false], &format!("seed {seed}, point {point}, {steps:?}"));
    }
}

/// Two applications compete for a lock while the primary is replaced.
fn forced_moves_give_a_direct_outcome_or_an_error(fixture: &mut Fixture<'_>) {
    let ports = [fixture.write_port, fixture.add_node().1];
    let (mut continued, mut stopped) = (0, 0);
    for seed in seeds() {
        let mut random = StdRng::seed_from_u64(seed);
        let steps = generate(&mut random, 2);
        for _ in 0..POINTS {
            let (point, drains) = (random.random_range(1..steps.len()), random.random());
            let context = format!("seed {seed}, point {point}, drain {drains}, {steps:?}");
            let mut applications = connect_all(fixture, ports, 2);
            let (mut answered, mut failed) = (Vec::new(), [false; 2]);
            for (index, step) in steps.iter().enumerate() {
                if index == point {
                    force_move(fixture, drains);
                    fixture.wait_until_cut();
                }
                if failed[step.application] {
                    continue;
                }
                let clients = &mut applications[step.application];
                let reply = clients[step.connection].query(&step.sql);
                if matches!(reply.error, Some(CLOSED | 1213)) {
                    assert!(index >= point, "{context}: an error before the move");
                    failed[step.application] = true;
                    clients.iter_mut().for_each(|client| drop(client.command(RESET_CONNECTION)));
                } else {
                    answered.push((step, reply));
                }
            }
            drop(applications);
            stopped += failed.iter().filter(|failed| **failed).count();
            continued += failed.iter().filter(|failed| !**failed).count();
            compare(fixture, &answered, point, &failed, &context);
        }
    }
    println!("{continued} applications continued after the move; {stopped} got an error");
    assert!(continued > 0 && stopped > 0);
}
