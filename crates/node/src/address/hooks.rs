//! Runs `leader-start-command` when this node becomes the primary, and `leader-stop-command` when it stops being one.

use super::ServiceAddress;
use crate::{Action, Context, HookCommand, HookFailure, Out};
use std::time::Duration;
use xenon_api::EventKind;
use xenon_config::Hook;
use xenon_plan::{Address, AfterFailure, StartCommand};

/// The retry interval for a stop command that did not complete.
const HOOK_RETRY_INTERVAL: Duration = Duration::from_secs(5);

impl ServiceAddress {
    pub(super) fn run_hook(&mut self, cx: &Context, out: &mut Out, up: bool, why: &str) {
        // Reset the flag even without a stop command, or the start command would run only for the first leadership.
        let was_hooked = !up && std::mem::take(&mut self.hooked);
        if !up {
            self.start_command = StartCommand::default();
        }
        let raft = &cx.config.raft;
        let (word, hook) = match up {
            true => ("leader-start-command", raft.leader_start_command.clone()),
            false => ("leader-stop-command", raft.leader_stop_command.clone()),
        };
        if self.hook == Some(up) {
            // The hook runs already.
            self.place = Address::Moving;
            return;
        }
        let before = self.hook.take();
        if !up && before.is_some() {
            out.log(EventKind::Hook, format!("leader-start-command killed while it ran: {why}"));
        }
        let command = match (hook, cx.config.mha.master_ip_failover_script.clone()) {
            (Hook::Command(line), _) => Some(HookCommand::Shell(line)),
            (_, Hook::Command(script)) => {
                Some(HookCommand::Mha { script, previous: self.other_leader.clone() })
            }
            _ => None,
        };
        let Some(command) = command else {
            self.place = if up { Address::Here } else { Address::Away };
            if was_hooked {
                self.save_state(out);
            }
            if before.is_some() {
                out.act(Action::KillHook);
            }
            return;
        };
        self.place = Address::Moving;
        out.log(EventKind::Hook, format!("running {word}: {why}"));
        let bound = Duration::from_millis(cx.config.raft.hook_timeout_ms);
        let environment = self.hook_environment(cx, up, why);
        self.hook = Some(up);
        out.act(Action::RunHook { command, environment, up, bound });
    }

    /// Builds the environment variables for a hook.
    fn hook_environment(&self, cx: &Context, up: bool, why: &str) -> Vec<(&'static str, String)> {
        let id = cx.core.id().to_string();
        let other = self.other_leader.as_ref().map(|it| it.node.to_string()).unwrap_or_default();
        let (role, event) = if up { ("primary", "start") } else { ("replica", "stop") };
        let (old, new) = if up {
            (other, id.clone())
        } else {
            let new = cx.core.leader().filter(|leader| *leader != cx.core.id());
            (id.clone(), new.map(ToString::to_string).unwrap_or_default())
        };
        let interface = cx.config.address.service_interface.clone().unwrap_or_default();
        vec![
            ("XENON_EVENT", event.to_owned()),
            ("XENON_ROLE", role.to_owned()),
            ("XENON_NODE", id),
            ("XENON_TERM", cx.core.record().term.to_string()),
            ("XENON_ADDRESS", self.services.join(" ")),
            ("XENON_INTERFACE", interface),
            ("XENON_OLD_PRIMARY", old),
            ("XENON_NEW_PRIMARY", new),
            ("XENON_MYSQL", format!("{}:{}", cx.config.replication_host(), cx.config.mysql.port)),
            ("XENON_WHY", why.to_owned()),
        ]
    }

    pub(crate) fn on_hook(
        &mut self,
        cx: &Context,
        out: &mut Out,
        up: bool,
        result: Result<String, HookFailure>,
    ) {
        if self.hook != Some(up) {
            // This hook finished just before it was superseded, so its result is outdated.
            return;
        }
        self.hook = None;
        self.retry = None;
        match up {
            true => self.on_start_command(cx, out, result),
            false => self.on_stop_command(cx, out, result),
        }
        if up && self.is_native() && !self.wanted {
            // The address was lost while the hook ran, so the hook's effects must be undone.
            self.place = Address::Unknown;
        }
        self.save_state(out);
    }

    fn on_start_command(&mut self, cx: &Context, out: &mut Out, result: Result<String, HookFailure>) {
        let (kind, text) = match result {
            Ok(output) => {
                self.start_command = StartCommand::default();
                (EventKind::Hook, format!("leader-start-command done {output}").trim_end().to_owned())
            }
            Err(failure) => {
                let failure = failure.to_string();
                if let AfterFailure::Retry { pause_ms } = self.start_command.on_failure(&failure) {
                    self.place = Address::Unknown;
                    self.retry = Some(cx.now + Duration::from_millis(pause_ms));
                    self.hooked = false;
                    let seconds = pause_ms / 1000;
                    let text = format!("leader-start-command failed: {failure}; retrying in {seconds} s");
                    return out.log_warning(text);
                }
                match self.start_command.warning() {
                    Some(warning) => (EventKind::Warning, warning),
                    None => {
                        let text =
                            format!("leader-start-command found the address already assigned: {failure}");
                        (EventKind::Hook, text)
                    }
                }
            }
        };
        // Even a failed start command may have had partial effects, so the stop command must run later.
        self.place = Address::Here;
        self.hooked = true;
        out.log(kind, text);
    }

    fn on_stop_command(&mut self, cx: &Context, out: &mut Out, result: Result<String, HookFailure>) {
        self.place = Address::Away;
        self.hooked = false;
        let (kind, text) = match result {
            Ok(output) => {
                (EventKind::Hook, format!("leader-stop-command done {output}").trim_end().to_owned())
            }
            // The usual stop command fails when the address is not there, which is what was wanted.
            Err(failure @ HookFailure::Exited(_)) => (
                EventKind::Hook,
                format!(
                    "leader-stop-command ended with an error (usual when the address was not here): {failure}"
                ),
            ),
            Err(failure @ HookFailure::NotDone(_)) => {
                self.place = Address::Unknown;
                self.retry = Some(cx.now + HOOK_RETRY_INTERVAL);
                let seconds = HOOK_RETRY_INTERVAL.as_secs();
                (
                    EventKind::Warning,
                    format!("leader-stop-command failed: {failure}; retrying in {seconds} s"),
                )
            }
        };
        out.log(kind, text);
    }
}
