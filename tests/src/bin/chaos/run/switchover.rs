//! The planned switchovers of a run.

use super::Chaos;
use crate::sites::is_same_site;
use anyhow::{Result, ensure};
use std::time::Duration;
use xenon_api::Request;

/// A switchover may wait this long for its target to catch up.
const SWITCHOVER_WAIT_MS: u64 = 5_000;
/// A switchover counts as aborted when its target does not lead after this.
const SWITCHES: Duration = Duration::from_secs(15);
/// A run fails when this many switchovers in a row are refused or aborted without a fault.
const FAILED_SWITCHOVERS_MAX: usize = 5;

impl Chaos<'_> {
    /// Begins a switchover to a node, or to its site. Waits for the result if no fault follows.
    pub(super) async fn switch_over(&mut self, leader: usize, target: usize, waits: bool) -> Result<()> {
        let cluster = self.cluster;
        let begun = self.sites.as_mut().map(|sites| sites.begin_switchover(cluster, leader, target));
        let site = begun.transpose()?.flatten();
        let is_accepted = match site {
            Some(site) => {
                self.say("request", &format!("switchover to site {site}"));
                true
            }
            None => self.request_switchover(leader, target).await?,
        };
        if !waits {
            return Ok(());
        }
        let is_wanted = |node: usize| node == target || (site.is_some() && is_same_site(node, target));
        self.await_switchover(target, is_wanted, is_accepted).await
    }

    /// Returns whether the leader accepts the request. It may refuse while the target recovers from the last round.
    async fn request_switchover(&self, leader: usize, target: usize) -> Result<bool> {
        let (leader, target) = (self.cluster.node(leader)?, self.cluster.node(target)?);
        let request =
            Request::Switchover { target: Some(target.id()), dry_run: false, wait_ms: SWITCHOVER_WAIT_MS };
        let answer = self.cluster.caller().demand(&leader.endpoint, request, SWITCHES).await;
        match &answer {
            Ok(_) => self.say("request", &format!("switchover from {} to {}", leader.name, target.name)),
            Err(error) => self.say("skip", &format!("switchover to {}: {error}", target.name)),
        }
        Ok(answer.is_ok())
    }

    /// Records the result of a switchover. A long transaction or a lagging target may abort some, but not all of them.
    async fn await_switchover(
        &mut self,
        target: usize,
        is_wanted: impl Fn(usize) -> bool,
        is_accepted: bool,
    ) -> Result<()> {
        let leads = async || self.cluster.leader().await.filter(|leader| is_wanted(*leader));
        let has_moved =
            is_accepted && xenon_testkit::wait_until(SWITCHES, "the target leads", leads).await.is_ok();
        self.say(if has_moved { "done" } else { "aborted" }, &format!("switchover to node{}", target + 1));
        self.switchovers.push(has_moved);
        let failed = self.switchovers.iter().rev().take_while(|has_moved| !**has_moved).count();
        ensure!(
            failed < FAILED_SWITCHOVERS_MAX,
            "{failed} switchovers in a row failed:{}",
            self.states().await
        );
        Ok(())
    }
}
