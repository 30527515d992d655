//! Works with the host's own programs: systemd, the user database and the firewall.

use crate::failure::{Failure, Outcome};
use crate::output::note;
use anyhow::{Context, Result, ensure};
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

/// The slowest command stops a server, for which its unit allows 900 s.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(960);
pub(super) const AGENT_UNIT: &str = "xenon.service";
/// Stopping this unit stops the agent, and then shuts mysqld down.
const SHUTDOWN_UNIT: &str = "xenon-mysqld.service";
/// Sockets come first, because they would start the service again.
const SERVER_UNITS: [&str; 5] =
    ["mariadb.socket", "mariadb-extra.socket", "mariadb.service", "mysql.service", "mysqld.service"];

/// Runs a program, and returns its standard output.
pub(super) async fn run(program: &str, arguments: &[&str]) -> Result<String> {
    let line = format!("{program} {}", arguments.join(" "));
    let mut command = tokio::process::Command::new(program);
    let output = xenon_host::output_within(command.args(arguments), COMMAND_TIMEOUT).await;
    let output = output.with_context(|| format!("cannot run {line}"))?;
    ensure!(output.status.success(), "{line} failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// A user and its group.
#[derive(Clone, Copy)]
pub(super) struct Owner {
    uid: u32,
    gid: u32,
}

impl Owner {
    pub(super) const ROOT: Self = Self { uid: 0, gid: 0 };

    /// Returns the user of xenon.service.
    pub(super) async fn of_server() -> Result<Self> {
        let id = async |option| -> Result<u32> {
            Ok(run("id", &[option, "mysql"]).await.context("create the system user mysql first")?.parse()?)
        };
        Ok(Self { uid: id("-u").await?, gid: id("-g").await? })
    }

    pub(super) fn take(self, path: &Path) -> Result<()> {
        std::os::unix::fs::chown(path, Some(self.uid), Some(self.gid))
            .with_context(|| format!("cannot change the owner of {}", path.display()))
    }

    /// Makes this user the owner of a directory. A missing one is created with `mode`.
    pub(super) fn take_dir(self, dir: &Path, mode: u32) -> Result<()> {
        if !dir.exists() {
            // A missing parent may be a disk that is not mounted.
            std::fs::create_dir(dir).with_context(|| format!("cannot create {}", dir.display()))?;
            std::fs::set_permissions(dir, PermissionsExt::from_mode(mode))?;
        }
        self.take(dir)
    }
}

/// An installed systemd unit that is not masked.
pub(super) struct Unit {
    pub(super) name: String,
    pub(super) runs_server: bool,
}

impl Unit {
    async fn find(name: &str) -> Result<Option<Self>> {
        let text = run("systemctl", &["show", "--property=Id,LoadState,ActiveState", name]).await?;
        let property = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)).unwrap_or_default();
        let runs_server = name.ends_with(".service") && property("ActiveState=") == "active";
        Ok((property("LoadState=") == "loaded")
            .then(|| Self { name: property("Id=").to_owned(), runs_server }))
    }

    /// Returns the units of the server's package, without their aliases.
    pub(super) async fn of_server() -> Result<Vec<Self>> {
        let mut units: Vec<Self> = Vec::new();
        for name in SERVER_UNITS {
            let unit =
                Self::find(name).await?.filter(|unit| units.iter().all(|known| known.name != unit.name));
            units.extend(unit);
        }
        Ok(units)
    }

    /// Stops the unit, and keeps reboots and package upgrades from starting it.
    pub(super) async fn retire(&self) -> Result<()> {
        run("systemctl", &["stop", &self.name]).await?;
        run("systemctl", &["disable", &self.name]).await?;
        match run("systemctl", &["mask", &self.name]).await {
            Ok(_) => note(&format!("stopped and masked {}", self.name)),
            // A unit file in /etc cannot be masked, but no package starts it either.
            Err(error) => note(&format!("stopped and disabled {}; {error:#}", self.name)),
        }
        Ok(())
    }
}

/// Unmasks the units of the server's package, and starts its service. Returns the name of that service, if there is one.
pub(super) async fn reinstate_server() -> Result<Option<String>> {
    super::take_over::release_units().await?;
    for name in SERVER_UNITS {
        run("systemctl", &["unmask", name]).await?;
    }
    let units = Unit::of_server().await?;
    let Some(service) = units.into_iter().find(|unit| unit.name.ends_with(".service")) else {
        return Ok(None);
    };
    run("systemctl", &["enable", "--now", &service.name]).await?;
    Ok(Some(service.name))
}

/// Stops the agent, and leaves mysqld running.
pub(super) async fn stop_agent() -> Result<()> {
    run("systemctl", &["stop", AGENT_UNIT]).await.map(drop)
}

/// Shuts mysqld down cleanly, and keeps the agent from starting at boot.
pub(super) async fn retire_agent() -> Result<()> {
    run("systemctl", &["stop", SHUTDOWN_UNIT]).await?;
    run("systemctl", &["disable", AGENT_UNIT]).await.map(drop)
}

/// Fails if the sandbox of xenon.service forbids writing to the directory. mysqld would only log that it aborts.
pub(super) async fn require_writable_for_agent(dir: &Path) -> Outcome {
    let text = run("systemctl", &["show", "--property=ProtectHome,ProtectSystem,ReadWritePaths", AGENT_UNIT])
        .await?;
    let property = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)).unwrap_or_default();
    let real = dir.ancestors().find_map(|dir| dir.canonicalize().ok()).unwrap_or_else(|| dir.to_owned());
    let is_below =
        |tops: &[&str]| tops.iter().any(|top| real.starts_with(top.trim_start_matches(['-', '+'])));
    let is_allowed = is_below(&property("ReadWritePaths=").split_whitespace().collect::<Vec<_>>());
    let setting = if property("ProtectHome=") == "yes" && is_below(&["/home", "/root", "/run/user"]) {
        "ProtectHome=no".to_owned()
    } else if property("ProtectSystem=") == "full" && is_below(&["/usr", "/etc", "/boot"]) && !is_allowed {
        format!("ReadWritePaths={}", real.display())
    } else {
        return Ok(());
    };
    Err(Failure::new(format!("{AGENT_UNIT} does not let mysqld write to {}", dir.display()))
        .hint(format!("set another datadir, or add {setting} below [Service] with: systemctl edit xenon")))
}

pub(super) async fn require_agent_unit() -> Outcome {
    let what = match Unit::find(AGENT_UNIT).await {
        Ok(Some(_)) => return Ok(()),
        Ok(None) => format!("{AGENT_UNIT} is masked or not installed"),
        Err(error) => format!("setup needs systemd: {error:#}"),
    };
    Err(Failure::new(what)
        .hint("install Xenon's package; without systemd, follow install/automation.md in the manual"))
}

pub(super) async fn start_agent() -> Outcome {
    run("systemctl", &["enable", "--now", AGENT_UNIT]).await.map_err(|error| {
        Failure::from(error).hint("find the cause with `journalctl -u xenon`, and repeat this command")
    })?;
    note(&format!("{AGENT_UNIT} is enabled and running"));
    Ok(())
}

pub(super) async fn open_firewall(sources: &[IpAddr], ports: [u16; 2]) -> Result<()> {
    let has_firewalld = run("firewall-cmd", &["--state"]).await.is_ok();
    if !has_firewalld && run("ufw", &["status"]).await.is_err() {
        note("found neither firewalld nor ufw, so no port was opened");
        return Ok(());
    }
    for source in sources.iter().filter(|source| !source.is_loopback()) {
        let family = if source.is_ipv4() { "ipv4" } else { "ipv6" };
        for port in ports {
            if has_firewalld {
                let rule = format!(
                    "--add-rich-rule=rule family={family} source address={source} port port={port} protocol=tcp accept"
                );
                // A reload would drop the operator's temporary rules.
                run("firewall-cmd", &[&rule]).await?;
                run("firewall-cmd", &["--permanent", &rule]).await?;
            } else {
                let rule = format!("allow proto tcp from {source} to any port {port}");
                run("ufw", &rule.split(' ').collect::<Vec<_>>()).await?;
            }
        }
    }
    note(&format!("opened ports {} and {} for the members", ports[0], ports[1]));
    Ok(())
}
