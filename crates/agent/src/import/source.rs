//! The connection to the source, and the scheduled events that change sides with the writes.

use super::TIMEOUT;
use crate::io::Context;
use std::fmt;
use std::time::Duration;
use xenon_api::{EventKind, Refusal, SourceLogin};
use xenon_mysql::{Control, MysqlClient, PeerTls};
use xenon_plan::SqlError;
use xenon_plan::import::SourceState;
use xenon_plan::import::write_paths::Writers;
use xenon_plan::observation::SourceAddress;
use xenon_plan::primary_tasks::{PrimaryTasks, take_over};

#[derive(Clone)]
pub(super) struct Source {
    pub(super) address: SourceAddress,
    pub(super) tls: PeerTls,
    pub(super) client: MysqlClient,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address.fmt(f)
    }
}

impl Source {
    pub(super) fn new(login: &SourceLogin) -> Source {
        Source {
            address: login.address(),
            client: MysqlClient::of_source(login),
            tls: PeerTls::of_source(login),
        }
    }

    /// Describes a failure. The error's own text would name the agent's configuration.
    pub(super) fn failure(&self, error: SqlError) -> Refusal {
        match error {
            SqlError::Unreachable { cause, .. } => Refusal::new(
                format!("the source, {self}, cannot be reached: {cause}"),
                "check that it runs, and its host, port, TLS options and firewall",
            ),
            SqlError::AccessDenied { message, .. } => Refusal::new(
                format!("the source, {self}, refuses the account: {message}"),
                "check the password, and that the account admits every node",
            ),
            error => Refusal::new(format!("the source, {self}: {error}"), "check that server"),
        }
    }

    pub(super) async fn state(&self) -> Result<SourceState, Refusal> {
        // The first failure may be that of a connection which the server has closed since.
        match self.client.source_state(TIMEOUT).await {
            Err(SqlError::Lost { .. }) => self.client.source_state(TIMEOUT).await,
            result => result,
        }
        .map_err(|error| self.failure(error))
    }

    pub(super) async fn writers(&self) -> Result<Writers, Refusal> {
        self.client.writers(TIMEOUT).await.map_err(|error| self.failure(error))
    }

    pub(super) async fn control(&self) -> Result<Control, Refusal> {
        self.client.control(TIMEOUT).await.map_err(|error| self.failure(error))
    }

    /// M2: closes the source within `bound`. After a failure it may be half closed.
    pub(super) async fn close(&self, bound: Duration) -> Result<(), Refusal> {
        let closed = self.control().await?.close_source(bound).await.map_err(|error| self.failure(error))?;
        closed.map_err(|why| {
            Refusal::new(
                format!("the source, {self}, cannot be closed: {why}"),
                "end that work, and repeat the command",
            )
        })
    }

    /// M4, M6: opens the source, and starts the events that the last writer ran.
    pub(super) async fn open(&self, cx: &Context, tasks: Option<&PrimaryTasks>) -> Result<(), Refusal> {
        self.control().await?.open_source(TIMEOUT).await.map_err(|error| self.failure(error))?;
        cx.events.push(EventKind::Config, format!("import: {self} accepts writes again"));
        match tasks {
            Some(tasks) => start_tasks(cx, &self.client, tasks).await.map_err(|error| self.failure(error)),
            None => Ok(()),
        }
    }
}

/// Lists the scheduled events that a writable server runs.
pub(super) async fn tasks_of(server: &MysqlClient) -> Result<PrimaryTasks, SqlError> {
    let tasks = server.server_activity(TIMEOUT).await?.tasks(&Default::default());
    // A logical copy creates the events by another clock.
    Ok(PrimaryTasks { channels: Vec::new(), events_until_s: None, ..tasks })
}

/// Starts the events of the former writer, as a promotion does.
pub(super) async fn start_tasks(
    cx: &Context,
    server: &MysqlClient,
    tasks: &PrimaryTasks,
) -> Result<(), SqlError> {
    let succession = take_over(tasks, &server.server_activity(TIMEOUT).await?);
    let mut left = succession.manual_steps;
    for event in &succession.enable {
        match server.enable_event(event, TIMEOUT).await {
            Err(error) if error.code().is_some() => {
                left.push(format!(
                    "the scheduled event {}.{} is not enabled: {error}",
                    event.schema, event.name
                ));
            }
            result => result?,
        }
    }
    if let Some(is_on) = succession.scheduler {
        server.set_event_scheduler(is_on, TIMEOUT).await?;
    }
    for text in left {
        cx.events.push(EventKind::Warning, format!("import: {text}"));
    }
    Ok(())
}
