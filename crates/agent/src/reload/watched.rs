//! Decides when a group of files is loaded again.

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// The number of polls after which a failed load is repeated. A certificate may have become valid meanwhile.
const RETRY_POLLS: u32 = 10;

type Load = Box<dyn FnMut() -> anyhow::Result<()> + Send>;
/// Each file's inode, size and change time, after following symbolic links; `None` for a missing file.
type Version = Vec<Option<(u64, u64, i64, i64)>>;

/// Files that are loaded together, such as a certificate and its key.
pub(super) struct Watched {
    pub(super) key: &'static str,
    /// The failure of the last load.
    pub(super) warning: Option<String>,
    files: Vec<PathBuf>,
    load: Load,
    polled: Version,
    loaded: Version,
    polls_since_load: u32,
}

impl Watched {
    pub(super) fn new(key: &'static str, files: Vec<PathBuf>, load: Load) -> Watched {
        Watched {
            key,
            warning: None,
            files,
            load,
            polled: Vec::new(),
            loaded: Vec::new(),
            polls_since_load: 0,
        }
    }

    /// Loads the files if that is due, and returns whether it has succeeded. A change must last for two polls, because
    /// a half-written file can be valid.
    pub(super) fn poll(&mut self, is_forced: bool) -> bool {
        let metadata = self.files.iter().map(|file| file.metadata().ok());
        let version: Version =
            metadata.map(|file| file.map(|it| (it.ino(), it.size(), it.ctime(), it.ctime_nsec()))).collect();
        let is_stable = version == self.polled;
        self.polled = version;
        self.polls_since_load = self.polls_since_load.saturating_add(1);
        let is_retry_due = self.warning.is_some() && self.polls_since_load >= RETRY_POLLS;
        let is_due = is_stable && (self.polled != self.loaded || is_retry_due);
        if !is_due && !is_forced {
            return false;
        }
        self.loaded.clone_from(&self.polled);
        self.polls_since_load = 0;
        self.warning = (self.load)().err().map(|error| {
            format!("{} cannot be reloaded, so its previous value stays in use: {error:#}", self.key)
        });
        self.warning.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[test]
    fn waits_until_a_file_has_stopped_changing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (path, (sender, loaded)) = (file.path().to_owned(), mpsc::channel());
        let load = move || Ok(sender.send(std::fs::read_to_string(&path)?)?);
        let mut watched = Watched::new("key", vec![file.path().to_owned()], Box::new(load));
        assert!(watched.poll(true));
        for text in ["half", "half and the rest"] {
            std::fs::write(&file, text).unwrap();
            assert!(!watched.poll(false));
        }
        assert!(watched.poll(false));
        assert!(!watched.poll(false));
        assert_eq!(loaded.try_iter().collect::<Vec<_>>(), ["", "half and the rest"]);
    }

    #[test]
    fn repeats_a_failed_load_of_unchanged_files() {
        let mut failure = Some(anyhow::anyhow!("not valid yet"));
        let mut watched =
            Watched::new("key", Vec::new(), Box::new(move || failure.take().map_or(Ok(()), Err)));
        assert!(!watched.poll(true));
        assert!(watched.warning.is_some());
        assert_eq!((1..=RETRY_POLLS).find(|_| watched.poll(false)), Some(RETRY_POLLS));
        assert_eq!(watched.warning, None);
    }
}
