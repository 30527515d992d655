//! Keeps MariaDB's crash recovery from applying redo records twice.
//!
//! MariaDB ends each write to `ib_logfile0` with a zero byte, and the rest of the block is old content of its log buffer.
//! Another thread can overwrite the zero before the block is on disk. If that thread's record ends where an old one
//! began, the old records look valid, because their checksums do not cover their position. After a crash at that moment,
//! recovery applies them again and corrupts tables without an error. The agent restores the zero before the start.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::Defaults;

/// The format of MariaDB 10.8 and later, without encryption.
const PLAIN_FORMAT: &[u8] = b"Phys";
const CHECKPOINT_OFFSETS: [usize; 2] = [4096, 8192];
const HEADER_BYTES: usize = 12_288;
/// The server writes blocks of 512, 1024, 2048 or 4096 bytes.
const SMALLEST_BLOCK: usize = 512;
const LARGEST_BLOCK: u64 = 4096;
/// The server's recovery refuses a mini-transaction of more than 1 MiB.
const WINDOW_BYTES: usize = 2 << 20;
/// Old content dates from the two previous writes, which the size of the log buffer limits (16 MiB by default).
const SEARCH_BYTES: u64 = 64 << 20;

/// Ends the redo log of a stopped server before its stale records, if it has any. A failure does not prevent the start.
pub(super) async fn cut_off(defaults: &Defaults, data_dir: &Path) {
    let directory = defaults.path("innodb_log_group_home_dir").unwrap_or(Path::new(""));
    let path = data_dir.join(directory).join("ib_logfile0");
    let owned = path.clone();
    let ended = tokio::task::spawn_blocking(move || cut_off_in(&owned)).await;
    match ended.unwrap_or_else(|error| Err(io::Error::other(error))) {
        Ok(None) => {}
        Ok(Some(lsn)) => tracing::warn!(
            "the crash has left old records at the end of MariaDB's redo log, which its recovery would apply twice; the log now \
             ends before them, at LSN {lsn}"
        ),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => tracing::warn!(%error, path = %path.display(), "cannot check the end of the redo log"),
    }
}

/// Returns the new end of the log, if it has changed. Blocking.
fn cut_off_in(path: &Path) -> io::Result<Option<u64>> {
    let Some(log) = RedoLog::open(path)? else { return Ok(None) };
    let Some(position) = log.first_stale_position()? else { return Ok(None) };
    let file = OpenOptions::new().write(true).open(path)?;
    file.write_all_at(&[0], log.offset_of(position))?;
    file.sync_data()?;
    Ok(Some(log.first_lsn + position))
}

/// A circular log of mini-transactions. A position counts the bytes since `first_lsn`, and does not wrap.
struct RedoLog {
    file: File,
    first_lsn: u64,
    capacity: u64,
    /// The position at which the last checkpoint was logged.
    checkpoint: u64,
    /// In an encrypted log, each mini-transaction has a nonce before its checksum.
    nonce_bytes: usize,
}

impl RedoLog {
    /// Returns `None` for a file without a valid checkpoint, such as a log of MariaDB 10.6, whose blocks have numbers.
    fn open(path: &Path) -> io::Result<Option<Self>> {
        let file = File::open(path)?;
        let capacity = file.metadata()?.len().saturating_sub(HEADER_BYTES as u64);
        if capacity == 0 {
            return Ok(None);
        }
        let mut header = vec![0; HEADER_BYTES];
        file.read_exact_at(&mut header, 0)?;
        let first_lsn = number_at(&header, 8);
        let blocks = CHECKPOINT_OFFSETS.iter().map(|offset| &header[*offset..][..64]);
        let valid = blocks.filter(|block| crc32c::crc32c(&block[..60]).to_be_bytes() == block[60..]);
        let logged_at = valid.map(|block| number_at(block, 8)).max();
        let checkpoint = logged_at.and_then(|lsn| lsn.checked_sub(first_lsn));
        let nonce_bytes = if header.starts_with(PLAIN_FORMAT) { 0 } else { 8 };
        Ok(checkpoint.map(|checkpoint| Self { file, first_lsn, capacity, checkpoint, nonce_bytes }))
    }

    fn offset_of(&self, position: u64) -> u64 {
        HEADER_BYTES as u64 + position % self.capacity
    }

    fn read(&self, position: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        let mut done = 0;
        while done < length {
            match self.file.read_at(&mut bytes[done..], self.offset_of(position + done as u64))? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => done += count,
            }
        }
        Ok(bytes)
    }

    /// Returns the length of the mini-transaction at the start of `bytes`, if recovery would accept it at `position`.
    fn accepted_length(&self, bytes: &[u8], position: u64) -> Option<usize> {
        let mut length = 0;
        while *bytes.get(length)? > 1 {
            length += record_length(&bytes[length..])?;
        }
        let (records, trailer) = bytes.split_at(length);
        let (marker, trailer) = trailer.split_first()?;
        let (nonce, trailer) = trailer.split_at_checked(self.nonce_bytes)?;
        // The marker alternates with each pass over the file.
        let pass = (position + length as u64) / self.capacity;
        let is_of_this_pass = u64::from(*marker) != pass % 2;
        let checksum = crc32c::crc32c_append(crc32c::crc32c(records), nonce).to_be_bytes();
        let is_valid = !records.is_empty() && is_of_this_pass && trailer.starts_with(&checksum);
        is_valid.then_some(length + 1 + nonce.len() + checksum.len())
    }

    /// Returns where the mini-transactions of the last block begin, and where recovery would stop.
    fn scan(&self) -> io::Result<(VecDeque<u64>, u64)> {
        let mut starts = VecDeque::new();
        let mut end = self.checkpoint;
        loop {
            let window = self.read(end, WINDOW_BYTES)?;
            let mut rest = window.as_slice();
            while let Some(length) = self.accepted_length(rest, end) {
                starts.push_back(end);
                end += length as u64;
                rest = &rest[length..];
                while starts.front().is_some_and(|start| end - start > LARGEST_BLOCK) {
                    starts.pop_front();
                }
            }
            if rest.len() == window.len() {
                return Ok((starts, end));
            }
        }
    }

    /// Finds the stale records: from their start to the end of their block, the log repeats an earlier block.
    ///
    /// No commit can be among them, because the records of a prepare or a commit are unique.
    fn first_stale_position(&self) -> io::Result<Option<u64>> {
        let (starts, end) = self.scan()?;
        let Some(&last) = starts.back() else { return Ok(None) };
        // The server has terminated this log itself.
        if self.read(end, 1)?[0] <= 1 {
            return Ok(None);
        }
        let block_end = (end + 1).next_multiple_of(SMALLEST_BLOCK as u64);
        let repeats = |start: u64, distance: u64| -> io::Result<bool> {
            let length = usize::try_from(block_end - start).map_err(io::Error::other)?;
            Ok(distance <= start && self.read(start - distance, length)? == self.read(start, length)?)
        };
        let furthest = SEARCH_BYTES.min(self.capacity.saturating_sub(2 * LARGEST_BLOCK)).min(last);
        for distance in (SMALLEST_BLOCK as u64..=furthest).step_by(SMALLEST_BLOCK) {
            if !repeats(last, distance)? {
                continue;
            }
            for &start in &starts {
                if repeats(start, distance)? {
                    return Ok(Some(start));
                }
            }
        }
        Ok(None)
    }
}

fn number_at(bytes: &[u8], offset: usize) -> u64 {
    bytes[offset..][..8].iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Returns the length of a record. Its first byte has a length of up to 15, or else a longer one follows in up to three bytes.
fn record_length(record: &[u8]) -> Option<usize> {
    let byte = |index: usize| record.get(index).map(|byte| usize::from(*byte));
    let rest = match (byte(0)? & 0x0f, byte(1)?) {
        (short @ 1.., _) => short,
        (_, first @ ..0x80) => 15 + first,
        (_, first @ ..0xc0) => 15 + 0x80 + ((first & 0x3f) << 8 | byte(2)?),
        (_, first @ ..0xe0) => 15 + 0x4080 + ((first & 0x1f) << 16 | byte(2)? << 8 | byte(3)?),
        _ => return None,
    };
    Some(1 + rest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    const CAPACITY: usize = 64 << 10;
    const FIRST_LSN: u64 = 50_000;

    /// A log before it is wrapped into a file.
    struct Stream {
        bytes: Vec<u8>,
        starts: Vec<usize>,
    }

    impl Stream {
        fn random(random: &mut StdRng) -> Self {
            let mut stream = Self { bytes: Vec::new(), starts: Vec::new() };
            let length = random.random_range(CAPACITY / 2..3 * CAPACITY);
            while stream.bytes.len() < length {
                let payload = if random.random_bool(0.02) { 143..600 } else { 8..60 };
                let payload: Vec<u8> = (0..random.random_range(payload)).map(|_| random.random()).collect();
                stream.append(&payload);
            }
            stream
        }

        fn append(&mut self, payload: &[u8]) {
            let byte = |number: usize| u8::try_from(number).expect("a byte");
            let mut record = match payload.len() {
                length @ ..16 => vec![0x30 | byte(length)],
                length @ ..142 => vec![0x30, byte(length - 14)],
                length => vec![0x30, 0x80 | byte((length - 141) >> 8), byte((length - 141) & 0xff)],
            };
            record.extend(payload);
            self.starts.push(self.bytes.len());
            self.bytes.extend(&record);
            self.bytes.push(u8::from((self.bytes.len() / CAPACITY).is_multiple_of(2)));
            self.bytes.extend(crc32c::crc32c(&record).to_be_bytes());
        }

        /// Writes the file, and returns its new end, after checking that no other byte has changed.
        fn cut_off(&self) -> Option<usize> {
            let mut file = vec![0; HEADER_BYTES + CAPACITY];
            file[..4].copy_from_slice(PLAIN_FORMAT);
            file[8..16].copy_from_slice(&FIRST_LSN.to_be_bytes());
            let checkpoint = FIRST_LSN + self.starts[self.starts.len() - 200] as u64;
            file[8200..8208].copy_from_slice(&checkpoint.to_be_bytes());
            let checksum = crc32c::crc32c(&file[8192..8252]);
            file[8252..8256].copy_from_slice(&checksum.to_be_bytes());
            for (position, byte) in self.bytes.iter().enumerate() {
                file[HEADER_BYTES + position % CAPACITY] = *byte;
            }
            let saved = tempfile::NamedTempFile::new().expect("file");
            std::fs::write(&saved, &file).expect("write");
            let lsn = cut_off_in(saved.path()).expect("a readable log");
            let end = lsn.map(|lsn| usize::try_from(lsn - FIRST_LSN).expect("a position"));
            if let Some(end) = end {
                file[HEADER_BYTES + end % CAPACITY] = 0;
            }
            assert!(std::fs::read(&saved).expect("read") == file);
            end
        }
    }

    #[test]
    fn cuts_off_stale_records_and_nothing_else() {
        let mut cuts = 0;
        for seed in 0..200 {
            let random = &mut StdRng::seed_from_u64(seed);
            let block = 512 << random.random_range(0..4);
            let distance = block * random.random_range(2..5);
            let mut stream = Stream::random(random);
            let end = stream.bytes.len();
            let block_end = (end + 1).next_multiple_of(block);
            // The block ends with old content, with or without the zero.
            stream.bytes.extend_from_within(end - distance..block_end - distance);
            if !stream.starts.contains(&(end - distance)) {
                assert_eq!(stream.cut_off(), None, "seed {seed}");
            }
            stream.bytes[end] = 0;
            assert_eq!(stream.cut_off(), None, "seed {seed}");

            // Another record replaces the zero, and ends where an old one began.
            stream.bytes.truncate(end);
            let next = stream.starts.partition_point(|start| start + distance < end + 30);
            let stale = stream.starts[next] + distance;
            let fits = stream.starts[next + 1] + distance < block_end && stale < end + 140;
            let is_one_pass = (end - distance) / CAPACITY == block_end / CAPACITY;
            if !fits || !is_one_pass || stream.starts.contains(&(block_end - distance)) {
                continue;
            }
            stream.append(&vec![7; stale - end - 7]);
            assert_eq!(stream.bytes.len(), stale);
            stream.bytes.extend_from_within(stale - distance..block_end - distance);
            assert_eq!(stream.cut_off(), Some(stale), "seed {seed}");
            cuts += 1;
        }
        assert!(cuts > 100, "{cuts}");
    }

    #[test]
    fn keeps_a_repeated_record_that_the_server_has_terminated() {
        let mut stream = Stream::random(&mut StdRng::seed_from_u64(1));
        // Each of these is 32 bytes long, so the log repeats itself at every multiple of the block size.
        for _ in 0..100 {
            stream.append(&[7; 25]);
        }
        stream.bytes.push(0);
        assert_eq!(stream.cut_off(), None);
    }

    #[test]
    fn ignores_files_of_another_format() {
        for length in [0, 100, HEADER_BYTES, HEADER_BYTES + CAPACITY] {
            let file = tempfile::NamedTempFile::new().expect("file");
            std::fs::write(&file, vec![b'P'; length]).expect("write");
            assert_eq!(cut_off_in(file.path()).expect("a readable file"), None);
        }
    }
}
