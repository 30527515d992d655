//! The faults and actions of a cluster with two sites.

use anyhow::Result;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::process::Child;
use xenon_testkit::{LocalCluster, SITES, SlowLink};
use xenon_tests::sites::{ROUND_TRIP, SITE_SIZE, link};
use xenon_tests::spawn_xenoncli;

/// The share of rounds in which the link is cut.
const CUT_RATE: f64 = 0.25;

pub(crate) struct Sites {
    pub(crate) link: SlowLink,
    seed: u64,
    /// The command of the last site switchover, which may still wait.
    command: Option<Child>,
}

impl Sites {
    pub(crate) fn connect(cluster: &LocalCluster, seed: u64) -> Result<Self> {
        Ok(Self { link: link(cluster, ROUND_TRIP)?, seed, command: None })
    }

    /// Returns whether the link is cut in a round. That depends on the seed and the round's number alone.
    pub(crate) fn is_cut_in(&self, round: usize) -> bool {
        StdRng::seed_from_u64(self.seed.wrapping_add(round as u64)).random_bool(CUT_RATE)
    }

    /// Begins a switchover to the site of `target` and returns its name, unless the leader is there.
    pub(crate) fn begin_switchover(
        &mut self,
        cluster: &LocalCluster,
        leader: usize,
        target: usize,
    ) -> Result<Option<&'static str>> {
        if is_same_site(leader, target) {
            return Ok(None);
        }
        let site = SITES[target / SITE_SIZE];
        self.command = Some(spawn_xenoncli(cluster, leader, &["switchover", "--site", site, "--yes"])?);
        Ok(Some(site))
    }
}

pub(crate) fn is_same_site(one: usize, other: usize) -> bool {
    one / SITE_SIZE == other / SITE_SIZE
}
