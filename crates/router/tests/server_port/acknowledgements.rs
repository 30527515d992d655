//! D6: kills of MariaDB's commits while they wait for a replica. The server has none, so it acknowledges nothing.

use crate::client::{CLOSED, Client};
use crate::fixture::{Case, Fixture, USER, connect, run_with_binary_log, wait_until};
use std::sync::atomic::Ordering;
use xenon_router::Continuity;
use xenon_testkit::Flavor;

#[test]
fn on_mariadb() {
    let cases: &[Case] = &[
        ("kills through the port", kills_through_the_port_leave_a_commit_waiting),
        ("released commits", released_commit_gets_no_ok),
        ("the leader vouches", released_commit_gets_its_ok_when_a_replica_has_it),
        ("tagged commits", released_commit_with_a_tag_is_answered_by_the_next_leader),
        ("no kills", commits_without_a_kill_need_no_leader),
    ];
    run_with_binary_log(Flavor::MariaDb, cases);
}

const INSERT: &str = "INSERT INTO t (v) VALUES ('row')";
const WAITING: &str = "information_schema.processlist WHERE state LIKE 'Waiting for semi-sync%'";

fn require_replica(fixture: &mut Fixture<'_>, waits_without_one: bool) {
    fixture.admin.run(&format!(
        "SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC, rpl_semi_sync_master_timeout = 1000000, \
         rpl_semi_sync_master_wait_no_slave = {waits_without_one}, rpl_semi_sync_master_enabled = ON"
    ));
}

fn release_commits(fixture: &mut Fixture<'_>) {
    fixture.admin.run("SET GLOBAL rpl_semi_sync_master_enabled = OFF");
}

/// Sends a statement, and returns the server's id of the session once its commit waits.
fn start_waiting(fixture: &mut Fixture<'_>, client: &mut Client, sql: &str) -> u32 {
    require_replica(fixture, true);
    client.start(sql);
    let thread = format!("SELECT id FROM {WAITING}");
    wait_until(|| !fixture.admin.run(&thread).is_empty());
    fixture.admin.run(&thread).parse().unwrap()
}

/// Releases a commit past the port, and waits until the port asks the leader about it.
fn release_by_hard_kill(fixture: &mut Fixture<'_>, client: &mut Client, sql: &str) {
    fixture.agents.vouches.store(false, Ordering::SeqCst);
    let thread = start_waiting(fixture, client, sql);
    fixture.agents.replication_questions.store(0, Ordering::SeqCst);
    fixture.admin.run(&format!("KILL QUERY {thread}"));
    wait_until(|| fixture.agents.replication_questions.load(Ordering::SeqCst) > 0);
    release_commits(fixture);
}

fn kills_through_the_port_leave_a_commit_waiting(fixture: &mut Fixture<'_>) {
    let replica = fixture.relay(0);
    fixture.routes.send_modify(|routes| routes.replicas = vec![replica.target.clone()]);
    type Kill = fn(&mut Client, u32, u32);
    let kills: [(_, Kill); 8] = [
        (fixture.write_port, |killer, id, _| drop(killer.run(&format!("KILL QUERY {id}")))),
        (fixture.write_port, |killer, id, _| drop(killer.run(&format!("KILL HARD {id}")))),
        (fixture.write_port, |killer, _, thread| drop(killer.run(&format!("KILL QUERY {thread}")))),
        (fixture.write_port, |killer, _, _| drop(killer.query("KILL USER shop"))),
        (fixture.write_port, |killer, id, _| {
            assert_eq!(killer.command(&[&[0x0C], &id.to_le_bytes()[..]].concat()).error, None);
        }),
        (fixture.write_port, |killer, _, thread| {
            killer.prepare(&format!("KILL QUERY {thread}"));
            assert_eq!(killer.execute(0, None, false).error, None);
        }),
        (fixture.read_port, |killer, id, _| drop(killer.run(&format!("KILL SOFT {id}")))),
        (fixture.read_port, |killer, id, _| drop(killer.run(&format!("KILL QUERY {id}")))),
    ];
    for (case, (port, kill)) in kills.into_iter().enumerate() {
        fixture.empty_tables();
        let mut victim = fixture.client();
        let thread = start_waiting(fixture, &mut victim, INSERT);
        kill(&mut connect(port, USER).unwrap(), victim.greeting.connection_id(), thread);
        // A hard kill would need a moment to finish the commit.
        fixture.admin.run("DO SLEEP(0.1)");
        assert_eq!(fixture.stored(), "", "case {case}");
        release_commits(fixture);
        wait_until(|| fixture.stored() == "row");
    }
}

fn released_commit_gets_no_ok(fixture: &mut Fixture<'_>) {
    fixture
        .admin
        .run("CREATE FUNCTION a.put_one() RETURNS INT BEGIN INSERT INTO t () VALUES (); RETURN 1; END");
    for (before, sql) in [
        (&[][..], INSERT),
        (&[], "INSERT INTO t () VALUES () RETURNING id"),
        (&[], "CREATE TABLE created (i INT)"),
        (&[], "SET PASSWORD = PASSWORD('for-tests')"),
        (&[], "SET @one = put_one()"),
        (&["CREATE SEQUENCE s NOCACHE"], "SELECT NEXT VALUE FOR s"),
        (&["BEGIN"], "INSERT INTO plain VALUES (1)"),
        (&["BEGIN", INSERT], "COMMIT"),
        (&["BEGIN", INSERT], "BEGIN"),
        (&["SET autocommit = 0", INSERT], "SET autocommit = 1"),
        (&["XA START 'x'", INSERT, "XA END 'x'"], "XA COMMIT 'x' ONE PHASE"),
    ] {
        println!("{sql}");
        let mut client = fixture.client();
        before.iter().for_each(|sql| drop(client.run(sql)));
        release_by_hard_kill(fixture, &mut client, sql);
        fixture.fail_over();
        assert_eq!(client.reply().error, Some(CLOSED), "{sql}");
    }
    let mut client = fixture.client();
    release_by_hard_kill(fixture, &mut client, &format!("{INSERT}; SELECT SLEEP(20)"));
    fixture.fail_over();
    let reply = client.reply();
    assert_eq!((reply.packets.len(), reply.error), (0, Some(CLOSED)), "the first result was passed on");
}

fn released_commit_gets_its_ok_when_a_replica_has_it(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    release_by_hard_kill(fixture, &mut client, INSERT);
    fixture.agents.vouches.store(true, Ordering::SeqCst);
    assert_eq!((client.reply().error, fixture.stored().as_str()), (None, "row"));
    fixture.agents.vouches.store(false, Ordering::SeqCst);
    client.run(INSERT);
}

fn released_commit_with_a_tag_is_answered_by_the_next_leader(fixture: &mut Fixture<'_>) {
    let mut fixture =
        Fixture::with_options(fixture.server, fixture.base, |it| it.continuity = Continuity::All);
    for (answered, (before, sql)) in (1..).zip([(&["BEGIN", INSERT][..], "COMMIT"), (&[], INSERT)]) {
        let mut client = fixture.client();
        before.iter().for_each(|sql| drop(client.run(sql)));
        release_by_hard_kill(&mut fixture, &mut client, sql);
        fixture.fail_over();
        assert_eq!(client.reply().error, None, "{sql}");
        assert_eq!(fixture.router.counts().transactions.answered, answered, "{sql}");
    }
    assert_eq!(fixture.stored(), "row;row");
}

fn commits_without_a_kill_need_no_leader(fixture: &mut Fixture<'_>) {
    let mut client = fixture.client();
    client.run(INSERT);
    // The primary of two nodes counts its commits while its replica is away.
    require_replica(fixture, false);
    client.run(INSERT);
    client.run(&format!("BEGIN; {INSERT}; COMMIT"));
    release_commits(fixture);
    assert_eq!(fixture.agents.replication_questions.load(Ordering::SeqCst), 0);
}
