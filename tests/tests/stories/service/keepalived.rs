//! The real keepalived with docs/samples/keepalived.conf on every host, its addresses put in.

use super::ADDRESS_TIMEOUT;
use anyhow::{Context, Result, ensure};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use xenon_address::Routes;
use xenon_testkit::{Network, Node, Sql};
use xenon_tests::Story;

/// What it moves; the agents know nothing of it.
const KEPT: &str = "10.77.0.200";
const PROGRAM: &str = "/usr/sbin/keepalived";
/// Ends it when its own input ends: with this process at the latest, in whatever way that goes.
const UNTIL_INPUT_ENDS: &str = r#""$@" </dev/null & read -r end; kill $!; wait"#;

pub(crate) struct Keepalived {
    hosts: Vec<(Child, PathBuf)>,
}

impl Keepalived {
    /// `None` when it is not installed.
    pub(crate) fn start(story: &Story, network: &Network) -> Result<Option<Self>> {
        if !xenon_skip::has("keepalived") || !xenon_skip::has("curl") {
            return Ok(None);
        }
        let mut started = Self { hosts: Vec::new() };
        for (host, node) in story.cluster.nodes().iter().enumerate() {
            let file = config(node)?;
            // What it does not understand it tells, and goes on without. Some versions end this check with a signal to their own
            // process group.
            let mut check = Command::new(PROGRAM);
            check.args(["--config-test", "--log-console", "--use-file"]).arg(&file).process_group(0);
            let told = network.within(host, || Ok(check.output()?))?;
            let told = [told.stdout, told.stderr].concat();
            ensure!(told.is_empty(), "keepalived.conf: {}", String::from_utf8_lossy(&told));

            let log = node.dir.join("keepalived.log");
            let into = std::fs::File::create(&log)?;
            let mut command = Command::new("sh");
            command.args(["-c", UNTIL_INPUT_ENDS, "sh", PROGRAM, "--dont-fork", "--vrrp", "--log-console"]);
            command.arg("--log-detail").arg("--use-file").arg(&file);
            command.arg("--pid").arg(node.dir.join("keepalived.pid"));
            command.arg("--vrrp_pid").arg(node.dir.join("vrrp.pid"));
            command.stdin(Stdio::piped()).stdout(into.try_clone()?).stderr(into).process_group(0);
            started.hosts.push((network.within(host, || Ok(command.spawn()?))?, log));
        }
        Ok(Some(started))
    }

    /// Waits until this host has the address, no other one has it, and a client there can write.
    pub(crate) async fn is_at(&self, story: &Story, network: &Network, host: usize) -> Result<()> {
        let begun = Instant::now();
        let mut at = story.cluster.node(host)?;
        at.address = KEPT.parse()?;
        let what =
            format!("keepalived has the address at node{} alone, and a client can write there", host + 1);
        let served = async || {
            if holders(network, story.cluster.nodes().len()).ok()? != [host] {
                return None;
            }
            let mut sql = Sql::connect(&at, &story.cluster.accounts().app).await.ok()?;
            let asked = sql.row::<(u32, u8)>("SELECT @@server_id, @@read_only", Duration::from_secs(1));
            (asked.await.ok()? == (at.server_id, 0)).then_some(())
        };
        let waited = story.cluster.wait_until(ADDRESS_TIMEOUT, &what, served).await;
        println!("{what}: after {:.0} ms", begun.elapsed().as_secs_f64() * 1e3);
        waited.map(drop).with_context(|| self.logs())
    }

    fn logs(&self) -> String {
        let log = |(_, log): &(Child, PathBuf)| {
            format!("{}:\n{}\n", log.display(), std::fs::read_to_string(log).unwrap_or_default())
        };
        self.hosts.iter().map(log).collect()
    }
}

impl Drop for Keepalived {
    fn drop(&mut self) {
        for (child, _) in &mut self.hosts {
            drop(child.stdin.take());
        }
        for (child, _) in &mut self.hosts {
            let _ = child.wait();
        }
    }
}

/// Hosts that have the address.
fn holders(network: &Network, hosts: usize) -> Result<Vec<usize>> {
    let kept: std::net::IpAddr = KEPT.parse()?;
    let mut holders = Vec::new();
    for host in 0..hosts {
        let held = network.within(host, || Ok(Routes::open()?.addresses()?))?;
        if held.iter().any(|held| held.service.ip == kept) {
            holders.push(host);
        }
    }
    Ok(holders)
}

/// The sample, with nothing changed but where things are. The hosts' interface is called as in the sample.
fn config(node: &Node) -> Result<PathBuf> {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("the workspace's directory")?;
    let mut text = std::fs::read_to_string(workspace.join("docs/samples/keepalived.conf"))?;
    for (from, to) in [
        ("http://127.0.0.1:6060/", format!("http://{}/", node.http())),
        ("    192.168.0.100/", format!("    {KEPT}/")),
    ] {
        ensure!(text.matches(from).count() == 1, "the sample does not have {from:?} once");
        text = text.replace(from, &to);
    }
    let file = node.dir.join("keepalived.conf");
    std::fs::write(&file, text)?;
    Ok(file)
}
