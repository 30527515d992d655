//! Tracks the primary's scheduled events and external replication channels, and takes them over after a promotion.
//! `xenon_plan::primary_tasks` decides what is taken over.

use super::Context;
use std::sync::Arc;
use std::time::Duration;
use xenon_api::{Reply, Request, Response};
use xenon_election::NodeId;
use xenon_node::{Input, KnownTasks, TasksOutcome};
use xenon_plan::observation::ServerState;
use xenon_plan::primary_tasks::{PrimaryTasks, take_over};

/// How long an agent may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long one statement at the server may take; enabling an event waits for an acknowledgement, too.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);

/// D1: an earlier agent may have closed this primary and paused its event scheduler. If the node leads again, it has no
/// predecessor from which to inherit the setting, so it takes that from its `saved` tasks.
pub(crate) fn restore_scheduler_pause(context: &Context, server: Option<&ServerState>, saved: Option<&[u8]>) {
    let known = saved.and_then(|text| serde_json::from_slice::<KnownTasks>(text).ok());
    let ran_here = known.is_some_and(|known| known.of == context.me && known.tasks.scheduler);
    if ran_here && server.is_some_and(|server| server.read_only) {
        context.mysql_client.paused_scheduler().on_close();
    }
}

/// Fetches the list from `leader`, or from the local server if this node is the primary (`None`).
pub(super) async fn observe(
    context: Arc<Context>,
    leader: Option<NodeId>,
    former: Option<NodeId>,
    known: Option<KnownTasks>,
) {
    let outcome = match leader {
        Some(leader) => {
            let tasks = ask(&context, &leader).await;
            TasksOutcome {
                known: tasks.map(|tasks| KnownTasks::new(leader, tasks)),
                ..TasksOutcome::default()
            }
        }
        None => observe_as_primary(&context, former, known.map(|known| known.tasks)).await,
    };
    context.report(Input::PrimaryTasks(Box::new(outcome))).await;
}

/// Returns `None` if the agent does not reply or is too old to know the request.
async fn ask(context: &Context, node: &NodeId) -> Option<PrimaryTasks> {
    match context.ask(node, Request::Duties, ANSWER_TIMEOUT).await {
        Ok(Reply::Ok(Response::Duties(tasks))) => Some(*tasks),
        _ => None,
    }
}

/// Takes over the former primary's events once, then reads those of the local server. `known` stands in for a former
/// primary that does not answer.
async fn observe_as_primary(
    context: &Context,
    former: Option<NodeId>,
    known: Option<PrimaryTasks>,
) -> TasksOutcome {
    let (mysql_client, me) = (&context.mysql_client, context.me.clone());
    let mut outcome = TasksOutcome::default();
    let mut here = match mysql_client.server_activity(STATEMENT_TIMEOUT).await {
        Ok(here) => here,
        Err(error) => {
            // `known` stays unset, so the next observation retries.
            outcome.inherited = former.zip(known).map(|(of, tasks)| KnownTasks::new(of, tasks));
            outcome.failed.push(format!(
                "scheduled events and channels of the former primary are not taken over yet: those of this server \
                 cannot be read: {error}"
            ));
            return outcome;
        }
    };
    let mut undecided = known.as_ref().map(|tasks| tasks.undecided.clone()).unwrap_or_default();
    // After a switchover, the former primary is still up and knows the latest changes.
    let tasks = match &former {
        Some(former) => match context.ask(former, Request::Duties, ANSWER_TIMEOUT).await {
            Ok(Reply::Ok(Response::Duties(tasks))) => Some(*tasks),
            // The next observation repeats the query.
            Ok(Reply::Refused(refusal)) if refusal.is_transient() => return outcome,
            _ => known,
        },
        None => None,
    };
    if let Some((former, tasks)) = former.zip(tasks) {
        let succession = take_over(&tasks, &here);
        outcome.manual_steps = succession.manual_steps;
        undecided = succession.undecided;
        outcome.inherited = Some(KnownTasks::new(former, tasks));
        if let Some(on) = succession.scheduler {
            let word = if on { "ON" } else { "OFF" };
            match mysql_client.set_event_scheduler(on, STATEMENT_TIMEOUT).await {
                Ok(()) => outcome.done.push(format!("event_scheduler={word}, as on the former primary")),
                Err(error) => outcome.failed.push(format!(
                    "event_scheduler could not be set to {word}, as on the former primary: {error}"
                )),
            }
        }
        let mut enabled = 0;
        for event in &succession.enable {
            let name = format!("{}.{}", event.schema, event.name);
            match mysql_client.enable_event(event, STATEMENT_TIMEOUT).await {
                Ok(()) => enabled += 1,
                // The server did not respond, so the remaining events would time out too.
                Err(error) if error.code().is_none() => {
                    outcome
                        .failed
                        .push(format!("scheduled events of the former primary are not enabled yet: {error}"));
                    return outcome;
                }
                Err(error) => {
                    outcome.failed.push(format!(
                        "the scheduled event {name} ran on the former primary and could not be enabled here: {error}"
                    ));
                }
            }
        }
        if enabled > 0 {
            outcome.done.push(format!("{enabled} scheduled event(s) enabled that ran on the former primary"));
            if let Ok(now) = mysql_client.server_activity(STATEMENT_TIMEOUT).await {
                here = now;
            }
        }
    }
    outcome.known = Some(KnownTasks::new(me, here.tasks(&undecided)));
    outcome.prepared_xa = mysql_client.prepared_xa(STATEMENT_TIMEOUT).await.unwrap_or_default();
    outcome.here = Some(here);
    outcome
}
