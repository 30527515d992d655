//! Runs `leader-start-command` and `leader-stop-command`, which move the service address.

use super::mha;
use super::shell::ShellCommand;
use crate::input::Input;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use xenon_config::Config;
use xenon_node::HookCommand;

/// One invocation of the start or stop command.
pub(crate) struct Hook {
    pub(crate) command: HookCommand,
    pub(crate) environment: Vec<(&'static str, String)>,
    /// Whether this is the start command.
    pub(crate) up: bool,
    pub(crate) bound: Duration,
}

pub(crate) struct Running {
    /// Whether this is the start command.
    up: bool,
    kill: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Running {
    /// Waits for this hook to exit. A start command is obsolete by then, so it is killed without a report.
    pub(crate) async fn supersede(self) {
        if self.up {
            // The command may have exited already.
            let _ = self.kill.send(());
        }
        let _ = self.task.await;
    }
}

/// Runs a hook and reports the result. The previous hook (`before`) ends first, so that a late start command cannot
/// undo a stop command.
pub(crate) fn spawn(
    hook: Hook,
    config: Arc<Config>,
    inputs: mpsc::Sender<Input>,
    before: Option<Running>,
) -> Running {
    let Hook { command, environment, up, bound } = hook;
    let (kill, mut killed) = oneshot::channel();
    let task = tokio::spawn(async move {
        if let Some(before) = before {
            before.supersede().await;
        }
        let mut command = match command {
            HookCommand::Shell(line) => ShellCommand::new(&line),
            HookCommand::Mha { script, previous } => mha::address_hook(&config, &script, up, previous).await,
        };
        if killed.try_recv().is_ok() {
            return;
        }
        command.environment.extend(environment);
        if let Some(result) = command.run_unless(bound, killed).await {
            // Sending fails only while the agent exits.
            let _ = inputs.send(xenon_node::Input::Hook { up, result }.into()).await;
        }
    });
    Running { up, kill, task }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEST_TIMEOUT: Duration = Duration::from_secs(20);

    #[tokio::test]
    async fn stop_command_kills_a_running_start_command() {
        let dir = tempfile::tempdir().unwrap();
        let child = dir.path().join("child");
        let (inputs, mut inbox) = mpsc::channel(4);
        let command = format!("sleep 60 & echo $! > {}; wait", child.display());
        let hook = |command: String, up| Hook {
            command: HookCommand::Shell(command),
            environment: Vec::new(),
            up,
            bound: TEST_TIMEOUT,
        };
        let start = spawn(hook(command, true), Arc::default(), inputs.clone(), None);
        let pid = loop {
            match std::fs::read_to_string(&child) {
                Ok(pid) if pid.ends_with('\n') => break pid.trim().to_owned(),
                _ => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        };
        let stop = spawn(hook("echo undone".to_owned(), false), Arc::default(), inputs, Some(start));
        let said =
            tokio::time::timeout(TEST_TIMEOUT, inbox.recv()).await.expect("it waits for the start command");
        assert!(
            matches!(&said, Some(Input::Node(xenon_node::Input::Hook { up: false, result: Ok(text) })) if text == "undone")
        );
        stop.task.await.unwrap();
        assert!(inbox.recv().await.is_none(), "nothing is told of the one that was killed");
        let state = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        assert!(state.is_empty() || state.contains(") Z "), "what it had started lives on: {state}");
    }
}
