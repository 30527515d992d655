//! Gives a MariaDB data directory a random ID (S3). MariaDB has no `server_uuid`, so a reinitialized directory would
//! otherwise be mistaken for the one that has the acknowledged commits.

use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use xenon_gtid::Uuid;
use xenon_host::replace_file;
use xenon_plan::SqlError;

use super::reset_binlog::on_disk;

const MARK: &str = "xenon-folder-id";
const MARK_MAX: u64 = 64;

/// Returns the directory's ID, creating it if necessary. Returns the nil UUID if it cannot be written.
pub(super) async fn mark(data_dir: &str) -> Result<Uuid, SqlError> {
    let folder = PathBuf::from(data_dir);
    let failed = |why: String| SqlError::unsupported("reading the mark of the data folder", why);
    match on_disk(move || read_or_write(&folder)).await {
        Some(mark) => mark.map_err(|error| failed(format!("{MARK} in {data_dir}: {error}"))),
        None => Err(SqlError::Timeout { what: format!("reading {MARK} in {data_dir}"), after_ms: 1_000 }),
    }
}

fn read_or_write(folder: &Path) -> io::Result<Uuid> {
    // Two connections that both find none must not each write their own.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let (path, mut bytes) = (folder.join(MARK), Vec::new());
    match std::fs::File::open(&path).and_then(|file| file.take(MARK_MAX).read_to_end(&mut bytes)) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    if let Ok(mark) = String::from_utf8_lossy(&bytes).trim().parse() {
        return Ok(mark);
    }
    let mut random = [0; 16];
    std::fs::File::open("/dev/urandom")?.read_exact(&mut random)?;
    let mark = Uuid::from_bytes(random);
    let like = std::fs::metadata(folder).ok();
    // A full disk must not make observations fail. Callers treat the nil UUID as unknown.
    Ok(replace_file(&path, format!("{mark}\n").as_bytes(), like.as_ref()).map_or(Uuid::default(), |()| mark))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_keeps_its_mark_and_another_has_another() {
        let [one, other] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
        let mark = |folder: &Path| read_or_write(folder).expect("a mark");
        let first = mark(one.path());
        assert_eq!(mark(one.path()), first);
        assert_ne!(mark(other.path()), first);
        std::fs::write(one.path().join(MARK), b"\xff torn").expect("written");
        assert!(![first, Uuid::default()].contains(&mark(one.path())));
        assert_eq!(mark(&one.path().join("gone")), Uuid::default());
    }
}
