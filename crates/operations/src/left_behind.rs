//! Prepares the addition of members that were down while the others formed a new cluster.

use crate::agents::statuses;
use crate::{ANSWER_TIMEOUT, Agents, Outcome, ask_each, diagnose, execute, status};
use std::collections::BTreeSet;
use std::time::Duration;
use xenon_api::Request;
use xenon_election::NodeId;

/// Lets each of these nodes leave its old cluster, if a new one has replaced that. Other nodes are not changed.
///
/// # Errors
/// Such a node refuses, or stops answering.
pub async fn release_left_behind(agents: &impl Agents, nodes: &[NodeId]) -> Outcome {
    if !status(agents, agents.local()).await.is_ok_and(|own| own.lists_itself()) {
        return Ok(());
    }
    let named: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    let named = ask_each(agents, &named, ANSWER_TIMEOUT).await;
    let leaderless: Vec<_> = statuses(&named).filter(|status| status.leader.is_none()).collect();
    let members = leaderless.iter().flat_map(|status| &status.members);
    let mut asked: BTreeSet<String> = members.map(|member| member.id.to_string()).collect();
    asked.insert(agents.local().to_owned());
    let answers = ask_each(agents, &Vec::from_iter(asked), ANSWER_TIMEOUT).await;
    let seen = diagnose(agents.local(), &answers);
    for status in leaderless {
        let Some((cluster, leader)) = status.cluster.zip(seen.new_leader_of(status).cloned()) else {
            continue;
        };
        let request = Request::LeaveReplaced { cluster, leader };
        let (_, message) = execute(agents, status.id.as_str(), request, Duration::ZERO).await?;
        agents.advise(&message);
    }
    Ok(())
}
