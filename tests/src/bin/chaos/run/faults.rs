//! Injects and heals the faults of a round, within what the cluster promises to survive without an operator.

use super::{Chaos, SERVES, WHOLE};
use crate::repairs::kept_data;
use crate::schedule::{Round, Scenario, destroys_data, shrinks_gtids};
use crate::uptime::Period;
use anyhow::{Context, Result};
use std::time::Instant;
use xenon_testkit::{Delay, Fault, FaultTarget, Flavor, InjectedFault, Resource};
use xenon_tests::workload::Job;

impl Chaos<'_> {
    /// Brings the cluster and the clients into the state that the round's faults require, and starts its job.
    pub(super) async fn prepare(&mut self, round: &Round) -> Result<()> {
        // A MariaDB replica without file descriptors can log a DROP TABLE that fails (seen on 10.11). Its applier then
        // refuses the GTID for good, and the agent leaves a stopped applier to an operator.
        let forbids_ddl = self.cluster.base().flavor == Flavor::MariaDb
            && round.has(|fault| matches!(fault, Fault::Exhausted(_, Resource::Descriptors)));
        self.workload.set_migrations(!forbids_ddl);
        if forbids_ddl {
            // The check waits until all nodes have applied the earlier DDL.
            self.check_and_resume().await?;
        }
        if round.switchover.is_some() || round.has(|fault| matches!(fault, Fault::BinlogReset(_))) {
            self.clear_priorities().await?;
        }
        if round.has(destroys_data) {
            // Only one copy may be lost at a time, and the last round may have left a node that needs a rebuild.
            self.whole().await?;
            self.cluster.wait_until_settled(WHOLE).await?;
        }
        if let Some(job) = round.job.filter(|job| !forbids_ddl || *job != Job::CopyingAlter) {
            self.say("job", &format!("{job:?}"));
            self.workload.begin(job);
        }
        Ok(())
    }

    /// Returns the faults that took effect.
    pub(super) async fn strike_all(&mut self, round: &Round, leader: usize) -> Result<Vec<InjectedFault>> {
        let mut struck = Vec::new();
        if let Some(scenario) = round.scenario {
            self.say("strike", scenario.name());
        }
        if round.scenario == Some(Scenario::CrashOfAll) {
            struck = self.cluster.crash_all_nodes()?;
        }
        let interrupter = self.open_interrupter(round.scenario, leader).await;
        for (target, kind, pause) in &round.faults {
            // The schedule's own time, not a wait for anything.
            tokio::time::sleep(*pause).await;
            let fault = kind(target.node(leader, self.cluster.nodes().len()));
            if shrinks_gtids(fault) && !kept_data(&self.cluster.node(fault.node())?).is_empty() {
                self.say("skip", &format!("{fault}: more kept data would leave no room for a rebuild"));
            } else if fault == Fault::BinlogReset(leader) {
                struck.push(self.reset_primary(leader).await?);
            } else {
                struck.extend(self.strike(fault, leader).await);
            }
        }
        for InjectedFault { fault, .. } in &struck {
            self.repairs.on_strike(*fault, round.scenario);
        }
        if let Some(scenario) = round.scenario {
            let has_interrupted = match interrupter {
                Some(sql) => self.interrupt_commits(scenario, leader, sql).await,
                None => !matches!(scenario, Scenario::KillsWhileCutOff | Scenario::ShutdownWhileCutOff),
            };
            self.tally.add(scenario.name().to_owned(), has_interrupted && struck.len() >= round.faults.len());
        }
        Ok(struck)
    }

    async fn strike(&mut self, fault: Fault, leader: usize) -> Option<InjectedFault> {
        self.excuses.on_strike(self.cluster, fault);
        let result = self.cluster.strike(fault).await;
        self.tally.add(fault.name(), result.is_ok());
        match &result {
            Ok(_) if fault.node() == leader => self.say("strike", &format!("{fault} (leads)")),
            Ok(_) => self.say("strike", &fault.to_string()),
            // The process does not run, or the server does not answer: an earlier fault has seen to that.
            Err(error) => self.say("skip", &format!("{fault}: {error}")),
        }
        if matches!(fault, Fault::TmpdirFull(_)) {
            // Small transactions need no temporary file.
            self.workload.begin(Job::LargeTransaction);
        }
        let struck = result.ok()?;
        if matches!(fault, Fault::Kill(_, FaultTarget::Mysqld | FaultTarget::Both)) {
            self.uptime.on_killed(fault.node(), struck.at);
        }
        Some(struck)
    }

    /// Resets the primary's binary log while no client writes. Until its agent notices, the server would reuse GTIDs,
    /// and the replicas would acknowledge and skip those transactions. The protocol does not cover that (S3.19).
    async fn reset_primary(&mut self, leader: usize) -> Result<InjectedFault> {
        self.check().await?;
        let struck = self.strike(Fault::BinlogReset(leader), leader).await.context("the reset has failed")?;
        let is_replaced = async || self.cluster.leader().await.filter(|new| *new != leader);
        self.cluster.wait_until(SERVES, "another node replaces the reset primary", is_replaced).await?;
        self.resume().await?;
        Ok(struck)
    }

    /// Returns the periods in which the faults kept their nodes from working.
    pub(super) async fn heal_all(&mut self, struck: Vec<InjectedFault>) -> Result<Vec<Period>> {
        if let Some(sites) = &self.sites {
            sites.link.mend()?;
        }
        let mut periods = Vec::new();
        for struck in struck {
            let InjectedFault { fault, there, .. } = struck;
            self.heal(struck).await?;
            // The agent may start a killed server at once.
            let until =
                if matches!(fault, Fault::Kill(_, FaultTarget::Mysqld)) { there } else { Instant::now() };
            periods.push(Period { node: fault.node(), from: there, until: Some(until) });
        }
        self.excuses.on_healed();
        Ok(periods)
    }

    async fn heal(&mut self, struck: InjectedFault) -> Result<()> {
        let fault = struck.fault;
        if fault.delays_answers() {
            self.delays.push(Delay { node: fault.node(), from: struck.there, until: Instant::now() });
        }
        if matches!(fault, Fault::DataDeleted(_)) {
            // Its agent rebuilds it. An empty server in its place would replay all that the run has written.
            // The node looks healthy until its agent notices, and the next round must not take a second copy away.
            let tablespace = self.cluster.node(fault.node())?.data().join("ibdata1");
            let is_back = async || tablespace.exists().then_some(());
            return self.cluster.wait_until(WHOLE, "the agent restores the data", is_back).await.map(drop);
        }
        let lasted = struck.at.elapsed();
        self.cluster.heal(struck).await.with_context(|| format!("taking back: {fault}"))?;
        self.say("heal", &format!("{fault}, after {:.1} s", lasted.as_secs_f64()));
        Ok(())
    }
}
