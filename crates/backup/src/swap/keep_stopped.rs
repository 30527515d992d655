//! Keeps mysqld down during a data directory swap, although a supervisor (systemd, a kubelet) keeps restarting it.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use xenon_mysqld::{find_in_data_dir, pid_in_data_dir};

use crate::CopyError;

/// A starting server opens its data files only after tens of milliseconds.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// A killed process needs about 80 ms per GB of memory to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs `work` while killing every mysqld that enters `data` or `others`, before it opens any files. Then waits until
/// none remains in `others`, where a rename may have taken it. Blocking.
///
/// # Errors
/// As `work`, or when a server does not go.
pub fn with_mysqld_stopped<T>(
    data: &Path,
    others: &[&Path],
    work: impl Fn() -> Result<T, CopyError>,
) -> Result<T, CopyError> {
    let is_done = AtomicBool::new(false);
    let dirs = || others.iter().chain([&data]);
    let kill_all = || {
        for mysqld in dirs().filter_map(|dir| find_in_data_dir(dir)) {
            if let Err(error) = mysqld.kill() {
                tracing::warn!(%error, pid = mysqld.pid(), "cannot stop a mysqld that another program started");
            }
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                kill_all();
                std::thread::sleep(POLL_INTERVAL);
            }
        });
        let until = Instant::now() + EXIT_TIMEOUT;
        let is_there = || dirs().any(|dir| pid_in_data_dir(dir).is_some());
        let outcome = loop {
            while is_there() && Instant::now() < until {
                std::thread::sleep(POLL_INTERVAL);
            }
            match work() {
                // The swap refuses to run next to a mysqld that has just started; retry.
                Err(CopyError::Incomplete { .. }) if is_there() && Instant::now() < until => {}
                outcome => break outcome,
            }
        };
        while others.iter().any(|dir| pid_in_data_dir(dir).is_some()) && Instant::now() < until {
            std::thread::sleep(POLL_INTERVAL);
        }
        is_done.store(true, Ordering::Relaxed);
        outcome
    })
}
