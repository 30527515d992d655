//! Runs the fencing commands under a watchdog that kills them when this node's lease ends.

use super::shell::ShellCommand;
use super::{host_of, mha};
use crate::io::Context;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::sync::watch;
use xenon_api::EventKind;
use xenon_node::{FenceAction, HookFailure, Input, MemberServer};
use xenon_plan::HostError;

/// Each input line is the number of seconds to wait for the next line. The watchdog kills its process group when a line
/// is late or the pipe closes, so it also works if the agent hangs or is killed.
const WATCHDOG: &str = r#"left=$1; while read -r -t "$left" left; do :; done; kill -KILL 0"#;
/// The number of characters of a failed command's output that the status shows.
const REASON_MAX: usize = 300;

#[derive(Default)]
pub(crate) struct Fencer {
    /// The lease of the running commands. Dropping it kills them.
    lease: Option<watch::Sender<Instant>>,
}

impl Fencer {
    pub(crate) fn carry_out(&mut self, context: Arc<Context>, action: FenceAction) {
        match action {
            FenceAction::Run { attempt, target, term, until } => {
                let lease = self.lease.insert(watch::Sender::new(until)).subscribe();
                tokio::spawn(async move {
                    let result = fence(&context, &target, term, lease).await;
                    context.report(Input::Fenced(attempt, result)).await;
                });
            }
            FenceAction::Extend(until) => {
                if let Some(lease) = &self.lease {
                    lease.send_replace(until);
                }
            }
            FenceAction::Kill => self.lease = None,
        }
    }
}

/// Runs the configured commands in order, until one fails. The address script often fails on a host that needs a
/// power-off, so its result counts only if it is the only command.
async fn fence(
    context: &Context,
    target: &MemberServer,
    term: u64,
    lease: watch::Receiver<Instant>,
) -> Result<(), HostError> {
    let settings = &context.config.failover;
    let mut commands = mha::fence_commands(&context.config.mha, target).await;
    commands.extend(
        settings.fence_command.command().map(|line| ("failover.fence-command", ShellCommand::new(line))),
    );
    let is_only_command = commands.len() == 1;
    for (key, mut command) in commands {
        command.environment.extend([
            ("XENON_EVENT", "fence".to_owned()),
            ("XENON_TERM", term.to_string()),
            ("XENON_NEW_PRIMARY", context.me.to_string()),
            ("XENON_OLD_PRIMARY", target.node.to_string()),
            ("XENON_OLD_HOST", host_of(&target.node)),
            ("XENON_OLD_MYSQL_PORT", target.mysql_port.to_string()),
        ]);
        let is_optional = key == mha::ADDRESS_SCRIPT && !is_only_command;
        // The timeout covers the whole attempt, so a script that hangs must leave time for the power-off.
        let timeout_ms = settings.fence_timeout_ms / if is_optional { 3 } else { 1 };
        match run_within_lease(command, Duration::from_millis(timeout_ms), lease.clone()).await {
            Ok(output) => context.events.push(EventKind::Hook, format!("{key} done {output}").trim_end()),
            Err(failure) => {
                let reason = format!("{key}: {failure}");
                context.events.push(EventKind::Hook, reason.clone());
                if is_optional {
                    continue;
                }
                return Err(reason
                    .replace(char::is_control, " ")
                    .chars()
                    .take(REASON_MAX)
                    .collect::<String>()
                    .into());
            }
        }
    }
    Ok(())
}

async fn run_within_lease(
    command: ShellCommand,
    timeout: Duration,
    mut lease: watch::Receiver<Instant>,
) -> Result<String, HookFailure> {
    let expired = || HookFailure::NotDone("cancelled".to_owned());
    let mut watchdog = Command::new("bash")
        .args(["-c", WATCHDOG, "xenon-fence-watchdog", &seconds_left(&lease).ok_or_else(expired)?])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .map_err(|error| HookFailure::NotDone(format!("bash cannot be run: {error}")))?;
    let command = ShellCommand { group: xenon_host::pid_of(&watchdog), ..command };
    let mut pipe = watchdog.stdin.take().ok_or_else(expired)?;
    let extend = async {
        while let Some(left) = seconds_left(&lease) {
            if pipe.write_all(format!("{left}\n").as_bytes()).await.is_err() || lease.changed().await.is_err()
            {
                break;
            }
        }
    };
    tokio::select! {
        // The lease is checked once more before the command starts.
        biased;
        () = extend => Err(expired()),
        result = command.run(timeout) => result,
    }
}

/// Returns the rest of the lease for `read -t`, unless it has ended or was cancelled.
fn seconds_left(lease: &watch::Receiver<Instant>) -> Option<String> {
    lease.has_changed().ok()?;
    let left = lease.borrow().checked_duration_since(Instant::now())?;
    // `read -t 0` has another meaning.
    Some(format!("{:.3}", left.as_secs_f64() + 0.001))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_watchdog_kills_a_command_whose_lease_is_not_extended() {
        let (_lease, until) = watch::channel(Instant::now() + Duration::from_secs(2));
        let result =
            run_within_lease(ShellCommand::new("sleep 100 & wait"), Duration::from_secs(60), until).await;
        assert!(matches!(&result, Err(HookFailure::Exited(why)) if why.contains("SIGKILL")), "{result:?}");
    }
}
