//! Runs a node's agent as process 1 of a new PID namespace.

use anyhow::{Context, Result, ensure};
use std::fs::{self, OpenOptions};
use std::process::{Command, Stdio};
use xenon_testkit::{LocalCluster, Process, Signal};
use xenon_tests::{HEALS, strike};

const NAMESPACES: [&str; 5] = ["--pid", "--fork", "--kill-child", "--mount-proc", "--propagation=private"];

/// Drops this namespace's copies of other tests' disks, which would keep them in use. Then it sets the boot ID and leaves
/// an orphan.
const ENTRY_POINT: &str = r#"
findmnt -rno SOURCE,TARGET | sed -n 's,^/dev/loop[0-9]* \(.*/xenon-.*\),\1,p' | xargs -r umount --lazy --no-mtab
mount --no-mtab --bind boot_id /proc/sys/kernel/random/boot_id || exit
(tail -f "$PWD/boot_id" >/dev/null &)
exec "$@"
"#;

/// Returns why this machine cannot create the namespaces.
pub(super) fn obstacle() -> Option<String> {
    let works =
        Command::new("unshare").args(NAMESPACES).arg("true").output().is_ok_and(|it| it.status.success());
    (!works).then(|| "PID namespaces need root and unshare".to_owned())
}

pub(super) struct Container<'a> {
    pub(super) cluster: &'a LocalCluster,
    pub(super) index: usize,
}

impl Container<'_> {
    pub(super) fn start(&self, boot_id: &str) -> Result<()> {
        let node = self.cluster.node(self.index)?;
        fs::write(node.dir.join("boot_id"), boot_id)?;
        self.cluster.spawn_agent(&self.cluster.bins().xenon, self.index, |agent| {
            let log = OpenOptions::new().append(true).open(node.agent_log())?;
            let mut command = Command::new("unshare");
            command.args(NAMESPACES).args(["sh", "-c", ENTRY_POINT, "sh"]);
            command.arg(agent.get_program()).args(agent.get_args()).current_dir(&node.dir);
            Ok(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?)
        })
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<()> {
        strike(self.xenon_process(true)?, signal).map(drop)
    }

    /// Returns the child of process 1 that does the agent's work.
    pub(super) fn agent(&self) -> Result<Process> {
        self.xenon_process(false)
    }

    fn xenon_process(&self, is_first: bool) -> Result<Process> {
        let matches = |process: &Process| {
            let status = fs::read_to_string(format!("/proc/{}/status", process.pid)).unwrap_or_default();
            status.lines().any(|line| line.starts_with("NSpid:") && line.ends_with("\t1") == is_first)
        };
        let processes = Process::with_argument("xenon", self.cluster.node(self.index)?.config().as_os_str());
        processes
            .into_iter()
            .filter(matches)
            .min_by_key(|it| it.start_ticks)
            .context("the container does not run")
    }

    pub(super) fn orphan(&self) -> Result<Process> {
        let file = self.cluster.node(self.index)?.dir.canonicalize()?.join("boot_id");
        Process::with_argument("tail", file.as_os_str()).pop().context("the orphan does not run")
    }

    pub(super) async fn kill(&self) -> Result<()> {
        self.signal(Signal::KILL)?;
        self.wait_for_exit().await.map(drop)
    }

    async fn wait_for_exit(&self) -> Result<String> {
        let exit = async || self.cluster.agent_exit(self.index);
        Ok(self.cluster.wait_until(HEALS, "the container ends", exit).await?.value)
    }

    pub(super) async fn wait_for_clean_exit(&self) -> Result<()> {
        let status = self.wait_for_exit().await?;
        let log = fs::read_to_string(self.cluster.node(self.index)?.server_log())?;
        let has_shut_down = log.lines().rev().take(4).any(|line| line.contains("Shutdown complete"));
        ensure!(
            status == "exit status: 0" && has_shut_down,
            "node{} did not stop cleanly ({status})\n{}",
            self.index + 1,
            self.cluster.diagnostics().await
        );
        Ok(())
    }
}
