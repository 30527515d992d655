//! Passes this node's failover reports to the operator's commands, in order. No failover waits for them.

use super::shell::ShellCommand;
use super::{host_of, mha};
use crate::io::Context;
use crate::storage::events::Events;
use std::time::Duration;
use tokio::sync::mpsc;
use xenon_api::{EventKind, Report, ReportKind, ReportOutcome};
use xenon_election::Election;

/// The number of commands that may wait behind a slow one.
const QUEUE_MAX: usize = 32;

/// A command with its configuration key.
type Job = (&'static str, ShellCommand);

#[derive(Default)]
pub(crate) struct Reporter {
    queue: Option<mpsc::Sender<Job>>,
}

impl Reporter {
    pub(crate) fn send(&mut self, context: &Context, report: Report, core: &Election) {
        let (config, head) = (&context.config, &report.head);
        if let Some(line) = config.failover.report_command.command()
            && let Ok(mut stdin) = serde_json::to_vec(&report)
        {
            stdin.push(b'\n');
            let environment =
                vec![("XENON_EVENT", "report".to_owned()), ("XENON_REPORT_ID", head.id.clone())];
            self.enqueue(
                context,
                ("failover.report-command", ShellCommand { stdin, environment, ..ShellCommand::new(line) }),
            );
        }
        if let Some(script) = config.mha.report_script.command()
            && (head.kind, head.outcome) == (ReportKind::Failover, ReportOutcome::Promoted)
        {
            let members = core.record().config.iter().flat_map(|config| config.members.keys());
            let replicas: Vec<String> = members
                .filter(|node| core.server_of(node).is_some() && head.old_primary.as_ref() != Some(node))
                .map(host_of)
                .collect();
            self.enqueue(
                context,
                ("mha.report-script", mha::report_command(config, script, &report, &replicas)),
            );
        }
    }

    fn enqueue(&mut self, context: &Context, job: Job) {
        let queue = self.queue.get_or_insert_with(|| {
            let (queue, jobs) = mpsc::channel(QUEUE_MAX);
            let timeout = Duration::from_millis(context.config.failover.report_timeout_ms);
            tokio::spawn(run_all(jobs, timeout, context.events.clone()));
            queue
        });
        let key = job.0;
        if queue.try_send(job).is_err() {
            context
                .events
                .push(EventKind::Warning, format!("{key} skipped a report: {QUEUE_MAX} others are waiting"));
        }
    }
}

async fn run_all(mut jobs: mpsc::Receiver<Job>, timeout: Duration, events: Events) {
    while let Some((key, command)) = jobs.recv().await {
        match command.run(timeout).await {
            Ok(_) => events.push(EventKind::Hook, format!("{key} done")),
            Err(failure) => events.push(EventKind::Warning, format!("{key} failed: {failure}")),
        }
    }
}
