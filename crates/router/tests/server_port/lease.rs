//! L8: the write port uses a server only under a lease. These cases share the servers of `transactions`.

use crate::client::CLOSED;
use crate::fixture::{Fixture, USER, connect};
use std::time::Duration;
use xenon_router::{Lease, lease_clock};

/// Lets the lease run out without a notification, as when the agent's event loop has not run yet.
fn expire(fixture: &Fixture<'_>) {
    fixture.routes.send_if_modified(|routes| {
        routes.lease.until = lease_clock();
        false
    });
}

fn renew(fixture: &Fixture<'_>) {
    fixture.routes.send_modify(|routes| routes.lease.until = Duration::MAX);
}

fn with_short_wait<'a>(fixture: &Fixture<'a>) -> Fixture<'a> {
    Fixture::with_options(fixture.server, fixture.base, |options| options.wait = Duration::from_millis(50))
}

pub(crate) fn nothing_is_forwarded_without_a_lease(fixture: &mut Fixture<'_>) {
    let mut fixture = with_short_wait(fixture);
    let [mut reader, mut writer, mut busy, mut diagnostic] = [(); 4].map(|()| fixture.client());
    let mut on_read_port = connect(fixture.read_port, USER).unwrap();
    busy.run("BEGIN");
    busy.run("INSERT INTO t (v) VALUES ('debit')");
    expire(&fixture);
    assert_eq!(reader.query("SELECT * FROM t").error, Some(CLOSED));
    assert_eq!(writer.query("INSERT INTO t (v) VALUES ('held')").error, Some(3168));
    assert_eq!(busy.query("INSERT INTO t (v) VALUES ('credit')").error, Some(CLOSED));
    assert_eq!(on_read_port.run("SELECT COUNT(*) FROM t"), "0");
    assert_eq!(diagnostic.query("SELECT @@warning_count FROM DUAL").error, None);
    assert_eq!(diagnostic.query("SELECT @@warning_count, v FROM (t)").error, Some(CLOSED));
    // COM_STMT_PREPARE, COM_INIT_DB and COM_FIELD_LIST read definitions.
    for command in [&b"\x16SELECT * FROM t"[..], b"\x02a", b"\x04t\0"] {
        assert_eq!(writer.command(command).error, Some(3168));
    }
    renew(&fixture);
    writer.run("INSERT INTO t (v) VALUES ('later')");
    assert_eq!(fixture.stored(), "later");
}

pub(crate) fn transaction_continues_when_the_lease_returns(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    client.run("BEGIN");
    client.run("INSERT INTO t (v) VALUES ('kept')");
    expire(fixture);
    client.start("COMMIT");
    assert_eq!(fixture.stored(), "");
    renew(fixture);
    assert_eq!(client.reply().error, None);
    assert_eq!(fixture.stored(), "kept");
}

pub(crate) fn transaction_reads_nothing_from_a_replaced_primary(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    client.run("BEGIN");
    client.run("SELECT * FROM t");
    let next = fixture.relay(9);
    fixture.routes.send_modify(|routes| {
        routes.primary = Some(next.target.clone());
        routes.lease = Lease { term: 9, until: Duration::MAX };
    });
    assert_eq!(client.query("SELECT * FROM t").error, Some(1213));
    client.run("ROLLBACK");
    client.run("SELECT * FROM t");
}

pub(crate) fn only_a_write_gets_its_reply_after_the_lease(fixture: &mut Fixture<'_>) {
    const READ: &str = "SELECT * FROM t";
    const WRITE: &str = "INSERT INTO t (v) VALUES (7)";
    let mut fixture = with_short_wait(fixture);
    let [mut reader, mut writer] = [(); 2].map(|()| fixture.client());
    fixture.admin.run("LOCK TABLES a.t WRITE");
    reader.start(READ);
    writer.start(WRITE);
    fixture.wait_until_running(READ, 1);
    fixture.wait_until_running(WRITE, 1);
    expire(&fixture);
    fixture.admin.run("UNLOCK TABLES");
    assert_eq!(reader.reply().error, Some(CLOSED));
    assert_eq!(writer.reply().error, None);
    assert_eq!(fixture.stored(), "7");
}
