//! A cluster of two sites with a slow link between them, under the transfer workload.

use crate::workload::{Servers, Workload};
use crate::{COMES_UP, HEALS, wait_for_success, xenoncli};
use anyhow::{Context, Result};
use std::ops::Range;
use std::time::{Duration, SystemTime};
use xenon_testkit::{LocalCluster, Options, SITES, SlowLink};

/// The round-trip time between two sites, and between a cluster and the source of its import.
pub const ROUND_TRIP: Duration = Duration::from_millis(60);
/// The number of nodes in each site.
pub const SITE_SIZE: usize = 3;
/// Timeout for all nodes to replicate again, which may need a rebuild of each node of a site.
pub const RECOVERS: Duration = Duration::from_secs(240);

/// Two sites of [`SITE_SIZE`] nodes. Sites are numbered like [`SITES`], and site 0 begins as the active one.
pub struct TwoSites {
    /// All nodes.
    pub cluster: LocalCluster,
    /// The link between the sites.
    pub link: SlowLink,
    /// The application, whose clients reach both sites without delay.
    pub workload: Workload,
}

/// Gives the options two sites.
pub fn with_sites(options: Options) -> Options {
    Options { nodes: 2 * SITE_SIZE, first_site_nodes: SITE_SIZE as u32, ..options }
}

/// Returns the indices of a site's nodes.
pub fn nodes_of(site: usize) -> Range<usize> {
    site * SITE_SIZE..(site + 1) * SITE_SIZE
}

/// Puts a link with this round-trip time between the sites.
///
/// # Errors
/// The link cannot be made.
pub fn link(cluster: &LocalCluster, round_trip: Duration) -> Result<SlowLink> {
    cluster.slow_link(vec![nodes_of(0).collect(), nodes_of(1).collect()], round_trip)
}

impl TwoSites {
    /// Forms a cluster that was created on hosts from [`with_sites`], and starts the workload.
    ///
    /// # Errors
    /// The cluster does not start.
    pub async fn begin(cluster: LocalCluster) -> Result<Self> {
        let link = link(&cluster, ROUND_TRIP)?;
        cluster.serve(2 * COMES_UP).await?;
        let workload = Workload::start(&cluster, 48).await?;
        let sites = Self { cluster, link, workload };
        sites.wait_for_active(0).await?;
        Ok(sites)
    }

    /// The servers of one site.
    pub fn servers(&self, site: usize) -> Servers<'_> {
        Servers::of(&self.cluster, nodes_of(site))
    }

    /// Waits until `site` has all votes, the other site replicates, and all clients commit. Returns the leader.
    ///
    /// # Errors
    /// The wait times out.
    pub async fn wait_for_active(&self, site: usize) -> Result<usize> {
        let is_active = async || {
            let leader = self.cluster.wait_for_standby_site(RECOVERS).await?.value;
            nodes_of(site).contains(&leader).then_some(leader).context("the other site is active")
        };
        let leader = wait_for_success(&self.cluster, HEALS, "the site is active", is_active).await?;
        self.workload.wait_for_progress(&self.cluster, HEALS).await?;
        Ok(leader)
    }

    /// Switches to a site with one command, and returns the longest write pause.
    ///
    /// # Errors
    /// The command fails.
    pub async fn switch_to(&self, site: usize) -> Result<Duration> {
        let begun = SystemTime::now();
        xenoncli(&self.cluster, nodes_of(site).start, &["switchover", "--site", SITES[site], "--yes"])?;
        self.wait_for_active(site).await?;
        Ok(self.workload.longest_pause_since(begun))
    }

    /// Compares all nodes with the clients' journal, and removes the cluster.
    ///
    /// # Errors
    /// The data is wrong.
    pub async fn end(mut self) -> Result<()> {
        println!("{}", self.workload.check(&self.cluster, RECOVERS).await?);
        self.cluster.end()
    }
}
