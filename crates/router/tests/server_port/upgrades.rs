//! Sessions move to a server of the next series, which has other variables and defaults.

use crate::client::Login;
use crate::fixture::{Fixture, SCHEMA, TIMEOUT, USER, connect};
use xenon_router::Target;
use xenon_testkit::{Installation, PlainServer};

#[test]
fn nightly_sessions_move_to_newer_mysql() {
    for pair in ["mysql-8.0", "mysql-8.4", "mysql"].windows(2) {
        move_between(pair[0], pair[1]);
    }
}

#[test]
fn nightly_sessions_move_to_newer_mariadb() {
    move_between("mariadb", "newer-mariadb");
}

fn move_between(older: &str, newer: &str) {
    const OBSERVE: &str = "SELECT @@time_zone, @@sql_mode, @@group_concat_max_len, COLLATION('a'), @x";
    let bases = [older, newer].map(|name| Installation::at(&xenon_skip::require(name)).unwrap());
    let servers = [0, 1].map(|index| PlainServer::start(&bases[index]).unwrap());
    // Replication would give the schema the same collation.
    let schema = format!("{SCHEMA}; ALTER DATABASE a COLLATE utf8mb4_bin");
    Fixture::new(&servers[1], &bases[1]).admin.run(&schema);
    let mut fixture = Fixture::new(&servers[0], &bases[0]);
    fixture.admin.run(&schema);
    let mut without_schema = connect(fixture.write_port, Login { schema: "", ..USER }).unwrap();
    let mut client = fixture.client();
    client.run("SET time_zone = '+03:00', group_concat_max_len = 5000, @x = 7");
    let (version, settings) = (client.run("SELECT @@version"), client.run(OBSERVE));
    assert!(fixture.drain(TIMEOUT));
    let address = servers[1].address;
    let primary = Target { term: 100, ..Target::new(address.ip().to_string(), address.port()) };
    fixture.routes.send_modify(|routes| (routes.primary, routes.draining) = (Some(primary), false));
    assert_eq!(client.run(OBSERVE), settings, "{older} to {newer}");
    assert_ne!(client.run("SELECT @@version"), version);
    without_schema.run("DO 1");
}
