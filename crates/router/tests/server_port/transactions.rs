//! Drained and lost transactions.

use crate::client::{CLOSED, Client, PING, Parameter, RESET_CONNECTION};
use crate::fixture::{Fixture, USER, connect, wait_until};
use crate::lease::{
    nothing_is_forwarded_without_a_lease, only_a_write_gets_its_reply_after_the_lease,
    transaction_continues_when_the_lease_returns, transaction_reads_nothing_from_a_replaced_primary,
};
use std::task::{Context, Waker};

crate::on_both_families!(
    drain_finishes_open_transactions_and_holds_new_ones,
    drain_waits_for_a_cursor,
    held_commands_time_out_unexecuted,
    swallowed_errors_commit_nothing,
    rollback_and_reset_end_a_lost_transaction,
    retry_stores_what_was_bound,
    failed_statements_leave_the_transaction_in_doubt,
    refused_write_is_repeated_once,
    nothing_is_forwarded_without_a_lease,
    transaction_continues_when_the_lease_returns,
    transaction_reads_nothing_from_a_replaced_primary,
    only_a_write_gets_its_reply_after_the_lease,
);

fn lose_transaction(fixture: &mut Fixture<'_>, client: &mut Client) {
    client.run("BEGIN");
    client.run("INSERT INTO t (v) VALUES ('debit')");
    fixture.fail_over();
    let ping = client.command(PING);
    assert_eq!((ping.error, ping.status & 1), (None, 1), "a driver must still see its transaction");
}

fn drain_finishes_open_transactions_and_holds_new_ones(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    client.prepare("BEGIN");
    client.prepare("COMMIT");
    // MySQL cannot prepare BEGIN.
    let begun = if fixture.is_mariadb() { client.execute(0, None, false) } else { client.query("BEGIN") };
    assert_eq!(begun.error, None);
    fixture.set_draining(true);
    client.run("INSERT INTO t (v) VALUES ('open')");
    assert!(
        Box::pin(fixture.router.drained())
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_pending()
    );
    assert_eq!(client.execute(1, None, false).error, None);
    client.start("CALL put()");
    fixture.block_on(fixture.router.drained());
    fixture.routes.send_modify(|routes| (routes.primary, routes.draining) = (None, false));
    assert_eq!(fixture.stored(), "open");
    fixture.fail_over();
    assert_eq!(client.reply().error, None);
    assert_eq!((fixture.stored().as_str(), fixture.router.counts().moved), ("open;put", 1));
}

fn drain_waits_for_a_cursor(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    client.run("INSERT INTO t () VALUES (), ()");
    client.prepare("SELECT id FROM t");
    for _ in 0..2 {
        assert_eq!(client.open_cursor(0).error, None);
        fixture.set_draining(true);
        assert_eq!(client.fetch(0), 2);
        fixture.switch_over();
    }
}

fn held_commands_time_out_unexecuted(fixture: &mut Fixture<'_>) {
    let mut fixture = Fixture::with_options(fixture.server, fixture.base, |options| {
        options.wait = std::time::Duration::from_millis(50)
    });
    let [mut client, mut uploader, mut reader] = [(); 3].map(|()| fixture.client());
    client.run("CREATE TEMPORARY TABLE mine (i INT)");
    uploader.prepare("INSERT INTO t (v) VALUES (?)");
    fixture.set_draining(true);
    assert_eq!(client.query("CALL put()").error, Some(3168));
    assert_eq!(connect(fixture.write_port, USER).err(), Some(3168));
    assert_eq!(reader.query("SELECT * FROM t").error, Some(CLOSED));
    uploader.send_long_data(0, "a part that cannot be answered with an error");
    uploader.wait_until_closed();
    // An aborted switchover costs a pinned session nothing.
    fixture.set_draining(false);
    client.run("SELECT * FROM mine");
    assert_eq!(fixture.stored(), "");
}

fn swallowed_errors_commit_nothing(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    lose_transaction(fixture, &mut client);
    assert_eq!(client.prepare("INSERT INTO t (v) VALUES ('credit')").error, None);
    assert_eq!(client.execute(0, None, false).error, Some(1213));
    assert_eq!(client.execute(0, None, false).error, Some(1213));
    assert_eq!(client.query("COMMIT").error, Some(CLOSED));
    assert_eq!(fixture.stored(), "");
}

fn rollback_and_reset_end_a_lost_transaction(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    for (command, error) in
        [(&b"\x03ROLLBACK"[..], None), (RESET_CONNECTION, None), (b"\x03COMMIT", Some(1213))]
    {
        lose_transaction(fixture, &mut client);
        assert_eq!(client.command(command).error, error);
        client.run("INSERT INTO t (v) VALUES ('next')");
    }
    assert_eq!(fixture.stored(), "next;next;next");
}

fn retry_stores_what_was_bound(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    client.prepare("INSERT INTO t (v) VALUES (?)");
    for parameter in [Parameter::Integer(1), Parameter::Double(2.5), Parameter::LongData] {
        lose_transaction(fixture, &mut client);
        for (is_first, error) in [(true, Some(1213)), (false, None)] {
            if matches!(parameter, Parameter::LongData) {
                client.send_long_data(0, "hello");
            }
            assert_eq!(client.execute(0, Some(parameter), is_first).error, error);
            client.run("ROLLBACK");
        }
    }
    assert_eq!(fixture.stored(), "1;2.5;hello");
}

fn failed_statements_leave_the_transaction_in_doubt(fixture: &mut Fixture<'_>) {
    let (mut opened, mut committed) = (fixture.client(), fixture.client());
    committed.run("BEGIN; INSERT INTO t (v) VALUES ('committed')");
    assert_eq!(committed.query("CREATE TABLE t (i INT)").error, Some(1050));
    opened.run("SET autocommit = 0");
    assert_eq!(opened.query("CALL put_and_fail()").error, Some(1644));
    fixture.fail_over();
    opened.wait_until_closed();
    committed.wait_until_closed();
    assert_eq!(fixture.stored(), "committed");
}

fn refused_write_is_repeated_once(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    fixture.admin.run("SET GLOBAL read_only = 1");
    client.start(&format!("INSERT INTO t (v) VALUES (LENGTH('{}'))", "x".repeat(270_000)));
    wait_until(|| fixture.router.counts().repeated == 1);
    fixture.admin.run("SET GLOBAL read_only = 0");
    assert_eq!(client.reply().error, None);
    assert_eq!(fixture.stored(), "270000");
}
