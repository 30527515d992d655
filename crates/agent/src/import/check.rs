//! Checks a source against every node. Nothing here changes anything.

use super::source::Source;
use super::{TIMEOUT, ask_others, local_failure, physical, reverted};
use crate::io::Context;
use crate::io::host::RealHost;
use std::collections::BTreeSet;
use std::time::Duration;
use xenon_api::{
    FormationFacts, ImportCheck, ImportPhase, ImportPlan, ImportRequest, NodeStatus, Refusal, Reply, Request,
    Response, SourceLogin,
};
use xenon_election::NodeId;
use xenon_mysql::settle_tls;
use xenon_node::Host;
use xenon_plan::import::write_paths::Closing;
use xenon_plan::import::{ImportFacts, Obstacle, Risk, assess, favours_physical_copy, unaccepted};

/// Listing the tables of a large server takes long.
pub(super) const FACTS_TIMEOUT: Duration = Duration::from_secs(20);
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// A node of the future cluster.
pub(super) struct Candidate {
    pub(super) status: NodeStatus,
    pub(super) facts: FormationFacts,
}

pub(super) struct Checked {
    pub(super) check: ImportCheck,
    /// The login, with the choice of TLS made.
    pub(super) login: SourceLogin,
    pub(super) nodes: Vec<Candidate>,
    /// The facts of this node's server.
    pub(super) own_facts: ImportFacts,
}

/// Returns the named nodes and this one, or those of `raft.members`.
pub(super) fn all_nodes(cx: &Context, named: Vec<NodeId>) -> BTreeSet<NodeId> {
    let listed = cx.config.raft.members.iter().map(|member| NodeId::new(member.to_string()));
    let nodes = if named.is_empty() { listed.collect() } else { named };
    nodes.into_iter().chain([cx.me.clone()]).collect()
}

pub(super) async fn all(
    cx: &Context,
    login: SourceLogin,
    named: Vec<NodeId>,
    accepted: &[String],
) -> Result<Checked, Refusal> {
    let mut nodes = Vec::new();
    for id in all_nodes(cx, named) {
        nodes.push(candidate(cx, &id).await?);
    }
    check_together(cx, &nodes)?;
    let login = settle_tls(login).await;
    let (mut check, own_facts) = this_node(cx, &login).await?;
    let own = [check.obstacles.clone(), unaccepted(&check.risks, accepted)].concat();
    let mut found = vec![(cx.me.clone(), own)];
    let with_data = nodes.iter().filter(|node| !node.facts.wish.witness);
    let ids: Vec<NodeId> = with_data.map(|node| node.status.id.clone()).collect();
    let request = ImportRequest::CheckNode { source: login.clone() };
    for (id, answer) in ask_others(cx, &ids, request, CHECK_TIMEOUT).await {
        let Response::ImportCheck(other) = answer? else { return Err(unexpected(&id)) };
        let notes: Vec<String> = other.notes.into_iter().filter(|note| !check.notes.contains(note)).collect();
        check.notes.extend(notes);
        check.is_controllable &= other.is_controllable;
        check.has_way_back &= other.has_way_back;
        check.option_lines.extend(other.option_lines);
        found.push((id, [other.obstacles, unaccepted(&other.risks, accepted)].concat()));
    }
    check.obstacles = attributed(&found);
    check.option_lines.sort();
    check.option_lines.dedup();
    if ids.len() == 1 {
        check
            .notes
            .push("the cluster will have only this node; name the others to import into them too".to_owned());
    }
    Ok(Checked { check, login, nodes, own_facts })
}

/// Lists each obstacle once, and names its node unless all nodes have it.
fn attributed(found: &[(NodeId, Vec<Obstacle>)]) -> Vec<Obstacle> {
    let mut all = Vec::new();
    for (id, obstacle) in found.iter().flat_map(|(id, list)| list.iter().map(move |it| (id, it))) {
        if !found.iter().all(|(_, list)| list.contains(obstacle)) {
            all.push(Obstacle { what: format!("{id}: {}", obstacle.what), ..obstacle.clone() });
        } else if !all.contains(obstacle) {
            all.push(obstacle.clone());
        }
    }
    all
}

pub(super) fn unexpected(node: &NodeId) -> Refusal {
    Refusal::new(format!("{node} sent an unexpected reply"), "install the same version of xenon on all nodes")
}

/// Asks any node, this one included.
pub(super) async fn call(cx: &Context, id: &NodeId, request: Request) -> Result<Response, Refusal> {
    match RealHost::new(cx, None).call(id, request, TIMEOUT).await {
        Ok(Reply::Ok(response)) => Ok(response),
        Ok(Reply::Refused(refusal)) => Err(refusal),
        Err(error) => Err(Refusal::new(
            format!("{id} does not answer: {error}"),
            "start its agent, and repeat the command",
        )),
    }
}

pub(super) async fn status_of(cx: &Context, id: &NodeId) -> Result<NodeStatus, Refusal> {
    match call(cx, id, Request::Status).await? {
        Response::Status(status) => Ok(*status),
        _ => Err(unexpected(id)),
    }
}

/// Refuses a node that could not become a member.
pub(super) async fn candidate(cx: &Context, id: &NodeId) -> Result<Candidate, Refusal> {
    let status = status_of(cx, id).await?;
    if status.import.as_ref().is_some_and(|import| import.phase == ImportPhase::Reverted) {
        return Err(reverted());
    }
    if status.cluster.is_some() || status.view_id > 0 {
        return Err(Refusal::new(
            format!("{id} belongs to a cluster, or did, and an import needs new nodes"),
            "load a dump into that cluster, or set up new nodes; nodes with raft.members need bootstrap.import-from",
        ));
    }
    let Response::Formation(facts) = call(cx, id, Request::FormationFacts).await? else {
        return Err(unexpected(id));
    };
    let never = facts.never_follows.as_ref().or(facts.never_leads.as_ref().filter(|_| !facts.wish.idle));
    if let Some(why) = never {
        return Err(Refusal::new(
            format!("the server of {id} is not suitable: {why}"),
            "run xenoncli doctor on that node",
        ));
    }
    if !facts.wish.witness && facts.server.is_none() {
        return Err(Refusal::transient(
            format!("the server of {id} does not answer"),
            "see xenoncli status there",
        ));
    }
    Ok(Candidate { status, facts: *facts })
}

/// Makes the checks of `cluster add` now, because the cutover has no time for a refusal.
fn check_together(cx: &Context, nodes: &[Candidate]) -> Result<(), Refusal> {
    if let Some(origin) = cx.credentials.public_secret(&cx.config) {
        return Err(xenon_node::public_secret_refusal(origin));
    }
    if cx.config.raft.witness || cx.config.raft.super_idle {
        return Err(Refusal::new("this node can never lead", "run the command on another node"));
    }
    if let Some(node) = nodes.iter().find(|node| node.status.import.is_some()) {
        return Err(Refusal::new(
            format!("{} is importing already", node.status.id),
            "see xenoncli import status there; to give that up: xenoncli import abort",
        ));
    }
    let facts = nodes.iter().map(|node| (&node.status.id, &node.facts));
    xenon_node::conflict_between(facts).map_or(Ok(()), Err)
}

/// Judges the source for this node, and also returns the facts of this node's server.
pub(super) async fn this_node(
    cx: &Context,
    login: &SourceLogin,
) -> Result<(ImportCheck, ImportFacts), Refusal> {
    let source = Source::new(login);
    let (old, new) =
        tokio::join!(source.client.import_facts(FACTS_TIMEOUT), cx.mysql_client.import_facts(FACTS_TIMEOUT));
    let old = old.map_err(|error| source.failure(error))?;
    let new = new.map_err(local_failure)?;
    if !new.missing_privileges().is_empty() {
        return Err(Refusal::new("the agent's own account lacks privileges", "run xenoncli doctor"));
    }
    let mut found = assess(&old, &new, &cx.config.mysql.admin);
    if found.obstacles.is_empty() && new.databases.is_empty() {
        let obstacle = xenon_backup::logical_copy_obstacle(&source.client, FACTS_TIMEOUT).await;
        if let Some(why) = obstacle.map_err(|error| source.failure(error))? {
            found.refuse(
                format!("the source cannot be copied over SQL: {why}"),
                "change that on the source, or restore a physical backup of it on each node first",
            );
        }
        if new.dialect.has_clone() && favours_physical_copy(&old, 0) {
            let obstacle = physical::source_obstacle(&source, &old, &new).await;
            found.notes.push(match obstacle.map_err(|error| source.failure(error))? {
                Some(why) => format!("the source is copied over SQL, which is slower than CLONE: {why}"),
                None => "the source allows CLONE, which survives schema changes and short network failures"
                    .to_owned(),
            });
        }
        let needed = old.row_bytes + old.index_bytes;
        let space = RealHost::new(cx, Some(new.variable("datadir").into())).disk_space().await;
        if let Some(space) = space.ok().filter(|space| space.free_bytes < needed) {
            found.refuse(
                format!(
                    "the data needs {} MiB, and the node has {} MiB free",
                    needed >> 20,
                    space.free_bytes >> 20
                ),
                format!("enlarge the disk of {}", space.data.display()),
            );
        }
    }
    found.check_password(&new, login.password.expose().len());
    if old.missing_privileges().is_empty() {
        found.risks.extend(collisions(cx, &source, &new).await?);
        let paths = source.writers().await?.paths_after(Closing::of_source(found.is_controllable));
        let note = |it: Obstacle| format!("{}. For the cutover, on the source: {}", it.what, it.remedy);
        found.notes.extend(paths.lasting.into_iter().map(note));
    }
    if !source.tls.is_on() {
        found.notes.push("the connections to the source are not encrypted".to_owned());
    }
    let check = ImportCheck {
        version: format!("{} {}", old.dialect.flavor, old.dialect.version),
        databases: old.databases,
        row_bytes: old.row_bytes,
        obstacles: found.obstacles,
        risks: found.risks,
        option_lines: found.option_lines,
        notes: found.notes,
        is_controllable: found.is_controllable,
        has_way_back: found.has_way_back,
    };
    Ok((check, new))
}

/// Finds the source's accounts that have the name of one of Xenon's or of the node's, and another password.
async fn collisions(cx: &Context, source: &Source, node: &ImportFacts) -> Result<Vec<Risk>, Refusal> {
    let config = cx.config_in_use();
    let mut own = vec![
        ("mysql.admin", &config.mysql.admin, config.mysql.passwd.expose().into()),
        ("replication.user", &cx.replication_user, cx.replication_password()),
    ];
    if let Some(password) = &config.bootstrap.admin_passwd {
        own.push(("bootstrap.admin-user", &config.bootstrap.admin_user, password.expose().into()));
    }
    let mut risks = Vec::new();
    for (key, user, password) in &own {
        let hosts = source.client.hosts_with_other_password(user, password, TIMEOUT).await;
        risks.extend(Risk::of_collision(key, user, &hosts.map_err(|error| source.failure(error))?));
    }
    // A node with data has its accounts from the source.
    if !node.databases.is_empty() {
        return Ok(risks);
    }
    let is_xenons = |user: &String| own.iter().any(|(_, name, _)| *name == user);
    for account in node.accounts.iter().filter(|it| !it.is_packaged() && !is_xenons(&it.user)) {
        let old =
            source.client.password_digest(account, TIMEOUT).await.map_err(|error| source.failure(error))?;
        let new = cx.mysql_client.password_digest(account, TIMEOUT).await.map_err(local_failure)?;
        if old.is_some() && old != new {
            risks.push(Risk {
                name: account.user.clone(),
                what: format!(
                    "{account} exists on the node with another password hash, and would not be copied"
                ),
                remedy: "drop or rename it on each node, with sql_log_bin = 0".to_owned(),
            });
        }
    }
    Ok(risks)
}

/// Refuses if a setting or an account has come to differ since the start, as after a restart that undid a `SET GLOBAL`.
pub(super) async fn require_accepted(
    cx: &Context,
    plan: &ImportPlan,
    accepted: &[String],
) -> Result<(), Refusal> {
    let request = ImportRequest::CheckNode { source: plan.source.clone() };
    let (own, others) =
        tokio::join!(this_node(cx, &plan.source), ask_others(cx, &plan.nodes, request, CHECK_TIMEOUT));
    let mut found = vec![(cx.me.clone(), unaccepted(&own?.0.risks, accepted))];
    for (id, answer) in others {
        let Response::ImportCheck(other) = answer? else { return Err(unexpected(&id)) };
        found.push((id, unaccepted(&other.risks, accepted)));
    }
    let (whats, remedies): (Vec<_>, Vec<_>) =
        attributed(&found).into_iter().map(|it| (it.what, it.remedy)).unzip();
    if whats.is_empty() {
        return Ok(());
    }
    Err(Refusal::new(
        format!("{}. Nothing was changed", whats.join("; ")),
        format!("{}. To add --accept, repeat xenoncli import start", remedies.join("; ")),
    ))
}

/// Turns obstacles into one refusal.
pub(super) fn require_none(obstacles: &[Obstacle]) -> Result<(), Refusal> {
    let Some(first) = obstacles.first() else { return Ok(()) };
    let more = match obstacles.len() - 1 {
        0 => String::new(),
        count => format!(" (xenoncli import check lists {count} more)"),
    };
    Err(Refusal::new(format!("{}{more}. Nothing was changed", first.what), &first.remedy))
}
