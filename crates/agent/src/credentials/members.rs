//! Asks the other members about a change of credentials, also if they no longer accept this node's secret.

use super::{digest_of, identity};
use crate::io::Context;
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use xenon_api::{Call, NodeStatus, PATH_CALL, PROTOCOL_VERSION, Reply, Request, Response};
use xenon_channel::{ChannelError, Client, ClientOptions};
use xenon_config::{Credential, Key};
use xenon_diagnosis::leader_for;
use xenon_election::NodeId;
use xenon_plan::rotation::Stage;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The members that a change has to wait for.
#[derive(Default)]
pub(super) struct Members {
    pub(super) leader: Option<NodeId>,
    /// Each other member, with its stage for each changing credential if it answers.
    pub(super) others: Vec<(NodeId, Option<Vec<Stage>>)>,
}

/// Uses the leader's member list, because a node that has missed a rotation has missed its own removal too. Nobody
/// depends on a node that is no member, so it waits for nobody.
pub(super) async fn survey(context: &Context, own: &NodeStatus, changing: &[(Credential, Key)]) -> Members {
    if !own.lists_itself() {
        return Members::default();
    }
    let peers = Peers { context, changing };
    let listed = others_in(own, &own.id);
    let mut statuses = peers.statuses(&listed).await;
    let leaders = statuses.iter().filter_map(|status| status.leader.clone());
    let unlisted = leaders.filter(|leader| *leader != own.id && !listed.contains(leader)).collect();
    statuses.extend(peers.statuses(&unlisted).await);
    let leader = leader_for(own, statuses.iter().chain([own]));
    let newest = leader.unwrap_or(own);
    if newest.members.iter().all(|member| member.id != own.id) {
        return Members::default();
    }
    let others = others_in(newest, &own.id);
    let stages = join_all(others.iter().map(|member| peers.stages(member))).await;
    Members { leader: leader.map(|it| it.id.clone()), others: others.into_iter().zip(stages).collect() }
}

fn others_in(status: &NodeStatus, me: &NodeId) -> BTreeSet<NodeId> {
    status.members.iter().map(|member| member.id.clone()).filter(|id| id != me).collect()
}

struct Peers<'a> {
    context: &'a Context,
    changing: &'a [(Credential, Key)],
}

impl Peers<'_> {
    async fn statuses(&self, nodes: &BTreeSet<NodeId>) -> Vec<NodeStatus> {
        let replies = join_all(nodes.iter().map(|node| self.ask(node, Request::Status))).await;
        let status = |reply| match reply {
            Ok(Reply::Ok(Response::Status(status))) => Some(*status),
            _ => None,
        };
        replies.into_iter().filter_map(status).collect()
    }

    async fn stages(&self, member: &NodeId) -> Option<Vec<Stage>> {
        let digest = |(credential, key): &(Credential, Key)| (credential.to_string(), digest_of(&key.wanted));
        let digests = self.changing.iter().map(digest).collect();
        match self.ask(member, Request::Rotation { digests, reload: false, enforce: false }).await {
            Ok(Reply::Ok(Response::Rotation { stages, .. })) => Some(stages),
            // That member has missed a rotation, and takes no part in this one.
            Err(ChannelError::WrongSecret { .. }) => Some(vec![Stage::Unknown; self.changing.len()]),
            _ => None,
        }
    }

    /// A member knows only the new secret if it has started on an empty disk, or has completed the change without this node.
    async fn ask(&self, node: &NodeId, request: Request) -> Result<Reply, ChannelError> {
        let context = self.context;
        let reply = context.ask(node, request.clone(), ANSWER_TIMEOUT).await;
        let secret = self.changing.iter().find(|(credential, _)| *credential == Credential::ClusterSecret);
        let (Err(ChannelError::WrongSecret { .. }), Some((_, key))) = (&reply, secret) else { return reply };
        let Ok(identity) = identity(key, &key.wanted, context.me.as_str()) else { return reply };
        let client = Client::with_book(identity, ClientOptions::default(), context.client.book().clone());
        let call = Call { version: PROTOCOL_VERSION, who: format!("agent of {}", context.me), request };
        client.call(node.as_str(), PATH_CALL, &call, ANSWER_TIMEOUT).await
    }
}
