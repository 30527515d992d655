//! The operations and faults that the chart must survive.

use crate::command::{run, run_with_file};
use crate::release::{CHART, Release, SETTLES};
use crate::{guards, memory, pools, previous, services, stop_hold};
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use jiff::Timestamp;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use xenon_testkit::{Process, Signal, Sql, random_text};
use xenon_tests::STATEMENT_TIMEOUT;
use xenon_tests::archive::Catalog;
use xenon_tests::workload::{Deployment, Workload};

/// How long two empty nodes get to form a cluster by mistake. It outlasts the DNS cache.
const OBSERVATION: Duration = Duration::from_secs(40);

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Scenario {
    Application,
    RefusedUpgrades,
    // An empty pod applies the whole history, so these scenarios run while it is short.
    VolumeLost,
    HostLost,
    Rebuild,
    Scaling,
    QuorumGuard,
    HeldRestart,
    HeldScaleDown,
    RefusedRollback,
    ReadsWithoutPrimary,
    MemoryLimit,
    RollingUpgrade,
    PooledRollout,
    Rotation,
    Suspension,
    PrimaryDeleted,
    AllDeleted,
    AllKilled,
    ApiServerDown,
    SecondRelease,
    PreviousChart,
    TwoVolumesLost,
}

pub(crate) struct Test {
    pub(crate) release: Release,
    pub(crate) workload: Workload,
    pub(crate) values: Value,
    pub(crate) seed: u64,
}

impl Test {
    pub(crate) async fn run(&mut self, scenario: Scenario) -> Result<()> {
        let release = &self.release;
        let primary =
            release.eventually(SETTLES, "there is a primary", async || release.primary().await).await?;
        let replica = (primary + 1) % release.size();
        match scenario {
            Scenario::RefusedUpgrades => guards::refuse_destructive_upgrades(release, &self.values).await,
            Scenario::Application => services::has_application_and_log(release).await,
            Scenario::QuorumGuard => guards::keep_the_quorum(release).await,
            Scenario::HeldRestart => {
                stop_hold::restart_beside_a_stopped_server(release, &self.workload).await
            }
            Scenario::HeldScaleDown => stop_hold::scale_without_helm(release, &self.workload).await,
            Scenario::RefusedRollback => guards::refuse_rollback_to_smaller_volumes(release).await,
            Scenario::ReadsWithoutPrimary => self.read_without_primary().await,
            Scenario::MemoryLimit => memory::backs_up_within_the_limit(release).await,
            Scenario::RollingUpgrade => self.upgrade().await,
            Scenario::PooledRollout => pools::roll_out_without_errors(release).await,
            Scenario::Rotation => self.rotate().await,
            Scenario::Suspension => self.suspend().await,
            Scenario::PrimaryDeleted => release.delete_pods(&[primary]).await,
            Scenario::AllDeleted => release.delete_pods(&[0, 1, 2]).await,
            Scenario::AllKilled => signal(&self.processes(&[0, 1, 2])?, Signal::KILL),
            Scenario::VolumeLost => self.lose_volumes(&[primary]).await,
            Scenario::HostLost => self.lose_host(primary).await,
            Scenario::Rebuild => {
                release.xenoncli::<Value>(replica, "mysql rebuildme --force").await.map(drop)
            }
            Scenario::Scaling => self.scale().await,
            Scenario::ApiServerDown => self.fail_over_without_api_server(primary).await,
            Scenario::SecondRelease => self.restore_second_release().await,
            Scenario::PreviousChart => previous::upgrade(&self.values, self.seed).await,
            Scenario::TwoVolumesLost => self.lose_two_volumes([primary, replica]).await,
        }
    }

    /// Reports what the clients noticed, stops them, and compares the data of every pod with their journal.
    pub(crate) async fn stop_and_check(&mut self) -> Result<()> {
        self.workload.wait_for_progress(&self.release, SETTLES).await?;
        println!("  {}", self.workload.disruption());
        println!("  {}", self.workload.check(&self.release, SETTLES).await?);
        Ok(())
    }

    /// Changes a server option, which replaces every pod.
    async fn upgrade(&self) -> Result<()> {
        let release = &self.release;
        let limit = async |node| {
            release.admin(node).await?.row::<u32>("SELECT @@max_connections", STATEMENT_TIMEOUT).await
        };
        let raised = limit(0).await? + 1;
        release.upgrade(&format!("server.options.max_connections={raised}")).await?;
        for node in 0..release.size() {
            ensure!(limit(node).await? == raised, "{} has the old option", release.pod(node));
        }
        let reads_from_replica = async || {
            let mut sql = Sql::connect_to(release.read_service, &release.administrator).await?;
            ensure!(
                sql.row::<u8>("SELECT @@read_only", STATEMENT_TIMEOUT).await? == 1,
                "it leads to the primary"
            );
            Ok(())
        };
        release.eventually(SETTLES, "the read Service leads to a replica", reads_from_replica).await
    }

    /// Changes all four keys of the Secret, and rolls out at once.
    async fn rotate(&mut self) -> Result<()> {
        let password = random_text(32);
        let keys = json!({
            "cluster-secret": random_text(32),
            "agent-password": random_text(32),
            "replication-password": random_text(32),
            "admin-password": password,
        });
        let patch = format!("kubectl patch secret {}-xenon --patch-file", self.release.name);
        run_with_file(&patch, &json!({"stringData": keys})).await?;
        self.release.restart().await?;
        let former = self.release.administrator.clone();
        self.release.administrator.password = password;
        let release = &self.release;
        for node in 0..release.size() {
            release.eventually(SETTLES, "the new password works", async || release.admin(node).await).await?;
        }
        let refusal = Sql::connect_to(release.write_service, &former).await.err();
        let refusal = format!("{:#}", refusal.context("the former password still works")?);
        ensure!(refusal.contains("1045"), "{refusal}");
        Ok(())
    }

    /// First a replica survives, and then the primary. It would refuse clients if commits of the workload were unconfirmed.
    async fn read_without_primary(&mut self) -> Result<()> {
        let replica = (self.release.primary().await? + 1) % self.release.size();
        services::reads_without_primary(&self.release, replica).await?;
        self.release.wait_until_healthy().await?;
        self.stop_and_check().await?;
        services::reads_without_primary(&self.release, self.release.primary().await?).await?;
        self.workload.resume();
        self.release.wait_until_healthy().await
    }

    async fn suspend(&self) -> Result<()> {
        let release = &self.release;
        release.set("suspend=true").await?;
        let has_stopped = async || {
            let pods =
                run("kubectl get pods --selector=app.kubernetes.io/component=database --output=name").await?;
            ensure!(pods.is_empty(), "{pods}");
            Ok(())
        };
        release.eventually(SETTLES, "no pod is left", has_stopped).await?;
        let refusal = release
            .set("suspend=false,replicas=5")
            .await
            .err()
            .context("it has resumed with other members")?;
        ensure!(refusal.to_string().contains("replicas must stay 3"), "{refusal}");
        release.upgrade("suspend=false").await
    }

    /// Follows the manual after the primary's host has fallen silent with a local volume. The only Kubernetes node cannot
    /// be lost, so the pod loses its network link instead.
    async fn lose_host(&self, lost: usize) -> Result<()> {
        let release = &self.release;
        let processes = self.processes(&[lost])?;
        let pid = processes.first().context("the pod has no process")?.pid;
        run(&format!("nsenter --target={pid} --net ip link set eth0 down")).await?;
        let has_moved = async || {
            ensure!(release.primary().await? != lost, "the old primary still answers");
            Ok(())
        };
        release.eventually(SETTLES, "another node takes over", has_moved).await?;
        self.workload.wait_for_progress(release, SETTLES).await?;
        let old_volume = release.volume(lost).await?;
        release.delete_claims(&[lost]).await?;
        run(&format!("kubectl delete pod {} --force", release.pod(lost))).await?;
        signal(&processes, Signal::KILL)?;
        let is_replaced = async || {
            ensure!(release.volume(lost).await? != old_volume, "the pod still has its old volume");
            release.admin(lost).await
        };
        release.eventually(SETTLES, "the server runs on a new volume", is_replaced).await.map(drop)
    }

    /// Scales from three nodes to five and back, with the primary among the removed nodes.
    async fn scale(&mut self) -> Result<()> {
        self.release.scale(5).await?;
        self.stop_and_check().await?;
        self.workload.resume();
        let version: String = self.release.admin(0).await?.row("SELECT @@version", STATEMENT_TIMEOUT).await?;
        // On MariaDB only three nodes vote, so a new one cannot lead.
        if !version.contains("MariaDB") {
            let pod = self.release.pod(4);
            self.release.xenoncli::<Value>(0, &format!("switchover {pod}")).await?;
            ensure!(self.release.primary().await? == 4, "{pod} is not the primary");
        }
        self.release.scale(3).await
    }

    /// Suspends the primary's container, so that the kubelet cannot restart it before another node takes over.
    async fn fail_over_without_api_server(&self, old: usize) -> Result<()> {
        let release = &self.release;
        run("scripts/kubernetes/apiserver kill").await?;
        let processes = self.processes(&[old])?;
        signal(&processes, Signal::STOP)?;
        let has_moved = async || {
            ensure!(release.primary().await? != old, "the old primary still answers");
            Ok(())
        };
        release.eventually(SETTLES, "another node takes over", has_moved).await?;
        signal(&processes, Signal::KILL)?;
        self.workload.wait_for_progress(release, SETTLES).await?;
        ensure!(run("kubectl get --raw=/readyz").await.is_err(), "the API server is still running");
        run("scripts/kubernetes/apiserver start").await.map(drop)
    }

    /// Installs a release with its own passwords from the archive, at a time when transfers were running.
    async fn restore_second_release(&mut self) -> Result<()> {
        let release = &self.release;
        let has_backup = async || {
            ensure!(
                !release.xenoncli::<Catalog>(0, "backup list").await?.backups.is_empty(),
                "the store is empty"
            );
            Ok(())
        };
        release.eventually(SETTLES, "the scheduled backup exists", has_backup).await?;
        // A whole second, because MariaDB logs no fractions.
        let time = Timestamp::from_second(Timestamp::now().as_second() + 2)?;
        let is_archived = async || {
            let catalog: Catalog = release.xenoncli(0, "backup list").await?;
            ensure!(catalog.covers(time.as_millisecond()), "{catalog:?}");
            Ok(())
        };
        release.eventually(SETTLES, &format!("{time} is restorable"), is_archived).await?;

        let mut values = self.values.clone();
        values["restore"] = json!({"from": values["backup"]["to"].take(), "until": time.to_string()});
        values["backup"]["to"] = json!("");
        let copy = Release::install("copy", CHART, &values).await?;
        self.stop_and_check().await?;
        for node in 0..copy.size() {
            let summary = self.workload.check_restored(&mut copy.admin(node).await?, time.into()).await?;
            println!("  {}: {summary}", copy.pod(node));
        }
        self.workload.resume();
        let mut sql = Sql::connect_to(copy.write_service, &copy.administrator).await?;
        // The restore can stop between the two phases of a transfer, and the status then asks for a decision.
        for (.., xid) in sql.rows::<(i64, i64, i64, String)>("XA RECOVER", STATEMENT_TIMEOUT).await? {
            sql.run(&format!("XA ROLLBACK '{xid}'"), STATEMENT_TIMEOUT).await?;
        }
        sql.run("CREATE DATABASE written_after_restore", STATEMENT_TIMEOUT).await?;
        copy.wait_until_healthy().await?;
        copy.uninstall().await
    }

    async fn lose_two_volumes(&mut self, lost: [usize; 2]) -> Result<()> {
        // A commit is acknowledged once two nodes have it, so the survivor is complete only if it has caught up.
        self.stop_and_check().await?;
        self.lose_volumes(&lost).await?;
        self.workload.resume();
        let release = &self.release;
        let begun = Instant::now();
        while begun.elapsed() < OBSERVATION {
            for node in 0..release.size() {
                let read_only: u8 =
                    release.admin(node).await?.row("SELECT @@read_only", STATEMENT_TIMEOUT).await?;
                ensure!(read_only == 1, "{} accepts writes\n{}", release.pod(node), release.describe().await);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let survivor = 3 - lost[0] - lost[1];
        release
            .xenoncli::<Value>(survivor, &format!("repair --confirm {}", release.pod(survivor)))
            .await
            .map(drop)
    }

    /// Kills the nodes without a handover, and waits until their servers run on new volumes.
    async fn lose_volumes(&self, nodes: &[usize]) -> Result<()> {
        let release = &self.release;
        let processes = self.processes(nodes)?;
        let mut old_volumes = Vec::new();
        for &node in nodes {
            old_volumes.push(release.volume(node).await?);
        }
        release.delete_claims(nodes).await?;
        signal(&processes, Signal::STOP)?;
        // The kubelet does not restart the containers of a pod that is being deleted.
        for &node in nodes {
            run(&format!("kubectl delete pod {} --wait=false", release.pod(node))).await?;
        }
        signal(&processes, Signal::KILL)?;
        for &node in nodes {
            let is_replaced = async || {
                ensure!(
                    !old_volumes.contains(&release.volume(node).await?),
                    "the pod still has its old volume"
                );
                release.admin(node).await
            };
            release.eventually(SETTLES, "the server runs on a new volume", is_replaced).await?;
        }
        Ok(())
    }

    fn processes(&self, nodes: &[usize]) -> Result<Vec<Process>> {
        Ok(nodes.iter().map(|node| self.release.processes(*node)).collect::<Result<Vec<_>>>()?.concat())
    }
}

/// Signals the processes that still exist. Killing a container's first process also kills the others.
fn signal(processes: &[Process], signal: Signal) -> Result<()> {
    let signalled = processes.iter().filter(|process| process.signal(signal).is_ok()).count();
    ensure!(signalled > 0, "the processes have already exited");
    Ok(())
}
