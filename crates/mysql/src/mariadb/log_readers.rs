//! Matches binlog dump sessions to registered replicas, which MariaDB lists separately.

use mysql_async::Row;
use xenon_gtid::Uuid;
use xenon_gtid::mariadb::uuid_of;

use crate::link::{Rows, named, text};

/// Lists dump sessions and registered replicas, in the same session order. Neither query waits for commits.
pub(crate) const READERS: &str = "SELECT ID, USER, HOST FROM information_schema.PROCESSLIST \
     WHERE COMMAND LIKE 'Binlog Dump%' LIMIT 1000; SHOW SLAVE HOSTS";

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LogReader {
    pub(crate) session: u64,
    pub(crate) user: String,
    /// The host that it connects from, without the port.
    pub(crate) host: String,
    pub(crate) port: Option<u16>,
    /// The replica's identity; `None` if the reader has not registered.
    pub(crate) server_uuid: Option<Uuid>,
}

/// Reads the answers to [`READERS`].
pub(crate) fn readers(sets: &[Rows]) -> Vec<LogReader> {
    let rows = |index: usize| sets.get(index).into_iter().flatten();
    let mut readers: Vec<LogReader> = rows(0).filter_map(reader_of).collect();
    let replica = |row: &Row| {
        let server_id: u32 = named(row, &["Server_id"])?.parse().ok()?;
        Some((uuid_of(0, server_id), named(row, &["Host"]).unwrap_or_default()))
    };
    assign(&mut readers, rows(1).filter_map(replica).collect());
    readers
}

fn reader_of(row: &Row) -> Option<LogReader> {
    let (host, port) = split_client(&text(row, 2).unwrap_or_default());
    Some(LogReader {
        session: text(row, 0)?.parse().ok()?,
        user: text(row, 1)?,
        host,
        port,
        server_uuid: None,
    })
}

/// Splits `10.0.0.1:50482` into host and port. Socket clients have no port.
pub(crate) fn split_client(client: &str) -> (String, Option<u16>) {
    let (host, port) = client.rsplit_once(':').unwrap_or((client, ""));
    match port.parse() {
        Ok(port) => (host.to_owned(), Some(port)),
        Err(_) => (client.to_owned(), None),
    }
}

/// Pairs sessions with replicas by order. If some readers have not registered, as with change data capture, matches by
/// host first.
fn assign(readers: &mut [LogReader], mut replicas: Vec<(Uuid, String)>) {
    if replicas.len() < readers.len() {
        replicas.retain(|(uuid, host)| {
            let same = readers.iter_mut().find(|reader| reader.server_uuid.is_none() && reader.host == *host);
            same.map(|reader| reader.server_uuid = Some(*uuid)).is_none()
        });
    }
    let left = readers.iter_mut().filter(|reader| reader.server_uuid.is_none());
    for (reader, (uuid, _)) in left.zip(replicas) {
        reader.server_uuid = Some(uuid);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(session: u64, host: &str) -> LogReader {
        LogReader { session, user: "repl".to_owned(), host: host.to_owned(), port: None, server_uuid: None }
    }

    fn assigned(readers: &[(u64, &str)], replicas: &[(u32, &str)]) -> Vec<Option<u32>> {
        let mut readers: Vec<LogReader> = readers.iter().map(|(id, host)| reader(*id, host)).collect();
        assign(
            &mut readers,
            replicas.iter().map(|(id, host)| (uuid_of(0, *id), (*host).to_owned())).collect(),
        );
        let id = |uuid| xenon_gtid::mariadb::server_of(&uuid).map(|(_, id)| id);
        readers.iter().map(|reader| reader.server_uuid.and_then(id)).collect()
    }

    #[test]
    fn replicas_belong_to_sessions_in_their_order() {
        assert_eq!(assigned(&[(9, "a"), (7, "b")], &[(3, "db3"), (2, "b")]), [Some(3), Some(2)]);
    }

    #[test]
    fn unregistered_reader_has_no_uuid() {
        let sessions = [(9, "cdc"), (8, "10.0.0.3"), (7, "10.0.0.2")];
        assert_eq!(assigned(&sessions, &[(3, "10.0.0.3"), (2, "10.0.0.2")]), [None, Some(3), Some(2)]);
        assert_eq!(assigned(&sessions, &[(3, "db3"), (2, "10.0.0.2")]), [Some(3), None, Some(2)], "a guess");
    }

    #[test]
    fn hosts_have_no_port() {
        for (client, host) in
            [("10.0.0.1:50482", "10.0.0.1"), ("localhost", "localhost"), ("fd00::1:333", "fd00::1"), ("", "")]
        {
            assert_eq!(split_client(client).0, host);
        }
    }
}
