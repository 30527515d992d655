//! Starts a playground in the background, and returns when it serves.

use super::{StartArguments, dir_option, introduction, progress::Progress, start};
use crate::failure::{Failure, Outcome};
use crate::output::{Output, print};
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::Read;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use xenon_playground::{LOG_FILE, State};

const START_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn run(dir: &Path, arguments: &StartArguments, output: Output) -> Outcome {
    // Errors in the arguments are reported here, and not in a log.
    let options = start::prepare(dir, arguments)?;
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let dir = dir.canonicalize()?;
    let (mut background, log) = spawn(&dir, arguments, &options.base.dir)?;
    let state = wait(&dir, &mut background, log).await?;
    if output == Output::Json {
        return super::status::run(&dir, output).await;
    }
    let session = start::session(&state.nodes)?;
    let text = introduction::text(
        &dir,
        &options.base,
        &options.bins,
        &state.nodes,
        state.outside.as_ref(),
        &session,
    )
    .await;
    let dir_flag = dir_option(&dir);
    print(&format!(
        "{text}\n\nIt runs in the background, and logs events to {}. End it with:\n  xenoncli playground stop{dir_flag}",
        dir.join(LOG_FILE).display()
    ))
}

/// Starts the background process. Returns its log already open, because a failed start removes the directory.
fn spawn(dir: &Path, arguments: &StartArguments, basedir: &Path) -> Outcome<(Child, File)> {
    let path = dir.join(LOG_FILE);
    let log = OpenOptions::new().create(true).write(true).truncate(true).mode(0o600).open(&path)?;
    let read = File::open(&path)?;
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["playground", "--background", "--nodes", &arguments.nodes.to_string()]);
    command.args(["--server", arguments.server.word()]);
    command.arg("--dir").arg(dir).arg("--basedir").arg(basedir);
    let StartArguments { keep, backups, sites, outside, .. } = *arguments;
    let flags = [("--keep", keep), ("--backups", backups), ("--sites", sites), ("--outside", outside)];
    command.args(flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)));
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).process_group(0);
    Ok((command.spawn()?, read))
}

async fn wait(dir: &Path, background: &mut Child, mut log: File) -> Outcome<State> {
    let mut progress = Progress::new();
    let mut shown = String::new();
    let until = Instant::now() + START_TIMEOUT;
    while Instant::now() < until {
        if let Some(status) = background.try_wait()? {
            let mut said = Vec::new();
            log.read_to_end(&mut said)?;
            let said = String::from_utf8_lossy(&said);
            return Err(Failure::new(format!("the playground has ended ({status}):\n{}", said.trim_end())));
        }
        let state = State::read(dir)?;
        let phase = state.as_ref().map_or("making data directories", |state| state.phase.as_str());
        if let Some(state) = state.as_ref().filter(|state| state.ready) {
            return Ok(state.clone());
        }
        if phase != shown {
            phase.clone_into(&mut shown);
            progress.step(phase);
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(Failure::new(format!("the playground does not serve after {} s", START_TIMEOUT.as_secs()))
        .hint(format!("see {}", dir.join(LOG_FILE).display())))
}
