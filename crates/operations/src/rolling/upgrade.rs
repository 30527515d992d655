//! Asks the servers for the facts from which `xenon_diagnosis::upgrade` decides about their upgrade.

use crate::{Agents, Answer, Failure, Outcome, ask, leader};
use std::collections::BTreeSet;
use std::time::Duration;
use xenon_api::{MemberStatus, NodeStatus, Request, Response, SystemTables};
use xenon_diagnosis::upgrade::{Refused, Server, check, choose};
use xenon_dialect::{Series, server_name};

/// The agent runs the installed program several times.
const FACTS_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn server(agents: &impl Agents, node: &str) -> Outcome<Server> {
    match ask(agents, node, Request::UpgradeFacts, FACTS_TIMEOUT).await {
        Ok(Response::Upgrade(facts)) => Ok(Server { node: node.to_owned(), facts: *facts }),
        Ok(_) => Err(Failure::unexpected_response(node)),
        Err(failure) if failure.is_unreachable() => Err(failure),
        Err(failure) => Err(Failure::new(format!("cannot check the server of {node}: {}", failure.what()))
            .hint(
                "see xenoncli status. That server must run, and its agent must be as new as this xenoncli",
            )),
    }
}

/// Asks each node, and fails if the upgrade must not begin or continue.
pub(super) async fn survey(agents: &impl Agents, nodes: &[String]) -> Outcome<Vec<Server>> {
    let servers = ask_all(agents, nodes).await?;
    check(&servers).map_err(failure)?;
    Ok(servers)
}

async fn ask_all(agents: &impl Agents, nodes: &[String]) -> Outcome<Vec<Server>> {
    let mut servers = Vec::new();
    for node in nodes {
        servers.push(server(agents, node).await?);
    }
    Ok(servers)
}

/// Returns the servers of one site, or all, and fails if their upgrade must not begin.
pub(super) async fn survey_site(
    agents: &impl Agents,
    leader: &NodeStatus,
    site: Option<&str>,
) -> Outcome<Vec<Server>> {
    let members: Vec<&MemberStatus> = leader.members.iter().filter(|member| !member.witness).collect();
    let nodes: Vec<String> = members.iter().map(|member| member.id.to_string()).collect();
    let sites = members.iter().map(|member| member.site.as_deref());
    let servers: Vec<_> = sites.zip(ask_all(agents, &nodes).await?).collect();
    choose(&servers, leader.sites.as_ref().map(|sites| sites.active.as_str()), site).map_err(failure)
}

pub(super) fn failure(refused: Refused) -> Failure {
    let failure = Failure::new(refused.what).hint(refused.hint);
    if refused.is_usage { failure.usage() } else { failure }
}

/// Returns the message for a cluster in which nothing is left to do.
pub(super) fn conclusion(servers: &[Server]) -> Outcome<String> {
    let is_unfinished =
        |server: &&Server| server.needs_restart() || server.facts.system_tables != SystemTables::Current;
    if let Some(server) = servers.iter().find(is_unfinished) {
        return Err(Failure::new(format!("the upgrade is not complete on {}", server.change())));
    }
    let versions: BTreeSet<String> =
        servers.iter().map(|server| server_name(&server.facts.running)).collect();
    Ok(format!("all servers run the installed version: {}", Vec::from_iter(versions).join(", ")))
}

/// Leaves out the replicas of an older series than the primary. They may be unable to replicate until their own upgrade.
pub(super) fn without_outdated(mut answers: Vec<Answer>) -> Vec<Answer> {
    let primary = leader(&answers).and_then(|status| Series::of(&status.mysql.version));
    answers.retain(|answer| {
        let own = answer.status().and_then(|status| Series::of(&status.mysql.version));
        !own.zip(primary).is_some_and(|(own, primary)| own.is_too_old_for(primary))
    });
    answers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_system_tables_are_no_success() {
        let mut server = Server { node: "db".to_owned(), facts: xenon_api::UpgradeFacts::default() };
        assert!(conclusion(std::slice::from_ref(&server)).is_ok());
        server.facts.system_tables = SystemTables::Upgrading;
        assert!(conclusion(&[server]).is_err());
    }
}
