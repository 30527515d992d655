//! `switchover --force`: a handover to one node, without a check for blockers.

use crate::failure::{Failure, Outcome};
use crate::output::{self, Output};
use crate::session::{REQUEST_TIMEOUT, Session};
use std::time::{Duration, Instant};
use xenon_api::{NodeState, Request};
use xenon_operations::{WRITABLE_TIMEOUT, last_event, serves, wait_for_primary};

pub(crate) async fn run(session: &Session, no_wait: bool, output: Output) -> Outcome {
    let local = session.local();
    let own = session.status(local).await?;
    if !own.members.iter().any(|member| member.id == own.id) {
        return Err(Failure::new(format!("this node, {local}, is not a member of a cluster"))
            .hint("form one, or join one: xenoncli cluster add"));
    }
    if own.state == NodeState::Stopped {
        return Err(Failure::new(format!("this node, {local}, is disabled"))
            .hint("enable it first: xenoncli raft enable"));
    }
    if serves(&own) {
        return output::done(
            output,
            local,
            &format!("{local} leads already, and its server is open for writes"),
        );
    }
    if own.leads() {
        if no_wait {
            return output::done(output, local, &format!("{local} leads already"));
        }
        wait_for_primary(session, local, None, WRITABLE_TIMEOUT).await?;
        return output::done(output, local, &format!("{local} leads, and its server is open for writes"));
    }
    let Some(leader) = own.leader.as_ref().map(ToString::to_string) else {
        return Err(Failure::new("no leader is known that could hand over")
            .hint("wait for the election; if no leader is elected, run xenoncli explain"));
    };
    // The leader's handover events after this one are about this handover.
    let seen = if no_wait { 0 } else { last_event(session, &leader).await? };
    let begun = Instant::now();
    let patience = if no_wait { Duration::ZERO } else { REQUEST_TIMEOUT };
    let request = Request::HandOver { target: Some(own.id.clone()) };
    let (by, message) = session.execute(&leader, request, patience).await?;
    if no_wait {
        return output::done(output, &by, &message);
    }
    // The first leader's events are irrelevant if another leader performs the handover.
    let told = (by == leader).then_some((leader.as_str(), seen));
    wait_for_primary(session, local, told, WRITABLE_TIMEOUT).await?;
    let took = begun.elapsed().as_millis();
    output::done(output, local, &format!("{local} leads, and its server is open for writes, after {took} ms"))
}

/// Makes this INVALID node the leader, when there is none that could hand over.
pub(crate) async fn with_errant(session: &Session, no_wait: bool, output: Output) -> Outcome {
    let local = session.local();
    let (by, message) = session.execute(local, Request::LeadWithErrant, Duration::ZERO).await?;
    if no_wait {
        return output::done(output, &by, &message);
    }
    wait_for_primary(session, local, None, WRITABLE_TIMEOUT).await?;
    let what = format!(
        "{local} leads, and its server is open for writes; its errant transactions are the cluster's now"
    );
    output::done(output, local, &what)
}
