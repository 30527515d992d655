//! C6.29 to C6.33: a lost voter can be told of its removal, whatever has happened to the credentials since.
//!
//! Each voter gives every other member a random token. The token does not depend on the cluster's secret or
//! certificates, and lets its holder deliver one kind of message: a forced config without that voter.

use crate::group::GroupConfig;
use crate::ids::{NodeId, Term};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use xenon_gtid::Uuid;

/// The most notices that a node keeps. That of the oldest forced election goes first.
const OWED_MAX: usize = 64;
/// The rounds between repeated grants, and between notices to a node that the config no longer names.
const SLOW_ROUNDS: u64 = 10;

/// A random secret of two nodes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Token(String);

impl Token {
    /// Wraps a random text.
    pub fn new(text: String) -> Token {
        Token(text)
    }

    /// Returns the secret bytes.
    pub fn expose(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

/// The notice that a lost node must receive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// A token that the lost node has granted.
    pub token: Token,
    /// The last config that names the node as lost.
    pub config: GroupConfig,
}

/// A token on its way to a member, over a connection with the cluster's credentials.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The node that grants the token.
    pub from: NodeId,
    cluster: Uuid,
    forced_in: Option<Term>,
    token: Token,
    /// The sender's notices, which must outlive its membership.
    owed: BTreeMap<NodeId, Notice>,
}

/// A node's tokens and notices. They are stored apart from the record, which a newly formed cluster does not keep.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notices {
    cluster: Option<Uuid>,
    /// The tokens that this node accepts: for each member the one that it holds, and perhaps a later one.
    granted: BTreeMap<NodeId, Vec<Token>>,
    /// The members' tokens.
    held: BTreeMap<NodeId, Token>,
    /// The notices for lost nodes.
    owed: BTreeMap<NodeId, Notice>,
    #[serde(skip)]
    config: Option<GroupConfig>,
    /// The members whose last token is younger than the agent and its credentials.
    #[serde(skip)]
    renewed: BTreeSet<NodeId>,
    /// The members that have recently confirmed such a token.
    #[serde(skip)]
    confirmed: BTreeSet<NodeId>,
}

impl Notices {
    /// Takes the config of a record that is on disk.
    pub fn follow(&mut self, config: Option<&GroupConfig>) {
        self.config = config.cloned();
        let Some(config) = config else { return };
        if self.cluster.replace(config.cluster) != Some(config.cluster) {
            self.granted.clear();
            self.held.clear();
            self.renew();
        }
        for id in config.lost_members() {
            if let Some(token) = self.held.remove(id) {
                self.owed.insert(id.clone(), Notice { token, config: config.clone() });
            }
            if let Some(notice) = self.owed.get_mut(id)
                && notice.config.cluster == config.cluster
            {
                notice.config = config.clone();
            }
        }
        // C6.23: the lost nodes' cluster has prevailed, and a notice would now remove its voters.
        self.owed.retain(|_, notice| {
            notice.config.cluster != config.cluster || notice.config.forced_in() <= config.forced_in()
        });
        self.granted.retain(|id, _| config.members.contains_key(id));
        self.held.retain(|id, _| config.members.contains_key(id));
        self.confirmed.retain(|id| config.members.contains_key(id));
        self.renewed.retain(|id| config.members.contains_key(id));
        self.drop_oldest();
    }

    /// Replaces the granted tokens after a change of credentials, because they may have leaked together.
    pub fn renew(&mut self) {
        self.renewed.clear();
        self.confirmed.clear();
    }

    /// Returns the grants of a round. The caller saves this value before it sends them.
    pub fn grants(
        &mut self,
        me: &NodeId,
        round: u64,
        mut new_token: impl FnMut() -> Token,
    ) -> Vec<(NodeId, Grant)> {
        if round.is_multiple_of(SLOW_ROUNDS) {
            // A member may have lost its file, and has the later notices to learn.
            self.confirmed.clear();
        }
        let Some(config) = self.config.as_ref().filter(|config| config.members.contains_key(me)) else {
            return Vec::new();
        };
        let mut grants = Vec::new();
        for id in config.members.keys().filter(|id| *id != me && !self.confirmed.contains(id)) {
            // Only voters can elect a second leader. The answer of a member that was lost ends its notice.
            if !config.is_voter(me) && !self.owed.contains_key(id) {
                continue;
            }
            let tokens = self.granted.entry(id.clone()).or_default();
            // An unreachable member may hold either of two tokens, and needs it if an operator forces it to lead.
            if tokens.len() < 2 && self.renewed.insert(id.clone()) {
                tokens.push(new_token());
            }
            let Some(token) = tokens.last().cloned() else { continue };
            let grant = Grant {
                from: me.clone(),
                cluster: config.cluster,
                forced_in: config.forced_in(),
                token,
                owed: self.owed.clone(),
            };
            grants.push((id.clone(), grant));
        }
        grants
    }

    /// Takes another member's grant. Returns false unless both know the same cluster and forced election. The caller
    /// saves this value before it answers.
    #[must_use]
    pub fn accept(&mut self, me: &NodeId, grant: Grant) -> bool {
        if !self.is_current(&grant.from, &grant) {
            return false;
        }
        self.owed.remove(&grant.from);
        self.held.insert(grant.from, grant.token);
        for (id, notice) in grant.owed {
            if id != *me && !self.held.contains_key(&id) {
                self.owed.entry(id).or_insert(notice);
            }
        }
        self.drop_oldest();
        true
    }

    /// Notes that a member has saved a grant, and revokes its earlier token.
    pub fn confirm(&mut self, member: &NodeId, grant: &Grant) {
        if !self.is_current(member, grant) {
            return;
        }
        self.owed.remove(member);
        let Some(tokens) = self.granted.get_mut(member).filter(|it| it.last() == Some(&grant.token)) else {
            return;
        };
        tokens.retain(|token| *token == grant.token);
        if self.renewed.contains(member) {
            self.confirmed.insert(member.clone());
        }
    }

    /// Returns the tokens with which a notice is accepted.
    pub fn accepted(&self) -> impl Iterator<Item = &Token> {
        self.granted.values().flatten()
    }

    /// Returns the notices of a round.
    pub fn due(&self, round: u64) -> Vec<(NodeId, Notice)> {
        // A node without a record is no primary, and may be about to join the other side.
        let Some(config) = &self.config else { return Vec::new() };
        let is_member = |id: &NodeId| config.members.contains_key(id);
        let is_due = |id: &NodeId| round.is_multiple_of(SLOW_ROUNDS) || self.is_listed(id) || is_member(id);
        self.owed.iter().filter(|(id, _)| is_due(id)).map(|(id, it)| (id.clone(), it.clone())).collect()
    }

    /// Returns whether the config names the node as lost. The leader then notifies it if they trust each other (C6.19).
    pub fn is_listed(&self, node: &NodeId) -> bool {
        self.config.as_ref().is_some_and(|config| config.lost_members().any(|id| id == node))
    }

    fn is_current(&self, member: &NodeId, grant: &Grant) -> bool {
        self.config.as_ref().is_some_and(|config| {
            config.cluster == grant.cluster
                && config.forced_in() == grant.forced_in
                && config.members.contains_key(member)
        })
    }

    fn drop_oldest(&mut self) {
        while self.owed.len() > OWED_MAX {
            let oldest = self.owed.iter().min_by_key(|(_, notice)| notice.config.forced_in());
            let Some(id) = oldest.map(|(id, _)| id.clone()) else { return };
            self.owed.remove(&id);
        }
    }
}
