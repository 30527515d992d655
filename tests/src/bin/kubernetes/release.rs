//! An installed release of the Helm chart.

use crate::command::{run, run_with_file};
use anyhow::{Context, Result, bail, ensure};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fs;
use std::net::SocketAddr;
use std::time::Duration;
use xenon_testkit::{Account, Process, Sql};
use xenon_tests::STATEMENT_TIMEOUT;
use xenon_tests::workload::Deployment;

/// The bound for pods to start and catch up.
pub(crate) const SETTLES: Duration = Duration::from_secs(240);
pub(crate) const CHART: &str = "packaging/helm/xenon";
const MYSQL_PORT: u16 = 3306;

pub(crate) struct Release {
    pub(crate) name: &'static str,
    replicas: usize,
    pub(crate) administrator: Account,
    pub(crate) write_service: SocketAddr,
    pub(crate) read_service: SocketAddr,
}

impl Release {
    /// Runs `helm install`, and waits until the three pods are ready.
    pub(crate) async fn install(name: &'static str, chart: &str, values: &Value) -> Result<Self> {
        run_with_file(&format!("helm install {name} {chart} --values"), values).await?;
        let release = Self {
            name,
            replicas: 3,
            administrator: administrator(name).await?,
            write_service: address(&format!("service/{name}-xenon"), "spec.clusterIP").await?,
            read_service: address(&format!("service/{name}-xenon-read"), "spec.clusterIP").await?,
        };
        let ready = format!("kubectl wait --for=condition=Ready pod {}", release.pods(0..release.replicas));
        release.eventually(SETTLES, "the pods are ready", async || run(&ready).await).await?;
        Ok(release)
    }

    /// Changes values with `helm upgrade`, and returns the notes without waiting for the pods.
    pub(crate) async fn set(&self, assignments: &str) -> Result<String> {
        run(&format!("helm upgrade {} {CHART} --reuse-values --set {assignments}", self.name)).await
    }

    /// Changes values, and waits until the release is healthy again.
    pub(crate) async fn upgrade(&self, assignments: &str) -> Result<()> {
        self.set(assignments).await?;
        self.wait_for_rollout().await
    }

    /// Replaces every pod without changing a value.
    pub(crate) async fn restart(&self) -> Result<()> {
        run(&format!("kubectl rollout restart statefulset/{}-xenon", self.name)).await?;
        self.wait_for_rollout().await
    }

    pub(crate) async fn wait_for_rollout(&self) -> Result<()> {
        run(&format!("kubectl rollout status statefulset/{}-xenon --timeout=6m", self.name)).await?;
        self.wait_until_healthy().await
    }

    pub(crate) async fn scale(&mut self, replicas: usize) -> Result<()> {
        self.replicas = replicas;
        self.upgrade(&format!("replicas={replicas}")).await
    }

    pub(crate) async fn uninstall(self) -> Result<()> {
        run(&format!("helm uninstall {} --wait --cascade=foreground", self.name)).await.map(drop)
    }

    /// Waits until every pod is ready, and the status is HEALTHY with exactly these pods as members.
    pub(crate) async fn wait_until_healthy(&self) -> Result<()> {
        let pods = self.pods(0..self.replicas);
        self.eventually(SETTLES, "the release is healthy", async || {
            run(&format!("kubectl wait --for=condition=Ready pod {pods}")).await?;
            let status: Value = self.xenoncli(0, "status --check").await?;
            ensure!(
                status["nodes"].as_array().map(Vec::len) == Some(self.replicas),
                "wrong members: {status}"
            );
            Ok(())
        })
        .await
    }

    /// Runs `xenoncli` in a pod, and parses its JSON output.
    pub(crate) async fn xenoncli<T: DeserializeOwned>(&self, node: usize, arguments: &str) -> Result<T> {
        let output =
            run(&format!("kubectl exec {} -- xenoncli --output=json {arguments}", self.pod(node))).await?;
        serde_json::from_str(&output).with_context(|| format!("xenoncli {arguments}: {output}"))
    }

    pub(crate) fn pod(&self, node: usize) -> String {
        format!("{}-xenon-{node}", self.name)
    }

    fn pods(&self, nodes: impl Iterator<Item = usize>) -> String {
        nodes.map(|node| self.pod(node)).collect::<Vec<_>>().join(" ")
    }

    /// Deletes pods at the same time, and returns when the old ones are gone.
    pub(crate) async fn delete_pods(&self, nodes: &[usize]) -> Result<()> {
        run(&format!("kubectl delete pod {}", self.pods(nodes.iter().copied()))).await.map(drop)
    }

    /// Deletes the claims of these nodes. Kubernetes removes each claim once its pod is gone.
    pub(crate) async fn delete_claims(&self, nodes: &[usize]) -> Result<()> {
        for node in nodes {
            run(&format!("kubectl delete pvc data-{} --wait=false", self.pod(*node))).await?;
        }
        Ok(())
    }

    /// Returns the name of the volume that a node's claim is bound to.
    pub(crate) async fn volume(&self, node: usize) -> Result<String> {
        run(&format!("kubectl get pvc data-{} --output=jsonpath={{.spec.volumeName}}", self.pod(node))).await
    }

    /// Returns the processes of a pod's container.
    pub(crate) fn processes(&self, node: usize) -> Result<Vec<Process>> {
        let entries = fs::read_dir("/proc")?.flatten();
        let pids: Vec<i32> = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
        let is_in_pod = |pid: &i32| {
            let read = |file: &str| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
            read("root/etc/hostname").trim() == self.pod(node)
        };
        let processes: Vec<Process> = pids.into_iter().filter(is_in_pod).filter_map(Process::of).collect();
        ensure!(processes.len() >= 2, "{} does not run an agent and a server", self.pod(node));
        Ok(processes)
    }
}

impl Deployment for Release {
    fn client_addresses(&self) -> Vec<SocketAddr> {
        vec![self.write_service]
    }

    fn size(&self) -> usize {
        self.replicas
    }

    async fn primary(&self) -> Result<usize> {
        let mut sql = Sql::connect_to(self.write_service, &self.administrator).await?;
        let (host, read_only): (String, u8) =
            sql.row("SELECT @@hostname, @@read_only", STATEMENT_TIMEOUT).await?;
        match (0..self.replicas).find(|node| self.pod(*node) == host) {
            Some(node) if read_only == 0 => Ok(node),
            _ => bail!("the write Service leads to {host}, with read_only={read_only}"),
        }
    }

    async fn admin(&self, node: usize) -> Result<Sql> {
        Sql::connect_to(
            address(&format!("pod/{}", self.pod(node)), "status.podIP").await?,
            &self.administrator,
        )
        .await
    }

    async fn describe(&self) -> String {
        let statuses =
            (0..self.replicas).map(|node| format!("kubectl exec {} -- xenoncli status", self.pod(node)));
        let overview = ["kubectl get pods,pvc,jobs --output=wide", "kubectl events --types=Warning"];
        let mut text = String::new();
        for line in overview.map(str::to_owned).into_iter().chain(statuses) {
            text += &format!("$ {line}\n{}\n", run(&line).await.unwrap_or_else(|error| error.to_string()));
        }
        text
    }
}

/// Returns the administrator's login from the Secret of a release.
pub(crate) async fn administrator(release: &str) -> Result<Account> {
    let password = secret_value(&format!("{release}-xenon"), "admin-password").await?;
    Ok(Account { user: "admin".to_owned(), password })
}

pub(crate) async fn secret_value(secret: &str, key: &str) -> Result<String> {
    // Tabs keep the template in one word.
    run(&format!("kubectl get secret {secret} --template={{{{index\t.data\t`{key}`|base64decode}}}}")).await
}

/// Returns the MySQL port at the IP address in a field of a Kubernetes object.
async fn address(object: &str, field: &str) -> Result<SocketAddr> {
    let ip = run(&format!("kubectl get {object} --output=jsonpath={{.{field}}}")).await?;
    Ok(SocketAddr::new(ip.parse().with_context(|| format!("{object} has no address"))?, MYSQL_PORT))
}
