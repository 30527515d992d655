//! Decides whether a host may take new credentials. Nothing has been changed at that point.
//!
//! A host joins a rotation only if all members answer to the secret in use. It takes the credentials alone only if the
//! leader already has them, so a wrong or outdated file cannot cut a member off.

use super::Digests;
use super::progress::ask_stages;
use crate::{ANSWER_TIMEOUT, Agents, Failure, Outcome, REQUEST_TIMEOUT, status, status_within};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use xenon_api::{Command, NodeStatus, Operation, RotationStage};
use xenon_diagnosis::{Cluster, Node, Silence, leader_for};

/// The way in which this host gets the new credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Start {
    /// The members change them together.
    Rotate {
        /// All members.
        members: Vec<String>,
        /// The nodes that were declared lost, and keep the old credentials.
        lost: Vec<String>,
    },
    /// The cluster has them already.
    CatchUp {
        /// The command that makes this node a member again, unless it is one.
        way_back: Option<Command>,
        /// The other lost nodes that answer with an outdated secret.
        also_behind: Vec<String>,
    },
}

/// A node's answer to the secret in use, or else to the new one.
struct Contact {
    id: String,
    status: Outcome<Box<NodeStatus>>,
    /// The node refuses the secret that this host uses.
    refuses_ours: bool,
}

/// Asks the cluster with the secret in use (`ours`) and with the one in the file (`new`). `shared` has the new
/// credentials on which the members must agree.
///
/// # Errors
/// The change could not complete, or the file does not hold the secret that this host needs.
pub async fn start<A: Agents>(ours: &A, new: &A, shared: &Digests) -> Outcome<Start> {
    let own = status(ours, ours.local()).await?;
    if own.cluster.is_none() {
        return Err(Failure::new("this node is not a member of a cluster")
            .hint("edit its configuration instead, and restart its agent"));
    }
    let listed: BTreeSet<String> = own.members.iter().map(|member| member.id.to_string()).collect();
    let mut contacts = contact(ours, new, &listed, REQUEST_TIMEOUT).await;
    let leaders = statuses(&contacts).filter_map(|status| status.leader.as_ref().map(ToString::to_string));
    let unlisted = leaders.filter(|leader| !listed.contains(leader)).collect();
    contacts.extend(contact(ours, new, &unlisted, REQUEST_TIMEOUT).await);

    let Some(leader) = leader_for(&own, statuses(&contacts)) else {
        if !own.lists_itself() {
            require_a_common_secret(&contacts)?;
            return Err(unchanged(
                "this node is no member, and no leader answers that could confirm the secret",
            )
            .hint("repeat the command when xenoncli status on a member shows a primary"));
        }
        return rotate(ours, new, &own, &contacts).await;
    };
    let is_member = leader.members.iter().any(|member| member.id == own.id);
    let is_cut_off = contacts.iter().any(|it| it.id == leader.id.as_str() && it.refuses_ours);
    if is_member && !is_cut_off {
        return rotate(ours, new, &own, &contacts).await;
    }
    require_in_use(if is_cut_off { new } else { ours }, leader.id.as_str(), shared).await?;
    let others = lost_members(leader).into_iter().filter(|id| id != own.id.as_str()).collect();
    let others = contact(new, new, &others, ANSWER_TIMEOUT).await;
    let cluster = Cluster::new(leader.id.as_str(), vec![Node { id: leader.id.as_str(), status: Ok(leader) }]);
    Ok(Start::CatchUp {
        way_back: (!is_member).then(|| cluster.way_back(&own.id)),
        also_behind: others.into_iter().filter(|it| it.refuses_ours).map(|it| it.id).collect(),
    })
}

async fn rotate<A: Agents>(ours: &A, new: &A, own: &NodeStatus, contacts: &[Contact]) -> Outcome<Start> {
    require_a_common_secret(contacts)?;
    crate::overlap::admit(ours, Operation::Rotation).await?;
    let cannot_take_part = |member: &str, failure: &Failure| {
        unchanged(&format!("{member} cannot take part: {}", failure.what()))
            .hint("start or upgrade its agent, or remove the node: xenoncli cluster remove")
    };
    let members: Vec<String> = own.members.iter().map(|member| member.id.to_string()).collect();
    for contact in contacts.iter().filter(|contact| members.contains(&contact.id)) {
        contact.status.as_ref().map_err(|failure| cannot_take_part(&contact.id, failure))?;
    }
    for (member, answer) in
        members.iter().zip(join_all(members.iter().map(|it| ask_stages(ours, it, &[]))).await)
    {
        answer.map_err(|failure| cannot_take_part(member, &failure))?;
    }
    let lost = lost_members(own);
    let returned = contact(ours, new, &lost, ANSWER_TIMEOUT).await;
    if let Some(behind) = returned.iter().find(|it| it.refuses_ours && it.status.is_ok()) {
        let why = format!("the file holds the outdated secret of {}, which was declared lost", behind.id);
        return Err(
            unchanged(&why).hint("run the command on that host instead, with the cluster's current secret")
        );
    }
    Ok(Start::Rotate { members, lost: Vec::from_iter(lost) })
}

/// Fails if a node refuses this host's secret. No leader has confirmed the file, so either side may be the outdated one.
fn require_a_common_secret(contacts: &[Contact]) -> Outcome {
    let Some(other) = contacts.iter().find(|contact| contact.refuses_ours) else { return Ok(()) };
    let why = match other.status {
        Ok(_) => format!("{} uses the secret in the file, but no leader that answers does", other.id),
        Err(_) => format!(
            "{} uses neither this host's secret nor the one in the file, or a certificate is refused",
            other.id
        ),
    };
    Err(unchanged(&why).hint(
        "run the command on the host that has missed a rotation, with the secret that the cluster's primary uses now",
    ))
}

async fn require_in_use(agents: &impl Agents, leader: &str, shared: &Digests) -> Outcome {
    if ask_stages(agents, leader, shared).await?.iter().all(|stage| *stage >= RotationStage::Switched) {
        return Ok(());
    }
    Err(unchanged(&format!("the leader {leader} does not use the credentials that the file gives")).hint(
        "give the cluster's current secret, and complete a rotation on the members first. If the passwords were chosen \
         by hand, copy them and the secret into this host's configuration, and reload its agent",
    ))
}

fn lost_members(status: &NodeStatus) -> BTreeSet<String> {
    status.lost_members.iter().map(ToString::to_string).collect()
}

async fn contact<A: Agents>(ours: &A, new: &A, nodes: &BTreeSet<String>, deadline: Duration) -> Vec<Contact> {
    let ask = async |id: &String| {
        let answer = status_within(ours, id, deadline).await;
        let refuses_ours =
            answer.as_ref().is_err_and(|it| matches!(it.silence(), Some(Silence::WrongSecret)));
        let status = if refuses_ours { status_within(new, id, deadline).await } else { answer };
        Contact { id: id.clone(), status, refuses_ours }
    };
    join_all(nodes.iter().map(ask)).await
}

fn statuses(contacts: &[Contact]) -> impl Iterator<Item = &NodeStatus> {
    contacts.iter().filter_map(|contact| contact.status.as_deref().ok())
}

fn unchanged(why: &str) -> Failure {
    Failure::new(format!("nothing was changed, because {why}"))
}
