//! Which sessions wait under flow control, and what they hold meanwhile.

use crate::client::Client;
use crate::fixture::{Fixture, USER, wait_until};
use std::net::IpAddr;
use xenon_api::Pacing;

crate::on_both_families!(
    heavy_writer_waits_without_locks,
    readers_and_light_writers_pass,
    session_that_a_transaction_waits_for_passes,
    stalled_transaction_at_another_port_counts_too,
);

const ROWS: usize = 200;
const NOBODY: [u8; 0] = [];
/// The longest wait that the leader orders.
const ROW_WAIT_NS: u64 = 1_000_000;
const UPDATE_ALL: &str = "UPDATE t SET v = UUID() WHERE id > 1";
const LOCK_FIRST: &str = "SELECT v FROM t WHERE id = 1 FOR UPDATE";

fn begin_pacing(fixture: &Fixture<'_>) {
    let rows: Vec<_> = (1..=ROWS).map(|id| format!("({id}, '')")).collect();
    from(fixture, 9).run(&format!("INSERT INTO t (id, v) VALUES {}", rows.join(", ")));
    fixture.router.set_pacing(Pacing { row_wait_ns: ROW_WAIT_NS, stalled_hosts: Vec::new() });
}

fn from(fixture: &Fixture<'_>, host: u8) -> Client {
    fixture.connect_from(host, fixture.write_port, USER).unwrap()
}

/// Returns the last bytes of the addresses of the paced clients.
fn paced_hosts(fixture: &Fixture<'_>) -> Vec<u8> {
    let last_byte = |address| match address {
        IpAddr::V4(address) => address.octets()[3],
        IpAddr::V6(_) => panic!("the clients use IPv4"),
    };
    fixture.router.load().paced.into_iter().map(|account| last_byte(account.client)).collect()
}

fn heavy_writer_waits_without_locks(fixture: &mut Fixture<'_>) {
    begin_pacing(fixture);
    // The longest wait leaves the test time to look.
    fixture.router.set_pacing(Pacing { row_wait_ns: 100 * ROW_WAIT_NS, stalled_hosts: Vec::new() });
    let mut batch = from(fixture, 1);
    batch.run("BEGIN");
    batch.run("UPDATE t SET v = 'batch'");
    assert_eq!(paced_hosts(fixture), NOBODY);
    batch.start("COMMIT");
    wait_until(|| paced_hosts(fixture) == [1]);
    assert!(fixture.router.load().peak_rate > 0);
    assert_eq!(from(fixture, 2).run(&format!("{LOCK_FIRST} NOWAIT")), "batch");
    fixture.switch_over();
    assert_eq!(batch.reply().error, None);
    batch.run("DO 1");
}

fn readers_and_light_writers_pass(fixture: &mut Fixture<'_>) {
    begin_pacing(fixture);
    for statements in [
        &["SELECT * FROM t", "SELECT * FROM t FOR UPDATE"][..],
        &["UPDATE t SET v = 'light' WHERE id < 50"],
        &["BEGIN", UPDATE_ALL, "ROLLBACK"],
        &["CREATE TEMPORARY TABLE report SELECT * FROM t"],
        &["LOCK TABLES t WRITE", UPDATE_ALL],
    ] {
        let mut client = from(fixture, 1);
        for statement in statements {
            client.run(statement);
        }
        assert_eq!(paced_hosts(fixture), NOBODY, "{statements:?}");
    }
    from(fixture, 1).run(UPDATE_ALL);
    assert_eq!(paced_hosts(fixture), [1]);
}

fn session_that_a_transaction_waits_for_passes(fixture: &mut Fixture<'_>) {
    begin_pacing(fixture);
    for (host, outer_statement, is_paced) in [
        (1, LOCK_FIRST, false),
        (2, "UPDATE t SET v = 'outer' WHERE id = 1", false),
        (3, "SELECT v FROM t WHERE id = 1", true),
    ] {
        let mut outer = from(fixture, host);
        let mut inner = from(fixture, host);
        outer.run("BEGIN");
        outer.run(outer_statement);
        inner.run("DO SLEEP(0.05)");
        inner.run(UPDATE_ALL);
        assert_eq!(paced_hosts(fixture).contains(&host), is_paced, "{outer_statement}");
        from(fixture, 10 + host).run(UPDATE_ALL);
        assert!(paced_hosts(fixture).contains(&(10 + host)), "another host is spared");
        outer.run("COMMIT");
    }
}

fn stalled_transaction_at_another_port_counts_too(fixture: &mut Fixture<'_>) {
    begin_pacing(fixture);
    let (other_router, other_port) = fixture.add_node();
    other_router.set_pacing(Pacing { row_wait_ns: ROW_WAIT_NS, stalled_hosts: Vec::new() });
    let mut outer = fixture.connect_from(1, other_port, USER).unwrap();
    outer.run("BEGIN");
    outer.run(LOCK_FIRST);
    wait_until(|| !other_router.load().stalled_hosts.is_empty());
    let stalled_hosts = other_router.load().stalled_hosts;
    fixture.router.set_pacing(Pacing { row_wait_ns: ROW_WAIT_NS, stalled_hosts });
    from(fixture, 1).run(UPDATE_ALL);
    assert_eq!(paced_hosts(fixture), NOBODY);
    outer.run("COMMIT");
    wait_until(|| other_router.load().stalled_hosts.is_empty());
}
