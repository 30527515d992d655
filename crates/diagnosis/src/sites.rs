//! Describes each site, and finds settings that defeat their purpose.

use crate::cluster::voters;
use crate::{Cluster, Finding, Remedy, State, text};
use serde::Serialize;
use std::collections::BTreeMap;
use xenon_api::{Code, Command, MemberStatus, NodeStatus, SitesStatus};
use xenon_dialect::Series;
use xenon_election::Standing;

/// A site's part in its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum SiteRole {
    /// The site's members vote, or are getting the votes.
    Active,
    /// The site's members replicate, and can take over.
    Standby,
    /// The site was declared lost, and has not rejoined.
    Lost,
}

/// The state of one site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Site {
    /// The name in `server.site`.
    pub name: String,
    /// The site's part in the cluster.
    pub role: SiteRole,
    /// The number of its members.
    pub nodes: usize,
    /// The number of its members that answer.
    pub answering: usize,
    /// The number of its members that vote.
    pub voters: usize,
    /// For a standby site: the age in milliseconds up to which it is known to have all commits.
    pub lag_ms: Option<u64>,
    /// The same in words, without the name.
    pub text: String,
}

impl<'a> Cluster<'a> {
    /// Returns the status with the newest member list, if that has sites.
    fn with_sites(&self) -> Option<(&'a NodeStatus, &'a SitesStatus)> {
        let members = self.statuses().filter(|status| !self.is_foreign(status));
        let newest = members.max_by_key(|status| (status.view_id, status.epoch_id, status.leads()))?;
        Some((newest, newest.sites.as_deref()?))
    }

    /// Returns the sites, the active one first.
    pub fn sites(&self) -> Vec<Site> {
        let Some((newest, known)) = self.with_sites() else { return Vec::new() };
        let mut members = by_site(newest);
        for site in known.lost.keys() {
            members.entry(site).or_default();
        }
        let mut sites: Vec<Site> =
            members.iter().map(|(name, members)| self.site(name, members, known)).collect();
        sites.sort_by_key(|site| site.role != SiteRole::Active);
        sites
    }

    fn site(&self, name: &str, members: &[&MemberStatus], known: &SitesStatus) -> Site {
        let nodes = members.len();
        let answering = members.iter().filter(|member| self.status(member.id.as_str()).is_some()).count();
        let voters = members.iter().filter(|member| member.standing == Standing::Voter).count();
        let lag_ms = known.lag_ms.get(name).copied();
        let counted =
            |count: usize, word: &str| format!("{count} {word}{}", if count == 1 { "" } else { "s" });
        let (role, mut text) = if name == known.active {
            let text = match (&known.from, voters) {
                (Some(_), 0) => "target of a switchover, no voter yet".to_owned(),
                (Some(_), _) => format!("becoming active, {}", counted(voters, "voter")),
                (None, _) => format!("active, {}", counted(voters, "voter")),
            };
            (SiteRole::Active, text)
        } else if members.is_empty() {
            (SiteRole::Lost, "declared lost".to_owned())
        } else if voters > 0 && known.from.is_some() {
            (SiteRole::Standby, format!("being left, still {}", counted(voters, "voter")))
        } else {
            (SiteRole::Standby, format!("standby, {}", counted(nodes, "node")))
        };
        if answering < nodes {
            text += &format!(", {} not answering", nodes - answering);
        }
        let delay_s = self.site_delay_s(members);
        if let Some(delay_s) = delay_s {
            text += &format!("; delayed by {}, which a promotion must end first", text::span(delay_s));
        }
        let has = if delay_s.is_some() { "its relay logs reach" } else { "has everything" };
        match lag_ms {
            Some(ms @ ..10_000) => text += &format!("; {has} up to {:.1} s ago", ms as f64 / 1e3),
            Some(ms) => text += &format!("; {has} up to {} ago", text::span(ms / 1000)),
            None if role == SiteRole::Standby && voters == 0 => text += "; its lag is not known",
            None => {}
        }
        Site { name: name.to_owned(), role, nodes, answering, voters, lag_ms, text }
    }

    /// Returns the shortest delay of a standby site, if all of its servers that answer are delayed.
    fn site_delay_s(&self, members: &[&MemberStatus]) -> Option<u64> {
        let servers = members.iter().filter(|member| member.standby && !member.witness);
        let statuses = servers.filter_map(|member| self.status(member.id.as_str()));
        statuses.filter_map(|status| Some(status.mysql.replication.as_ref()?.delay_s)).min()?
    }

    /// Returns the advice for a cluster with sites that has no majority, if a primary can be forced.
    pub(crate) fn promotion_advice(&self) -> Option<String> {
        let (newest, _) = self.with_sites()?;
        let choices = self.choices().ok()?;
        let first = choices.first()?;
        let mut answering = newest.members.iter().filter(|member| self.status(member.id.as_str()).is_some());
        Some(match &first.site {
            Some(site) if !first.is_last_resort && answering.all(|member| member.site == first.site) => {
                format!(". Only if the other site is lost: xenoncli site promote {site} --dry-run")
            }
            _ => ". Only if those nodes are lost for good: xenoncli repair --dry-run".to_owned(),
        })
    }

    /// G3.4: returns the step that ends a move whose second voter cannot acknowledge commits.
    pub(crate) fn stalled_move(&self) -> Option<Remedy> {
        let leader = self.leader()?;
        let command = leader.warning(Code::SiteMoving)?.command?;
        let replicates =
            |voter: &MemberStatus| self.agent_down(voter.id.as_str()).is_some_and(|down| down.replicating);
        (!voters(leader).any(replicates)).then(|| Remedy::new(&leader.id, command))
    }

    pub(crate) fn site_findings(&self) -> Vec<Finding> {
        let Some(leader) = self.leader() else { return Vec::new() };
        let mut findings = Vec::from_iter(self.lost_ways_back(leader));
        let setup = |member: &MemberStatus, text: &str| {
            Finding::of_node(State::Attention, &member.id, Code::SiteSetup.warning(text))
        };
        let configured =
            |member: &MemberStatus| self.status(member.id.as_str()).and_then(|it| it.site.as_ref());
        let Some(known) = &leader.sites else {
            let text = "server.site has no effect until the leader has a site too, and every member answers with an \
                        agent that knows the key";
            findings.extend(
                leader.members.iter().filter(|it| configured(it).is_some()).map(|it| setup(it, text)),
            );
            return findings;
        };
        for member in &leader.members {
            let votes = matches!(member.standing, Standing::Voter | Standing::Joining);
            let is_unplaced = self.status(member.id.as_str()).is_some() && configured(member).is_none();
            if is_unplaced && votes && !member.witness {
                findings.push(setup(
                    member,
                    "has no server.site, although others have; set it, and restart the agent",
                ));
            }
            let is_remote = member.site.as_ref().is_some_and(|site| *site != known.active);
            if is_remote && member.standing == Standing::Voter && known.from.is_none() {
                let text = "keeps its vote until the active site has two voting servers. For an automatic failover \
                            between locations, use server.zone instead of server.site";
                findings.push(setup(member, text));
            }
        }
        let names: Vec<&str> = by_site(leader).into_keys().collect();
        for (site, members) in by_site(leader).into_iter().filter(|(site, _)| *site != known.active) {
            if let Some(other) = names.iter().find(|name| **name != site && name.eq_ignore_ascii_case(site)) {
                let text = format!(
                    "{site} and {other} are two sites, whose names differ only by case; correct server.site, and restart the agents"
                );
                findings
                    .push(Finding::of_cluster(State::Attention, Code::SiteSetup.warning(text).about(site)));
            }
            if members.iter().all(|member| member.standing == Standing::Idle && !member.standby) {
                let command =
                    Command::GiveVotes { nodes: members.iter().map(|it| it.id.to_string()).collect() };
                let text =
                    format!("site {site} has only idle nodes; to make them standby members: {command}");
                findings.push(Finding::of_cluster(State::Healthy, Code::SiteSetup.warning(text).about(site)));
            }
        }
        findings
    }

    /// G7: finds the members that could have undone an upgrade, until their applier stopped.
    fn lost_ways_back(&self, leader: &'a NodeStatus) -> impl Iterator<Item = Finding> {
        let series = |status: &NodeStatus| Series::of(&status.mysql.version);
        let stopped = self.statuses().filter(|status| status.warns_of(&[Code::ApplierStopped]));
        stopped.filter_map(move |status| {
            let (own, primary) = series(status).zip(series(leader))?;
            let text = format!(
                "runs {own} and cannot apply a transaction of {}, so it is no longer a way back; upgrade it",
                primary.numbers()
            );
            own.is_way_back_from(primary)
                .then(|| Finding::of_node(State::Attention, &status.id, Code::WayBackLost.warning(text)))
        })
    }
}

fn by_site(status: &NodeStatus) -> BTreeMap<&str, Vec<&MemberStatus>> {
    let mut sites: BTreeMap<&str, Vec<&MemberStatus>> = BTreeMap::new();
    for member in &status.members {
        if let Some(site) = &member.site {
            sites.entry(site).or_default().push(member);
        }
    }
    sites
}
