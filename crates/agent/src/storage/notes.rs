//! Small state files ("notes") in `raft.meta-datadir`. A dedicated thread writes them, so a hung disk delays nothing
//! else.

use super::disk_check::DiskCheck;
use super::unsynced::Unsynced;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use xenon_host::{AtomicWrite, remove_if_exists};
use xenon_node::StateFile;

/// Size of a note that is written in place, bytes.
const NOTE_BYTES: usize = 4096;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Hex digits of the checksum that precedes the content.
const CHECKSUM_DIGITS: usize = 8;

/// A file's pending content, and the callers that wait for the write.
struct Waiting {
    text: Option<Vec<u8>>,
    done: Vec<oneshot::Sender<()>>,
}

type Queue = Arc<Mutex<BTreeMap<StateFile, Waiting>>>;

/// The error of each file whose last write failed.
type Failures = BTreeMap<StateFile, io::Error>;

pub(crate) struct Notes {
    queue: Queue,
    wake: SyncSender<()>,
    failures: watch::Receiver<Failures>,
    disk: DiskCheck,
}

impl Notes {
    /// Starts the writer thread.
    pub(crate) fn start(dir: &Path) -> io::Result<Notes> {
        let (wake, woken) = sync_channel(1);
        let queue = Queue::default();
        let disk = DiskCheck::start(dir)?;
        let (waiting, dir) = (Arc::clone(&queue), dir.to_owned());
        let (failed, failures) = watch::channel(Failures::new());
        let work = move || write_all(&dir, &waiting, &woken, &failed);
        std::thread::Builder::new().name("notes".to_owned()).spawn(work)?;
        Ok(Notes { queue, wake, failures, disk })
    }

    /// Returns a warning for the node's status until every failed write has been retried successfully.
    pub(crate) fn warning(&self) -> Option<String> {
        let failures = self.failures.borrow();
        let Some((file, error)) = failures.first_key_value() else { return self.disk.warning() };
        Some(format!(
            "{} ({error}); check the disk and permissions of raft.meta-datadir",
            failure_message(*file)
        ))
    }

    /// Queues a write. The returned channel completes once the file is written, and closes if the write fails.
    pub(crate) fn write(&self, file: StateFile, text: Option<Vec<u8>>) -> oneshot::Receiver<()> {
        let (done, written) = oneshot::channel();
        self.enqueue(file, text, Some(done));
        written
    }

    /// Queues a write, replacing any pending content of that file. `None` deletes the file. If no caller waits, the
    /// sync is deferred.
    pub(crate) fn enqueue(&self, file: StateFile, text: Option<Vec<u8>>, done: Option<oneshot::Sender<()>>) {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        let waiting = queue.entry(file).or_insert(Waiting { text: None, done: Vec::new() });
        waiting.text = text;
        // Drop callers that have stopped waiting.
        waiting.done.retain(|done| !done.is_closed());
        waiting.done.extend(done);
        drop(queue);
        // If the channel is full, a wake-up is already pending.
        let _ = self.wake.try_send(());
    }
}

fn write_all(dir: &Path, queue: &Queue, woken: &Receiver<()>, failed: &watch::Sender<Failures>) {
    let mut unsynced = Unsynced::default();
    loop {
        // Failed writes are retried, because a full disk may get free space again.
        let wait = if failed.borrow().is_empty() { Duration::MAX } else { RETRY_INTERVAL };
        if woken.recv_timeout(wait.min(unsynced.time_left())) == Err(RecvTimeoutError::Disconnected) {
            return;
        }
        for (path, error) in unsynced.sync_if_due() {
            tracing::warn!(%error, "{} could not be saved, and is removed", path.display());
            // As after a failed write, a missing file is safer than a stale one.
            discard(&path);
        }
        let all = std::mem::take(&mut *queue.lock().unwrap_or_else(PoisonError::into_inner));
        for (file, Waiting { text, done }) in all {
            let later = done.is_empty().then_some(&mut unsynced);
            match write(&path_of(dir, file), file, text.as_deref(), later) {
                Ok(()) => {
                    failed.send_modify(|failed| drop(failed.remove(&file)));
                    done.into_iter().for_each(|done| {
                        let _ = done.send(());
                    });
                }
                Err(error) => {
                    if !failed.borrow().contains_key(&file) {
                        tracing::warn!(%error, "{}", failure_message(file));
                    }
                    failed.send_modify(|failed| drop(failed.insert(file, error)));
                    // Requeue the content unless a newer one has arrived. Dropping `done` reports the failure.
                    let mut queue = queue.lock().unwrap_or_else(PoisonError::into_inner);
                    queue.entry(file).or_insert(Waiting { text, done: Vec::new() });
                }
            }
        }
    }
}

fn write(path: &Path, file: StateFile, text: Option<&[u8]>, later: Option<&mut Unsynced>) -> io::Result<()> {
    match text {
        None => remove_if_exists(path),
        Some(text) if is_in_place(file) => write_in_place(path, text, later).inspect_err(|_| {
            // A stale note would be incomplete, or would start a cancelled switchover.
            discard(path);
        }),
        Some(text) => {
            if std::fs::read(path).is_ok_and(|known| known == text) {
                return Ok(());
            }
            AtomicWrite { durable: false, ..AtomicWrite::SHARED }.write(path, text)
        }
    }
}

/// Removes a stale note durably. After a power loss, a stale run history could permit an unsafe rewind (W1).
fn discard(path: &Path) {
    let removed =
        std::fs::remove_file(path).and_then(|()| path.parent().map_or(Ok(()), xenon_host::sync_dir));
    if let Err(error) = removed {
        // The caller has reported the failed write.
        tracing::debug!(%error, "{} could not be removed", path.display());
    }
}

/// Reads a note, or returns `None` if it is missing or damaged. Blocks, so call it only at startup.
pub(crate) fn read(dir: &Path, file: StateFile) -> Option<Vec<u8>> {
    let path = path_of(dir, file);
    if is_in_place(file) { read_in_place(&path) } else { std::fs::read(path).ok() }
}

pub(crate) fn path_of(dir: &Path, file: StateFile) -> PathBuf {
    dir.join(match file {
        StateFile::RunHistory => "mysqld.life",
        StateFile::ScheduledSwitchover => "switchover.planned",
        StateFile::Maintenance => "maintenance",
        StateFile::PauseEnd => "pause.end",
        StateFile::Logs => "mysqld.logs",
        StateFile::Position => "mysqld.position",
        StateFile::PrimaryTasks => "duties.json",
        StateFile::Throttle => "throttle.json",
        StateFile::Members => xenon_api::MEMBERS_FILE,
        StateFile::Address => "address",
        StateFile::Fencing => "fencing.json",
        StateFile::Until => "applier.until",
        StateFile::BackupHold => "newest-backup.json",
        StateFile::DifferingTables => "differing-tables.json",
    })
}

/// These notes are overwritten in place, so that they do not delay mysqld's commits on the same disk.
fn is_in_place(file: StateFile) -> bool {
    matches!(
        file,
        StateFile::RunHistory
            | StateFile::ScheduledSwitchover
            | StateFile::Maintenance
            | StateFile::PauseEnd
            | StateFile::Until
    )
}

/// Returns the warning for a failed write.
pub(crate) fn failure_message(file: StateFile) -> &'static str {
    match file {
        StateFile::RunHistory => {
            "mysqld's history could not be saved: without it, a crashed primary is not rewound"
        }
        StateFile::ScheduledSwitchover => "the scheduled switchover could not be saved",
        StateFile::Maintenance => "the end of this node's maintenance could not be saved",
        StateFile::PauseEnd => "the end of the pause could not be saved",
        StateFile::Position => "mysqld's position could not be saved",
        StateFile::Logs => "the paths of mysqld's logs could not be saved",
        StateFile::PrimaryTasks => "the primary's events and channels could not be saved",
        StateFile::Fencing => "the list of former leaders could not be saved",
        StateFile::BackupHold => "the position of the newest backup could not be saved",
        StateFile::DifferingTables => "the list of tables that differ could not be saved",
        StateFile::Until => "the applier's UNTIL condition could not be saved",
        StateFile::Throttle => "the group commit settings could not be saved",
        StateFile::Members => "the list of members could not be saved",
        StateFile::Address => {
            "the place of the service address could not be saved: after a restart, the start command runs once more"
        }
    }
}

/// Overwrites a fixed-size file. That needs no new block or directory entry, and so no file system journal write that
/// could delay mysqld's commits. [`read_in_place`] rejects a torn write.
fn write_in_place(path: &Path, text: &[u8], later: Option<&mut Unsynced>) -> io::Result<()> {
    let bytes = padded(text)?;
    if std::fs::metadata(path).is_ok_and(|meta| meta.len() == NOTE_BYTES as u64) {
        let file = File::options().write(true).open(path)?;
        file.write_all_at(&bytes, 0)?;
        let Some(later) = later else { return file.sync_data() };
        later.add(path);
        return Ok(());
    }
    AtomicWrite::SHARED.write(path, &bytes)
}

fn padded(text: &[u8]) -> io::Result<Vec<u8>> {
    let mut bytes = format!("{:0CHECKSUM_DIGITS$x}\n", crc32c::crc32c(text)).into_bytes();
    bytes.extend_from_slice(text);
    // The content is single-line JSON, so a newline terminates it.
    bytes.push(b'\n');
    if bytes.len() > NOTE_BYTES {
        return Err(io::Error::other(format!("a state file of {} bytes exceeds the size limit", text.len())));
    }
    bytes.resize(NOTE_BYTES, b' ');
    Ok(bytes)
}

/// Returns the content, or `None` if the file is missing or damaged. Files of earlier versions have no checksum.
fn read_in_place(path: &Path) -> Option<Vec<u8>> {
    let bytes = std::fs::read(path).ok()?;
    if bytes.first() == Some(&b'{') {
        return Some(bytes);
    }
    let mut lines = bytes.split(|byte| *byte == b'\n');
    let sum = u32::from_str_radix(std::str::from_utf8(lines.next()?).ok()?, 16).ok()?;
    let text = lines.next()?;
    (crc32c::crc32c(text) == sum).then(|| text.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_in_place_and_rejects_torn_notes() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("note");
        assert_eq!(read_in_place(&path), None);
        std::fs::write(&path, b"{\"of\":\"an earlier version\"}").expect("written");
        assert_eq!(read_in_place(&path).as_deref(), Some(&b"{\"of\":\"an earlier version\"}"[..]));
        let long = format!("{{\"is\":\"{}\"}}", "long".repeat(500));
        for text in [long.as_str(), "{\"is\":1}"] {
            write_in_place(&path, text.as_bytes(), None).expect("written");
            assert_eq!(read_in_place(&path).as_deref(), Some(text.as_bytes()));
            assert_eq!(std::fs::metadata(&path).expect("there").len(), NOTE_BYTES as u64);
        }
        assert!(write_in_place(&path, &vec![b'x'; NOTE_BYTES], None).is_err());

        // Simulate a torn write.
        let file = std::fs::File::options().write(true).open(&path).expect("there");
        file.write_all_at(&padded(long.as_bytes()).expect("short")[..1024], 0).expect("written");
        assert_eq!(read_in_place(&path), None);
        std::fs::write(&path, b"").expect("written");
        assert_eq!(read_in_place(&path), None);
    }

    #[tokio::test]
    async fn keeps_newest_content_and_reports_write_errors() {
        let dir = tempfile::tempdir().expect("a directory");
        let notes = Notes::start(dir.path()).expect("a thread");
        for number in 0..100 {
            notes.enqueue(StateFile::PrimaryTasks, Some(format!("{number}").into_bytes()), None);
        }
        notes.write(StateFile::PrimaryTasks, Some(b"last".to_vec())).await.expect("written");
        assert_eq!(read(dir.path(), StateFile::PrimaryTasks).as_deref(), Some(&b"last"[..]));
        notes.write(StateFile::PrimaryTasks, None).await.expect("removed");
        assert_eq!(read(dir.path(), StateFile::PrimaryTasks), None);
        notes.write(StateFile::PrimaryTasks, None).await.expect("not there is as good");
        // A directory at the file's path makes the write fail.
        std::fs::create_dir(path_of(dir.path(), StateFile::RunHistory)).expect("made");
        assert!(notes.write(StateFile::RunHistory, Some(b"{}".to_vec())).await.is_err());
        assert!(notes.warning().is_some());
        // The write is retried until it succeeds.
        std::fs::remove_dir(path_of(dir.path(), StateFile::RunHistory)).expect("removed");
        let deadline = std::time::Instant::now() + RETRY_INTERVAL * 20;
        while notes.warning().is_some()
            || read(dir.path(), StateFile::RunHistory).as_deref() != Some(&b"{}"[..])
        {
            assert!(std::time::Instant::now() < deadline, "not written again");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}
