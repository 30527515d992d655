//! Connections of one client host that depend on each other: through locks, in a drain, and at the read port.

use crate::client::{CLOSED, Client, Parameter};
use crate::fixture::{Fixture, TIMEOUT, USER, connect, wait_until};
use std::net::SocketAddr;
use xenon_router::PinReason;

crate::on_both_families!(
    work_closes_with_its_lock,
    lock_of_a_lost_port_closes_the_work_elsewhere,
    stopping_port_closes_the_work_elsewhere,
    killed_lock_holder_closes_nothing_else,
    released_locks_close_nothing,
    drain_waits_for_a_short_lock,
    refused_lock_pins_nothing,
    host_stays_on_one_replica,
    readers_close_with_their_lock,
);

const WORK: &str = "INSERT INTO t (v) VALUES ('work')";

fn from(fixture: &Fixture<'_>, host: u8, port: SocketAddr) -> Client {
    fixture.connect_from(host, port, USER).unwrap()
}

fn work_closes_with_its_lock(fixture: &mut Fixture<'_>) {
    let (_, other_port) = fixture.add_node();
    // The first move waits until the port knows that a function takes locks.
    let mut first = fixture.client();
    fixture.switch_over();
    first.run("DO 1");
    for lock in [
        "SELECT GET_LOCK('job', 20)",
        "DO GET_LOCK(CONCAT('j', 'ob'), 20)",
        "DO hidden_lock()",
        "LOCK TABLES b.t READ",
    ] {
        for drains in [false, true] {
            let mut holder = from(fixture, 1, fixture.write_port);
            let workers = [fixture.write_port, other_port].map(|port| from(fixture, 1, port));
            let mut stranger = from(fixture, 2, other_port);
            holder.run(lock);
            if drains {
                fixture.drain(std::time::Duration::from_millis(500));
            }
            fixture.fail_over();
            for mut worker in workers {
                assert_eq!(worker.query(WORK).error, Some(CLOSED), "{lock}, drain {drains}");
            }
            holder.wait_until_closed();
            stranger.run("DO 1");
        }
    }
    assert_eq!(fixture.stored(), "");
    wait_until(|| fixture.router.counts().closed.get(&PinReason::LostLock) == Some(&8));
}

/// The port of the lock's connection is lost together with the primary, and reports nothing more.
fn lock_of_a_lost_port_closes_the_work_elsewhere(fixture: &mut Fixture<'_>) {
    let (_, other_port) = fixture.add_node();
    let mut holder = from(fixture, 1, fixture.write_port);
    let mut worker = from(fixture, 1, other_port);
    holder.run("DO GET_LOCK('job', 20)");
    fixture.agents.routers.lock().unwrap().clear();
    fixture.fail_over();
    assert_eq!(worker.query(WORK).error, Some(CLOSED));
    from(fixture, 1, other_port).run(WORK);
}

fn stopping_port_closes_the_work_elsewhere(fixture: &mut Fixture<'_>) {
    let (other_router, other_port) = fixture.add_node();
    let mut holder = from(fixture, 1, other_port);
    let mut worker = from(fixture, 1, fixture.write_port);
    holder.run("DO GET_LOCK('job', 20)");
    fixture.block_on(other_router.shut_down());
    assert_eq!(worker.query(WORK).error, Some(CLOSED));
}

/// On direct connections, too, the other sessions continue.
fn killed_lock_holder_closes_nothing_else(fixture: &mut Fixture<'_>) {
    const SLEEP: &str = "SELECT SLEEP(97)";
    for is_running in [false, true] {
        let [mut holder, mut worker] = [(); 2].map(|()| fixture.client());
        holder.run("DO GET_LOCK('job', 20)");
        if is_running {
            holder.start(SLEEP);
            fixture.wait_until_running(SLEEP, 1);
        }
        worker.run(&format!("KILL {}", holder.greeting.connection_id()));
        holder.wait_until_closed();
        worker.run(WORK);
    }
}

fn released_locks_close_nothing(fixture: &mut Fixture<'_>) {
    let (other_router, other_port) = fixture.add_node();
    let mut worker = fixture.client();
    let mut pinned = fixture.client();
    pinned.run("CREATE TEMPORARY TABLE mine (i INT); PREPARE s FROM 'DO 1'; EXECUTE s");
    fixture.switch_over();
    pinned.wait_until_closed();
    worker.run(WORK);

    let mut holder = connect(other_port, USER).unwrap();
    holder.run("DO GET_LOCK('job', 20)");
    holder.run("DO RELEASE_LOCK('job')");
    fixture.block_on(other_router.shut_down());
    fixture.fail_over();
    worker.run(WORK);
}

fn drain_waits_for_a_short_lock(fixture: &mut Fixture<'_>) {
    let mut fixture = Fixture::with_options(fixture.server, fixture.base, |options| options.drain = TIMEOUT);
    let (_, other_port) = fixture.add_node();
    let mut holder = from(&fixture, 1, fixture.write_port);
    let mut worker = from(&fixture, 1, other_port);
    holder.run("DO GET_LOCK('job', 20), GET_LOCK('job', 20)");
    holder.run("DO RELEASE_LOCK('job')");
    assert!(!fixture.drain(std::time::Duration::from_millis(100)), "the lock was taken twice");
    std::thread::scope(|scope| {
        scope.spawn(|| {
            worker.run(WORK);
            assert_eq!(holder.run("SELECT RELEASE_LOCK('job')"), "1");
        });
        fixture.switch_over();
    });
    holder.run("DO 1");
    worker.run("DO 1");
}

fn refused_lock_pins_nothing(fixture: &mut Fixture<'_>) {
    fixture.admin.run("DO GET_LOCK('cron', 20)");
    for change_primary in [Fixture::switch_over, Fixture::fail_over] {
        let [mut by_text, mut by_parameter] = [(); 2].map(|()| fixture.client());
        assert_eq!(by_text.run("SELECT GET_LOCK('cron', 0)"), "0");
        assert_eq!(by_text.run("SELECT GET_LOCK(CONCAT('cr', 'on'), 0) AS taken"), "0");
        assert_eq!(by_text.run("SELECT IF(GET_LOCK('cron', 0), 'yes', 'no')"), "no");
        for (index, sql) in ["DO GET_LOCK(?, 0)", "SELECT GET_LOCK(LOWER(?), 0)"].into_iter().enumerate() {
            by_parameter.prepare(sql);
            for sends_type in [true, false] {
                assert_eq!(
                    by_parameter.execute(index, Some(Parameter::Text("cron")), sends_type).error,
                    None
                );
            }
        }
        assert_eq!(fixture.router.pinned_sessions(), []);
        change_primary(fixture);
        by_text.run("DO 1");
        by_parameter.run("DO 1");
    }
    let mut holder = fixture.client();
    holder.prepare("SELECT GET_LOCK(LOWER(?), 0)");
    holder.execute(0, Some(Parameter::Text("free")), true);
    assert_eq!(fixture.router.pinned_sessions().len(), 1);
}

fn host_stays_on_one_replica(fixture: &mut Fixture<'_>) {
    let replicas = [fixture.relay(0), fixture.relay(0)].map(|relay| (relay.target.clone(), relay));
    let server_of = |client: &Client| fixture.router.locate(client.greeting.connection_id()).unwrap().0;
    for (first, _) in &replicas {
        fixture.routes.send_modify(|routes| routes.replicas = vec![first.clone()]);
        let mut readers = vec![connect(fixture.read_port, USER).unwrap()];
        fixture
            .routes
            .send_modify(|routes| routes.replicas = replicas.iter().map(|(it, _)| it.clone()).collect());
        readers.extend([(); 4].map(|()| connect(fixture.read_port, USER).unwrap()));
        assert!(readers.iter().all(|reader| server_of(reader) == *first));
    }
}

fn readers_close_with_their_lock(fixture: &mut Fixture<'_>) {
    let [locked, next] = [fixture.relay(0), fixture.relay(0)];
    fixture.routes.send_modify(|routes| routes.replicas = vec![locked.target.clone()]);
    let mut holder = connect(fixture.read_port, USER).unwrap();
    holder.run("LOCK TABLES t READ");
    fixture.routes.send_modify(|routes| routes.replicas = vec![next.target.clone()]);
    let worker = connect(fixture.read_port, USER).unwrap();
    let server = fixture.router.locate(worker.greeting.connection_id()).map(|(server, _)| server);
    assert_eq!(server, Some(locked.target.clone()));
    holder.wait_until_closed();
    worker.wait_until_closed();
    connect(fixture.read_port, USER).unwrap().run("DO 1");
}
