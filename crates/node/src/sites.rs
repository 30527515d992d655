//! G7: measures how far each standby site is behind, and reports what an operator must know about the sites.

use crate::Context;
use crate::clock::millis;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};
use xenon_api::{Code, Command, SitesStatus, Warning};
use xenon_election::{GroupConfig, NodeId};
use xenon_gtid::GtidSet;

/// A site counts as behind, or as unreachable, after this long.
const BEHIND_AFTER: Duration = Duration::from_secs(10);
/// A restarted voter reports its wait after this long. The answer usually takes one round trip.
const UNCONFIRMED_AFTER: Duration = Duration::from_secs(3);
/// Beyond this many samples every other one is dropped, so a long outage costs precision and no memory.
const SAMPLES_MAX: usize = 64;

/// The leader's record of what the standby sites have received.
#[derive(Default)]
pub(crate) struct SiteWatch {
    /// The observations of the primary that some site has yet to reach, oldest first.
    samples: VecDeque<(Instant, GtidSet)>,
    /// The time up to which each site has all commits.
    complete_until: BTreeMap<String, Instant>,
    /// The start of this node's measurements as the leader.
    since: Option<Instant>,
    last_sample: Option<Instant>,
}

impl SiteWatch {
    /// Compares the members' reports with the primary's earlier positions. Called in every turn.
    pub(crate) fn check(&mut self, cx: &Context) {
        let Some(config) =
            cx.core.config().filter(|config| config.sites.is_some() && cx.core.is_open_leader())
        else {
            *self = Self::default();
            return;
        };
        self.since.get_or_insert(cx.now);
        if let (Some(at), Some(server)) = (cx.server.observed_at(), cx.server.observed())
            && self.last_sample.replace(at) != Some(at)
        {
            self.samples.push_back((at, server.executed.clone()));
        }
        let sites = standby_sites(config);
        self.complete_until.retain(|site, _| sites.contains(&site.as_str()));
        for site in &sites {
            let known = self.complete_until.get(*site).copied();
            let newer = self.samples.iter().filter(|(at, _)| Some(*at) > known);
            let reached = newer.take_while(|(_, executed)| cx.core.site_has_received(site, executed)).last();
            if let Some((at, _)) = reached {
                self.complete_until.insert((*site).to_owned(), *at);
            }
        }
        self.samples.retain(|(at, _)| sites.iter().any(|site| Some(at) > self.complete_until.get(*site)));
        if self.samples.len() > SAMPLES_MAX {
            self.samples = std::mem::take(&mut self.samples).into_iter().step_by(2).collect();
        }
    }

    pub(crate) fn status(&self, cx: &Context) -> Option<Box<SitesStatus>> {
        let config = cx.core.config()?;
        let sites = config.sites.as_ref()?;
        Some(Box::new(SitesStatus {
            active: sites.active.to_string(),
            from: sites.from.as_deref().map(str::to_owned),
            lag_ms: self
                .complete_until
                .iter()
                .map(|(site, at)| (site.clone(), millis(cx.now - *at)))
                .collect(),
            lost: lost_sites(config),
        }))
    }

    pub(crate) fn warnings(&self, cx: &Context) -> Vec<Warning> {
        let Some(config) = cx.core.config() else { return Vec::new() };
        let mut all = Vec::from_iter(unconfirmed(cx, config));
        if !cx.core.is_open_leader() {
            return all;
        }
        all.extend(moving(cx, config));
        // During a move, the primary can still be in a site that stands by.
        let own_site = config.site_of(cx.core.id());
        let others = standby_sites(config).into_iter().filter(|site| Some(*site) != own_site);
        all.extend(others.filter_map(|site| self.behind(cx, config, site)));
        for (site, nodes) in lost_sites(config) {
            let names: Vec<_> = nodes.iter().map(NodeId::as_str).collect();
            let rejoin = Command::RejoinSite { site: site.clone() };
            let text = format!(
                "{} of site {site} were declared lost. When they are reachable again: {rejoin}. If they are gone for \
                 good: xenoncli cluster remove {}",
                names.join(", "),
                names.join(",")
            );
            all.push(Code::SiteLost.warning(text).about(site));
        }
        all
    }

    fn behind(&self, cx: &Context, config: &GroupConfig, site: &str) -> Option<Warning> {
        let since = self.since?;
        let heard = config.servers_of(site).filter_map(|id| cx.peers.heard().get(id)).max();
        let silent_for = cx.now - heard.map_or(since, |at| since.max(*at));
        let lag = self.complete_until.get(site).map(|at| cx.now - *at);
        let has = match lag {
            Some(lag) if lag >= BEHIND_AFTER => format!("lacks commits of the last {} s", lag.as_secs()),
            Some(_) => "receives no new commits".to_owned(),
            None => "lacks commits from before this primary".to_owned(),
        };
        let text = if silent_for >= BEHIND_AFTER {
            format!(
                "site {site} has not answered for {} s, and {has}; check the link to it",
                silent_for.as_secs()
            )
        } else if lag.unwrap_or(cx.now - since) >= BEHIND_AFTER {
            format!("site {site} {has}, which the loss of this site would cost; check the link and its nodes")
        } else {
            return None;
        };
        Some(Code::SiteBehind.warning(text).about(site))
    }
}

/// Returns the other sites that have a server which could take over.
fn standby_sites(config: &GroupConfig) -> Vec<&str> {
    let is_standby =
        |site: &&str| Some(*site) != config.active_site() && config.servers_of(site).next().is_some();
    config.site_names().into_iter().filter(is_standby).collect()
}

fn lost_sites(config: &GroupConfig) -> BTreeMap<String, Vec<NodeId>> {
    let mut lost: BTreeMap<String, Vec<NodeId>> = BTreeMap::new();
    for (id, site) in config.sites.iter().flat_map(|sites| &sites.lost) {
        lost.entry(site.to_string()).or_default().push(id.clone());
    }
    lost
}

fn moving(cx: &Context, config: &GroupConfig) -> Option<Warning> {
    let waits_for = cx.core.site_move_waits_for()?;
    let active = config.active_site()?;
    if let Some(voter) = cx.core.site_move_stalled_by()
        && let Some(own) = config.site_of(cx.core.id())
        && cx.core.plan_site_switch(own, false).is_ok()
    {
        let command = Command::EndSiteMove { site: own.to_owned() };
        let text = format!(
            "during the switchover to site {active}, commits wait for {voter}, which is out of service. Bring it \
             back, or end the switchover and commit without it: {command}"
        );
        return Some(Code::SiteMoving.warning(text).about(active).with_command(command));
    }
    let mut text = format!("the switchover to site {active} waits for {waits_for}");
    if let Some(own) = config.site_of(cx.core.id()).filter(|own| *own != active) {
        text += &format!("; to go back: xenoncli switchover --site {own}");
    }
    Some(Code::SiteMoving.warning(text).about(active))
}

fn unconfirmed(cx: &Context, config: &GroupConfig) -> Option<Warning> {
    let sites = cx.core.unconfirmed_by();
    if sites.is_empty() || cx.now - cx.agent.began < UNCONFIRMED_AFTER {
        return None;
    }
    let own = config.site_of(cx.core.id()).or(config.active_site())?;
    let command = Command::PromoteSite { site: own.to_owned() };
    let text = format!(
        "has restarted, and does not vote until site {} confirms that it was not promoted meanwhile. Repair the link, \
         or start the agents there. Only if you know that no other site takes writes: {command}",
        sites.join(" and ")
    );
    Some(Code::SiteUnconfirmed.warning(text).with_command(command))
}
