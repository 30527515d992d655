//! Ends a playground, wherever it was started.

use super::dir_option;
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output};
use std::path::Path;
use std::time::Duration;
use xenon_playground::{Signal, State};

/// Time for the owner to stop the playground, including clean server shutdowns.
const STOP_TIMEOUT: Duration = Duration::from_secs(100);

pub(super) fn run(dir: &Path, remove: bool, output: Output) -> Outcome {
    let Some(state) = State::read(dir)? else {
        return output::done(output, "playground", &format!("there is no playground in {}", dir.display()));
    };
    if let Some(owner) = state.owner.filter(|owner| owner.is_alive()) {
        owner.signal(Signal::TERM)?;
        if !owner.wait_dead(STOP_TIMEOUT) {
            return Err(Failure::new(format!("the playground's own process {} does not end", owner.pid))
                .hint(format!("kill -9 {}, then xenoncli playground stop{}", owner.pid, dir_option(dir))));
        }
    }
    // Finish the cleanup if the owner was killed or failed.
    if let Some(mut left) = State::read(dir)? {
        if remove {
            left.keep = false;
        }
        left.shut_down(dir)?;
    }
    let message = match State::read(dir)? {
        Some(_) => format!("the playground has ended; its data is kept in {}", dir.display()),
        None => "the playground has ended, and its data is removed".to_owned(),
    };
    output::done(output, "playground", &message)
}
