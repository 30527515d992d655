//! Starts a crashed MariaDB server whose redo log ends with stale records.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::support::*;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use xenon_mysqld::Mysqld;

const HEADER_BYTES: u64 = 12_288;
const BLOCK_BYTES: u64 = 4096;
const ROW_BYTES: u64 = 900;

struct RedoFile {
    file: File,
    first_lsn: u64,
    capacity: u64,
}

impl RedoFile {
    fn open(path: &Path) -> Self {
        let file = File::options().read(true).write(true).open(path).unwrap();
        let mut first_lsn = [0; 8];
        file.read_exact_at(&mut first_lsn, 8).unwrap();
        let capacity = file.metadata().unwrap().len() - HEADER_BYTES;
        Self { file, first_lsn: u64::from_be_bytes(first_lsn), capacity }
    }

    fn offset(&self, lsn: u64) -> u64 {
        HEADER_BYTES + (lsn - self.first_lsn) % self.capacity
    }

    fn rest_of_block(&self, lsn: u64) -> u64 {
        BLOCK_BYTES - self.offset(lsn) % BLOCK_BYTES
    }

    /// Fills the last block as MariaDB's log buffer does when the terminating zero is overwritten.
    fn repeat(&self, earlier: u64, end: u64) {
        let mut stale = vec![0; usize::try_from(self.rest_of_block(end)).unwrap()];
        self.file.read_exact_at(&mut stale, self.offset(earlier)).unwrap();
        self.file.write_all_at(&stale, self.offset(end)).unwrap();
    }
}

/// Commits rows until the log ends at the same offset in its block as before an earlier row. The rest of that block
/// holds the row and a half of the next one. Returns the number of rows, and the earlier and the last LSN.
async fn insert_until_aligned(client: &mut Conn, log: &RedoFile) -> (u64, u64, u64) {
    let mut boundaries: Vec<u64> = Vec::new();
    for row in 1.. {
        let letter = char::from(b'a' + u8::try_from(row % 26).unwrap());
        let insert =
            format!("INSERT INTO app.t VALUES ({row}, REPEAT('{letter}', {}))", ROW_BYTES + row % 37);
        client.query_drop(insert).await.unwrap();
        let status = client.query_first("SHOW STATUS LIKE 'Innodb_lsn_current'").await.unwrap();
        let (_, end): (String, u64) = status.unwrap();
        let is_inside_a_row = |from: u64, pair: &[u64]| {
            let block_end = from + log.rest_of_block(from);
            pair[1] - pair[0] < 2 * ROW_BYTES && (pair[0] + 400..pair[0] + 800).contains(&block_end)
        };
        let aligned = |three: &&[u64]| (end - three[0]).is_multiple_of(BLOCK_BYTES);
        let found =
            boundaries.windows(3).filter(aligned).find(|three| is_inside_a_row(three[0], &three[1..]));
        if let Some(three) = found {
            return (row, three[0], end);
        }
        boundaries.push(end);
    }
    unreachable!("there are only {BLOCK_BYTES} offsets")
}

async fn recovers_without_the_stale_records(number: u8, settings: &str) {
    let mut server =
        Server::start_mariadb(number, &format!("innodb-stats-persistent = OFF\n{settings}")).await;
    let log = RedoFile::open(&server.dir.path().join("data/ib_logfile0"));
    let mut client = server.client().await;
    let create = "SET sql_log_bin = 0; CREATE DATABASE app; CREATE TABLE app.t (id INT PRIMARY KEY, v VARBINARY(1000)); \
                  SET GLOBAL innodb_max_purge_lag_wait = 0";
    client.query_drop(create).await.unwrap();
    // The snapshot keeps the purge from writing to the log.
    let mut reader = server.client().await;
    reader.query_drop("START TRANSACTION WITH CONSISTENT SNAPSHOT").await.unwrap();
    let (rows, earlier, end) = insert_until_aligned(&mut client, &log).await;
    server.mysqld.kill().unwrap();
    server.mysqld.gone(LONG).await.unwrap();
    log.repeat(earlier, end);

    server.mysqld = Mysqld::start(&server.options).await.expect("start");
    server.wait_connecting().await;
    let mut client = server.client().await;
    let ids: Vec<u64> = client.query("SELECT id FROM app.t").await.unwrap();
    assert_eq!(ids, Vec::from_iter(1..=rows));
    let checked: Vec<(String, String, String, String)> = client.query("CHECK TABLE app.t").await.unwrap();
    assert!(matches!(&checked[..], [(.., message)] if message == "OK"), "{checked:?}");
    let output = std::fs::read_to_string(server.options.meta_dir.join("mysqld.out")).unwrap();
    assert!(output.contains(&format!("End of log at LSN={end}\n")), "{end}: {output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn server_mariadb_does_not_apply_stale_redo_records() {
    recovers_without_the_stale_records(241, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn server_mariadb_does_not_apply_stale_records_of_an_encrypted_redo_log() {
    let keys = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&keys, format!("1;{}\n", "5a".repeat(32))).unwrap();
    let settings = format!(
        "plugin-load-add = file_key_management\nfile-key-management-filename = {}\ninnodb-encrypt-log = ON",
        keys.path().display()
    );
    recovers_without_the_stale_records(242, &settings).await;
}
