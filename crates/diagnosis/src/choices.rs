//! Runs the agents' own checks of a forced primary on the statuses, so that no advice names a step that they refuse.

use crate::{Cluster, Remedy, Silence};
use xenon_api::{
    Choice, Code, Command, MemberReplies, MemberStatus, NodeStatus, Obstacle, SurvivorAnswer, SurvivorFacts,
};
use xenon_dialect::Dialect;
use xenon_election::{GroupConfig, Member, NodeId, Sites};

impl<'a> Cluster<'a> {
    /// Lists the ways to force a primary, the cheapest first.
    ///
    /// # Errors
    /// There is none.
    pub fn choices(&self) -> Result<Vec<Choice>, Obstacle> {
        self.member_replies()?.choices()
    }

    /// Plans a forced election of this node, which need not be among [`Self::choices`].
    ///
    /// # Errors
    /// The agent of that node would refuse.
    pub fn choice_of(&self, node: &NodeId) -> Result<Choice, Obstacle> {
        self.member_replies()?.choice_of(node)
    }

    /// Plans a forced election of the best server of a site.
    ///
    /// # Errors
    /// `site promote` would refuse.
    pub fn choice_in_site(&self, site: &str) -> Result<Choice, Obstacle> {
        self.member_replies()?.choice_in_site(site)
    }

    /// Fails if a member answers with another secret.
    ///
    /// # Errors
    /// [`Obstacle::WrongSecret`].
    pub fn ensure_one_secret(&self) -> Result<(), Obstacle> {
        let refusing = self.nodes.iter().filter(|node| matches!(node.status, Err(Silence::WrongSecret)));
        let nodes: Vec<NodeId> = refusing.map(|node| NodeId::new(node.id)).collect();
        if nodes.is_empty() { Ok(()) } else { Err(Obstacle::WrongSecret(nodes)) }
    }

    /// G5: returns a voter of this site that waits for the other sites, if an operator's word lets the voters elect.
    pub fn unconfirmed_voter(&self, site: &str) -> Option<&'a NodeStatus> {
        self.statuses().find(|status| {
            let waits =
                status.unfit_code == Some(Code::SiteUnconfirmed) || status.warns_of(&[Code::SiteUnconfirmed]);
            waits && status.site.as_deref().is_none_or(|own| own == site) && self.has_quorum(status)
        })
    }

    /// G5: returns the command with which an operator ends this node's wait, if `site promote` accepts it.
    pub(crate) fn site_confirmation(&self, status: &NodeStatus) -> Option<Remedy> {
        let command = status.warning(Code::SiteUnconfirmed)?.command?;
        let Command::PromoteSite { site } = &command else { return None };
        let voter = self.unconfirmed_voter(site)?;
        let is_accepted = self.leader().is_none() && self.ensure_one_secret().is_ok();
        is_accepted.then(|| Remedy::new(&voter.id, command))
    }

    /// Returns the answers that the agent with the newest member list would get.
    pub(crate) fn member_replies(&self) -> Result<MemberReplies, Obstacle> {
        let members = self.statuses().filter(|status| !self.is_foreign(status));
        let newest = members.max_by_key(|status| status.election.as_ref().map(|facts| facts.config));
        let newest = newest.ok_or(Obstacle::NoData)?;
        let config = config_of(newest).ok_or(Obstacle::NoData)?;
        let was_asked = |id: &NodeId| {
            self.nodes.iter().any(|node| node.id == id.as_str())
                || self.own().is_some_and(|own| own.members.iter().any(|member| member.id == *id))
        };
        if !config.members.keys().all(was_asked) {
            return Err(Obstacle::NewerMembers(newest.id.clone()));
        }
        let answers = config.members.keys().map(|id| (id.clone(), self.answer_of(id))).collect();
        let mut dialects = self.statuses().filter_map(|status| Dialect::parse(&status.mysql.version));
        let waits_for_one = dialects.any(|dialect| !dialect.has_semi_sync_wait_count());
        Ok(MemberReplies::new(config, waits_for_one, answers))
    }

    fn answer_of(&self, id: &NodeId) -> SurvivorAnswer {
        let node = self.nodes.iter().find(|node| node.id == id.as_str());
        let why = match node.map(|node| &node.status) {
            Some(Ok(status)) => return facts_of(status),
            Some(Err(Silence::WrongSecret)) => return SurvivorAnswer::WrongSecret,
            Some(Err(Silence::HostUnreachable(reason) | Silence::Unreachable(reason))) => {
                format!("cannot be reached: {reason}")
            }
            Some(Err(Silence::Timeout(after))) => format!("did not answer within {} ms", after.as_millis()),
            Some(Err(Silence::Other(message))) => message.clone(),
            None => "does not answer".to_owned(),
        };
        SurvivorAnswer::Unreachable(why)
    }
}

/// A status has its node's facts only while that node knows no leader.
fn facts_of(status: &NodeStatus) -> SurvivorAnswer {
    let facts = match (&status.election, &status.leader) {
        (Some(facts), _) => (**facts).clone(),
        (None, Some(leader)) => SurvivorFacts {
            cluster: status.cluster,
            leader: Some(leader.clone()),
            ..SurvivorFacts::default()
        },
        (None, None) => return SurvivorAnswer::Unsupported,
    };
    SurvivorAnswer::Facts(Box::new(facts))
}

/// Returns the parts of a node's config on which a forced election depends.
fn config_of(status: &NodeStatus) -> Option<GroupConfig> {
    let member = |it: &MemberStatus| Member {
        priority: it.priority,
        witness: it.witness,
        site: it.site.as_deref().map(Box::from),
        standby: it.standby,
        ..Member::new(it.standing)
    };
    let sites = status.sites.as_ref().map(|sites| {
        Box::new(Sites { from: sites.from.as_deref().map(Box::from), ..Sites::with_active(&sites.active) })
    });
    Some(GroupConfig {
        cluster: status.cluster?,
        id: status.election.as_ref().map(|facts| facts.config).unwrap_or_default(),
        members: status.members.iter().map(|it| (it.id.clone(), member(it))).collect(),
        paused: false,
        rejoin: status.rejoin,
        forced: None,
        sites,
        import: None,
        xa_decision: None,
        extra_voter: None,
        term_start: None,
    })
}
