//! Cancellation, the end of sessions, and the read port.

use crate::client::{CLOSED, RESET_CONNECTION};
use crate::fixture::{Fixture, Health, USER, connect, wait_until};

crate::on_both_families!(
    cancel_reaches_only_its_session,
    kill_and_wait_timeout_close_the_connection,
    statement_of_a_departed_client_is_dropped,
    shutdown_waits_for_open_transactions,
    crash_closes_without_an_error_packet,
    threads_are_reported,
    read_port_never_writes,
    readers_leave_a_hung_replica,
);

fn cancel_reaches_only_its_session(fixture: &mut Fixture<'_>) {
    const SLEEP: &str = "SELECT SLEEP(100)";
    let other_node = Fixture::new(fixture.server, fixture.base);
    other_node.routes.send_modify(|routes| routes.node_index = 63);
    let replica = fixture.relay(0);
    fixture.routes.send_modify(|routes| routes.replicas = vec![replica.target.clone()]);
    for port in [fixture.write_port, fixture.read_port] {
        let (mut victim, mut stranger) = (connect(port, USER).unwrap(), other_node.client());
        let [id, other_id] =
            [&victim, &stranger].map(|client| i32::try_from(client.greeting.connection_id()).unwrap());
        assert_ne!(id >> 24, other_id >> 24);
        fixture.switch_over();
        fixture.client().run(&format!("KILL QUERY {id}"));
        victim.query("DO 1");
        victim.start(SLEEP);
        fixture.wait_until_running(SLEEP, 1);
        assert_eq!(stranger.query(&format!("KILL QUERY {id}")).error, Some(1094));
        fixture.client().run(&format!("KILL QUERY {id}"));
        victim.reply();
        victim.run("DO 1");
    }
}

fn kill_and_wait_timeout_close_the_connection(fixture: &mut Fixture<'_>) {
    for statement in ["DO 1", "BEGIN"] {
        let mut victim = fixture.client();
        victim.run(statement);
        assert_eq!(fixture.client().run(&format!("KILL {}; SELECT 5", victim.greeting.connection_id())), "5");
        victim.wait_until_closed();
    }
    for moves in [false, true] {
        let mut client = fixture.client();
        client.run("SET wait_timeout = 1");
        if moves {
            fixture.switch_over();
        }
        client.wait_until_closed();
    }
}

fn statement_of_a_departed_client_is_dropped(fixture: &mut Fixture<'_>) {
    const INSERT: &str = "INSERT INTO t (v) VALUES (1)";
    // MySQL runs the statement on a direct connection too.
    if !fixture.is_mariadb() {
        return;
    }
    let (mut holder, mut client) = (fixture.client(), fixture.client());
    holder.run("LOCK TABLES t WRITE");
    client.start(INSERT);
    fixture.wait_until_running(INSERT, 1);
    drop(client);
    fixture.wait_until_running(INSERT, 0);
    holder.run("UNLOCK TABLES");
    assert_eq!(fixture.stored(), "");
}

fn shutdown_waits_for_open_transactions(fixture: &mut Fixture<'_>) {
    let (idle, mut busy, router) = (fixture.client(), fixture.client(), fixture.router.clone());
    busy.run("BEGIN");
    let shutdown = fixture.runtime.spawn(async move { router.shut_down().await });
    idle.wait_until_closed();
    busy.run("INSERT INTO t (v) VALUES ('last')");
    assert!(!shutdown.is_finished());
    busy.run("COMMIT");
    fixture.block_on(shutdown).unwrap();
    assert_eq!(fixture.stored(), "last");
}

fn crash_closes_without_an_error_packet(fixture: &mut Fixture<'_>) {
    const SLEEP: &str = "SELECT SLEEP(98)";
    let mut client = fixture.client();
    client.start(SLEEP);
    fixture.wait_until_running(SLEEP, 1);
    fixture.fail_over();
    let reply = client.reply();
    assert_eq!((reply.error, reply.packets), (Some(CLOSED), Vec::new()));
    assert_eq!(fixture.router.counts().lost, 1);
}

fn threads_are_reported(fixture: &mut Fixture<'_>) {
    for moves in [false, true] {
        let mut client = fixture.client();
        if moves {
            fixture.switch_over();
        }
        let thread = client.run("SELECT CONNECTION_ID()").parse().unwrap();
        wait_until(|| fixture.agents.threads.lock().unwrap().contains(&thread));
    }
}

/// Without a replica the read port uses the writable primary.
fn read_port_never_writes(fixture: &mut Fixture<'_>) {
    for attempt in [
        &b"\x03DO 1"[..],
        b"\x03SET SESSION TRANSACTION READ WRITE",
        b"\x03SET TRANSACTION READ WRITE",
        b"\x03START TRANSACTION READ WRITE",
        b"\x03SET transaction_read_only = 0",
        b"\x03SET @@tx_read_only = 0",
        b"\x03SET SESSION TRANSACTION READ WRITE; CALL put()",
        b"\x03SET STATEMENT tx_read_only = 0 FOR CALL put()",
        RESET_CONNECTION,
    ] {
        let mut reader = connect(fixture.read_port, USER).unwrap();
        reader.run("DO 1");
        fixture.switch_over();
        reader.command(attempt);
        for write in ["INSERT INTO t () VALUES ()", "CREATE TABLE u (i INT)", "CALL put()"] {
            assert_eq!(reader.query(write).error, Some(1792), "{write} after {}", attempt.escape_ascii());
        }
    }
    assert_eq!(fixture.stored(), "");
}

fn readers_leave_a_hung_replica(fixture: &mut Fixture<'_>) {
    const SLEEP: &str = "SELECT SLEEP(99)";
    let replica = fixture.relay(0);
    fixture.routes.send_modify(|routes| routes.replicas = vec![replica.target.clone()]);
    let [mut idle, mut waiting] = [(); 2].map(|()| connect(fixture.read_port, USER).unwrap());
    idle.run("SET time_zone = '+03:00'");
    waiting.start(SLEEP);
    fixture.wait_until_running(SLEEP, 1);
    replica.health.send_replace(Health::Hung);
    fixture.routes.send_modify(|routes| routes.replicas.clear());
    assert_eq!(idle.run("SELECT @@time_zone"), "+03:00");
    assert_eq!(waiting.reply().error, Some(CLOSED));
}
