//! A cluster with sysbench's tables and a probe client that measures its outages.

use crate::load::{applied, server};
use crate::outage::{Fault, set_as_primary, strike};
use crate::sysbench::load::{Load, Workload, prepare};
use crate::system::{Kind, STATEMENT_TIMEOUT, System};
use anyhow::{Context, Result};
use std::time::{Duration, Instant};
use xenon_api::Request;
use xenon_testkit::{Check, Inserter, InserterOptions, LocalCluster, Node, check, wait_until};

pub(crate) const WORKLOAD: Workload =
    Workload { name: "oltp_write_only", threads: 32, options: &["--tables=4", "--table-size=20000"] };
pub(crate) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) struct ProbedCluster {
    probe: Inserter,
    kind: Kind,
    /// The load is spread over the client ports of all nodes.
    uses_ports: bool,
    pub(crate) primary: usize,
    pub(crate) cluster: LocalCluster,
}

impl ProbedCluster {
    pub(crate) async fn start(system: &System) -> Result<Self> {
        let cluster = system.start().await?;
        let primary = system.primary(&cluster).await?;
        prepare(WORKLOAD, &cluster, server(&cluster, primary)?).await?;
        applied(&cluster, primary).await?;
        // Faster retries would take processor time from the server that applies its backlog.
        let options = InserterOptions {
            search_every: Duration::from_millis(10),
            probes_replicas: false,
            ..InserterOptions::default()
        };
        let probe = Inserter::start_at(&cluster, primary, options).await?;
        Ok(Self { probe, kind: system.kind, uses_ports: system.options.has_client_ports, primary, cluster })
    }

    pub(super) async fn saturate(&self) -> Result<Load> {
        let addresses = if self.uses_ports {
            self.cluster.nodes().iter().map(Node::clients).collect()
        } else {
            vec![server(&self.cluster, self.primary)?]
        };
        Load::start(WORKLOAD, &self.cluster, &addresses).await
    }

    pub(crate) async fn kill_primary(&self) -> Result<Instant> {
        strike(Fault::Killed, &self.cluster, self.primary).await
    }

    /// Waits until the probe writes again, and returns its longest wait since `fault` in milliseconds.
    pub(crate) async fn outage_ms(&self, fault: Instant) -> Result<f64> {
        // The first acknowledgements may have been sent before the fault.
        self.probe.wait_acknowledged(5, RECOVERY_TIMEOUT).await?;
        let (gap, _) =
            self.probe.seen(|history| history.longest_gap(fault)).context("the probe's inserts")?;
        Ok(gap.as_secs_f64() * 1e3)
    }

    /// Switches over without `--wait`. Returns the probe's longest wait since the request, in milliseconds.
    pub(super) async fn switch_over(&mut self, load: Load) -> Result<f64> {
        let (cluster, begun) = (&self.cluster, Instant::now());
        let next = (self.primary + 1) % cluster.nodes().len();
        if self.kind == Kind::Group {
            // Without a timeout, the switchover can wait for more than a minute under this load.
            set_as_primary(cluster, self.primary, Some(1)).await?;
        } else {
            let request =
                Request::Switchover { target: Some(cluster.node(next)?.id()), dry_run: false, wait_ms: 0 };
            cluster
                .caller()
                .demand(&cluster.node(self.primary)?.endpoint, request, STATEMENT_TIMEOUT)
                .await?;
        }
        let moved = async || self.probe.seen(|history| history.takeover(begun));
        wait_until(STATEMENT_TIMEOUT, "the target accepts writes", moved).await?;
        drop(load);
        self.primary = next;
        self.outage_ms(begun).await
    }

    /// Fails if the primary of Xenon's cluster lacks a row that was acknowledged to the probe.
    pub(crate) async fn verify(self) -> Result<()> {
        if self.kind != Kind::Agents {
            return Ok(());
        }
        let history = tokio::task::block_in_place(|| self.probe.finish())?;
        let primary = self.cluster.wait_for_leader(RECOVERY_TIMEOUT).await?.value;
        let without = (0..self.cluster.nodes().len()).filter(|node| *node != primary).collect();
        let what = Check { histories: vec![&history], without, bound: RECOVERY_TIMEOUT, ..Check::default() };
        check(&self.cluster, what).await.map(drop)
    }
}
