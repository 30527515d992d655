//! Watches the server: observations, probes, and a session that notices a shutdown at once.

use crate::alarm::{Alarm, next_beat};
use crate::input::Input;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, mpsc};
use xenon_config::Timers;
use xenon_mysql::{MysqlClient, SqlError};
use xenon_plan::health::Probe;

/// Time between two observations when none is asked for sooner.
const OBSERVE_INTERVAL: Duration = Duration::from_secs(1);
/// How long an observation may take.
const OBSERVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause before the watching session is opened again.
const SESSION_RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Starts the tasks; what it gives asks for an observation now.
pub(crate) fn spawn(
    mysql_client: MysqlClient,
    times: Timers,
    inputs: mpsc::Sender<Input>,
) -> std::io::Result<Arc<Notify>> {
    let (poke, first) = (Arc::new(Notify::new()), Instant::now());
    tokio::spawn(observe(mysql_client.clone(), Arc::clone(&poke), first, Alarm::new()?, inputs.clone()));
    tokio::spawn(probes(mysql_client.clone(), times, first, Alarm::new()?, inputs.clone()));
    tokio::spawn(session(mysql_client, times, inputs));
    Ok(poke)
}

async fn observe(
    mysql_client: MysqlClient,
    poke: Arc<Notify>,
    first: Instant,
    mut alarm: Alarm,
    inputs: mpsc::Sender<Input>,
) {
    loop {
        let began = Instant::now();
        let result = Box::new(mysql_client.observe(OBSERVE_TIMEOUT).await);
        if inputs.send(xenon_node::Input::Observed { began, result }.into()).await.is_err() {
            return;
        }
        tokio::select! {
            biased;
            () = poke.notified() => {}
            () = alarm.ring_at(next_beat(first, OBSERVE_INTERVAL, Instant::now())) => {}
        }
    }
}

/// L6: probes with their own deadline on their own connections. They overlap: a server that hangs is found after one
/// deadline and a pause, not after two deadlines.
async fn probes(
    mysql_client: MysqlClient,
    times: Timers,
    first: Instant,
    mut alarm: Alarm,
    inputs: mpsc::Sender<Input>,
) {
    let interval = Duration::from_millis(times.probe_interval_ms);
    let deadline = Duration::from_millis(times.probe_deadline_ms);
    while !inputs.is_closed() {
        let (mysql_client, inputs) = (mysql_client.clone(), inputs.clone());
        tokio::spawn(async move { probe(&mysql_client, deadline, &inputs).await });
        // Not at once after one that left late: two misses must not be the same moment.
        alarm.ring_at(next_beat(first, interval, Instant::now() + interval / 2)).await;
    }
}

async fn probe(mysql_client: &MysqlClient, deadline: Duration, inputs: &mpsc::Sender<Input>) {
    let began = Instant::now();
    let result = mysql_client.probe(deadline).await;
    let detail = result.as_ref().err().map(ToString::to_string).unwrap_or_default();
    match told_by(&result, deadline) {
        Some(probe) => drop(inputs.send(Input::Probed { began, probe, detail }).await),
        None => tracing::warn!(detail, "mysqld could not be probed"),
    }
}

/// What a probe shows of the server; `None` when it shows something of this host only.
fn told_by(result: &Result<(), SqlError>, deadline: Duration) -> Option<Probe> {
    let late = |after_ms: u64| u128::from(after_ms) * 2 < deadline.as_millis();
    Some(match result {
        Ok(()) => Probe::Answered,
        // The question that had no answer was asked when most of the time was over: a host without time to spare has
        // stopped this agent in the middle.
        Err(SqlError::Timeout { after_ms, .. }) if late(*after_ms) => return None,
        Err(SqlError::Timeout { .. }) => Probe::TimedOut,
        // Only "nobody listens" shows that it goes down; a connection that was dropped is a miss like a late answer.
        Err(SqlError::Unreachable { cause, .. }) if nobody_listens(cause) => Probe::Refused,
        Err(SqlError::Lost { .. }) => Probe::TimedOut,
        // A fault of the agent's own (no descriptor, no address, a name that does not resolve) shows nothing of the
        // server.
        Err(SqlError::Unreachable { .. }) => return None,
        Err(_) => Probe::TurnedAway,
    })
}

fn nobody_listens(cause: &str) -> bool {
    cause.contains("refused") || cause.contains("No such file")
}

/// A session that only sleeps in the server: a shutdown ends sessions first of all, a second before the process ends.
async fn session(mysql_client: MysqlClient, times: Timers, inputs: mpsc::Sender<Input>) {
    let deadline = Duration::from_millis(times.probe_deadline_ms);
    loop {
        let (held, error) = mysql_client.hold_session().await;
        if inputs.is_closed() {
            return;
        }
        if held {
            tracing::debug!(%error, "the watching session was lost");
            // Lost for whatever reason (an operator's KILL, too): a probe shows whether the server goes down.
            probe(&mysql_client, deadline, &inputs).await;
        }
        tokio::time::sleep(SESSION_RETRY_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_that_had_no_time_is_no_miss_of_the_server() {
        let deadline = Duration::from_millis(250);
        let after = |after_ms: u64| Err(SqlError::Timeout { what: "probing mysqld".to_owned(), after_ms });
        for (after_ms, told) in
            [(0, None), (20, None), (249, Some(Probe::TimedOut)), (250, Some(Probe::TimedOut))]
        {
            assert_eq!(told_by(&after(after_ms), deadline), told, "{after_ms} ms");
        }
    }
}
