//! Tracks the primary's scheduled events and external replication channels, and takes them over after a promotion.
//! `xenon_plan::duties` decides what is taken over.

use super::Context;
use std::sync::Arc;
use std::time::Duration;
use xenon_api::{Reply, Request, Response};
use xenon_election::NodeId;
use xenon_node::{DutiesOutcome, Input, Known};
use xenon_plan::duties::{Duties, take_over};

/// How long an agent may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long one statement at the server may take; enabling an event waits for an acknowledgement, too.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Fetches the list from `leader`, or from the local server if this node is the primary (`None`).
pub(super) async fn observe(context: Arc<Context>, leader: Option<NodeId>, known: Option<Known>) {
    let outcome = match leader {
        Some(leader) => {
            let duties = ask(&context, &leader).await;
            DutiesOutcome {
                known: duties.map(|duties| Known { of: leader, duties }),
                ..DutiesOutcome::default()
            }
        }
        None => observe_as_primary(&context, known).await,
    };
    context.report(Input::Duties(Box::new(outcome))).await;
}

/// Returns `None` if the agent does not reply or is too old to know the request.
async fn ask(context: &Context, node: &NodeId) -> Option<Duties> {
    match context.ask(node, Request::Duties, ANSWER_TIMEOUT).await {
        Ok(Reply::Ok(Response::Duties(duties))) => Some(*duties),
        _ => None,
    }
}

/// Takes over the former primary's events once, then reads those of the local server.
async fn observe_as_primary(context: &Context, known: Option<Known>) -> DutiesOutcome {
    let (mysql_client, me) = (&context.mysql_client, context.me.clone());
    let mut outcome = DutiesOutcome::default();
    let former = known.filter(|known| known.of != me);
    let mut here = match mysql_client.doings(STATEMENT_TIMEOUT).await {
        Ok(here) => here,
        Err(error) => {
            // `known` stays unset, so the next observation retries.
            outcome.taken_up = former;
            outcome.failed.push(format!(
                "scheduled events and channels of the former primary are not taken over yet: those of this server \
                 cannot be read: {error}"
            ));
            return outcome;
        }
    };
    if let Some(former) = former {
        // After a switchover, the former primary is still up and knows the latest changes.
        let duties = match context.ask(&former.of, Request::Duties, ANSWER_TIMEOUT).await {
            Ok(Reply::Ok(Response::Duties(duties))) => *duties,
            // Asked again at the next observation.
            Ok(Reply::Refused(refusal)) if refusal.is_transient() => return outcome,
            _ => former.duties,
        };
        let succession = take_over(&duties, &here);
        outcome.by_hand = succession.by_hand;
        outcome.taken_up = Some(Known { of: former.of, duties });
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
            if let Ok(now) = mysql_client.doings(STATEMENT_TIMEOUT).await {
                here = now;
            }
        }
    }
    outcome.known = Some(Known { of: me, duties: here.duties() });
    outcome.prepared_xa = mysql_client.prepared_xa(STATEMENT_TIMEOUT).await.unwrap_or_default();
    outcome.here = Some(here);
    outcome
}
