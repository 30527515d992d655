//! Adds the members of a site that was declared lost again.

use crate::agents::statuses;
use crate::members::list;
use crate::{ANSWER_TIMEOUT, Agents, Failure, Outcome, ask_each, execute, leader};
use std::time::Duration;
use xenon_api::Request;
use xenon_election::NodeId;

/// The time that the leader gets to accept a change of members.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Adds the site's lost members that answer. Returns the node that has made the change, and a message.
///
/// # Errors
/// There is no leader, the site is unknown, or none of its nodes answers.
pub async fn rejoin(agents: &impl Agents, site: &str) -> Outcome<(String, String)> {
    let answers = agents.cluster().await;
    // A node of the lost site may still lead, or be the one that is asked.
    let leader = leader(&answers).ok_or_else(|| {
        Failure::new("no leader answers, and only a leader can add members").hint("see xenoncli status")
    })?;
    let Some(lost) = leader.sites.as_ref().and_then(|sites| sites.lost.get(site)) else {
        if leader.members.iter().any(|member| member.site.as_deref() == Some(site)) {
            return Ok((leader.id.to_string(), format!("no member of site {site} is missing")));
        }
        return Err(Failure::new(format!("no member of a site {site} was declared lost")).hint(
            "see the sites in xenoncli status; to add new nodes: xenoncli cluster add HOST:PORT,HOST:PORT",
        ));
    };
    let endpoints: Vec<String> = lost.iter().map(ToString::to_string).collect();
    let returned = ask_each(agents, &endpoints, ANSWER_TIMEOUT).await;
    let has_returned = |id: &NodeId| statuses(&returned).any(|status| status.id == *id);
    let (back, silent): (Vec<_>, Vec<_>) = lost.iter().cloned().partition(has_returned);
    if back.is_empty() {
        return Err(Failure::new(format!("no node of site {site} answers: {}", list(&silent)))
            .hint("start their agents, or repair the link, and repeat the command"));
    }
    let request = Request::ClusterAdd { nodes: back.clone(), idle: false };
    let (by, _) = execute(agents, leader.id.as_str(), request, CHANGE_TIMEOUT).await?;
    let mut message = format!(
        "rejoined: {}. A server with commits that the cluster lacks puts them into its quarantine and is rebuilt; \
         for the progress: xenoncli status",
        list(&back)
    );
    if !silent.is_empty() {
        message +=
            &format!("\nNot added, because they do not answer: {}. Repeat the command later", list(&silent));
    }
    Ok((by, message))
}
