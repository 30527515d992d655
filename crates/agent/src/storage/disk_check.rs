//! Tests that `raft.meta-datadir` can be written. An idle agent saves nothing there, and would otherwise learn of a
//! broken disk only when it has to save a vote.

use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::sync::watch;

const INTERVAL: Duration = Duration::from_secs(5);
/// A write that takes this long is reported.
const STALLED_AFTER: Duration = Duration::from_secs(5);

#[derive(Default)]
struct State {
    writing_since: Option<Instant>,
    error: Option<io::Error>,
}

pub(super) struct DiskCheck(watch::Receiver<State>);

impl DiskCheck {
    /// Starts a thread that ends after this value is dropped.
    pub(super) fn start(dir: &Path) -> io::Result<DiskCheck> {
        let (sender, state) = watch::channel(State::default());
        let dir = dir.to_owned();
        let check = move || {
            while !sender.is_closed() {
                sender.send_modify(|state| state.writing_since = Some(Instant::now()));
                let error = write(&dir).err();
                sender.send_replace(State { writing_since: None, error });
                std::thread::sleep(INTERVAL);
            }
        };
        std::thread::Builder::new().name("disk-check".to_owned()).spawn(check)?;
        Ok(DiskCheck(state))
    }

    pub(super) fn warning(&self) -> Option<String> {
        let state = self.0.borrow();
        let is_stalled = state.writing_since.is_some_and(|since| since.elapsed() >= STALLED_AFTER);
        let cause = match &state.error {
            Some(error) => error.to_string(),
            None if is_stalled => "its disk does not answer".to_owned(),
            None => return None,
        };
        Some(format!(
            "raft.meta-datadir cannot be written ({cause}), so this node could not vote; check its disk and permissions"
        ))
    }
}

fn write(dir: &Path) -> io::Result<()> {
    let mut file = tempfile::tempfile_in(dir)?;
    file.write_all(&[0; 4096])?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reports_a_directory_until_it_can_be_written() {
        let parent = tempfile::tempdir().expect("directory");
        let dir = parent.path().join("meta");
        let mut check = DiskCheck::start(&dir).expect("thread");
        check.0.wait_for(|state| state.error.is_some()).await.expect("a result");
        assert!(check.warning().is_some_and(|text| text.contains("could not vote")));
        std::fs::create_dir(&dir).expect("directory");
        check.0.wait_for(|state| state.error.is_none()).await.expect("a result");
        assert_eq!(check.warning(), None);
    }
}
