//! Takes over what the server's own unit did. xenon-host.service runs this as root whenever the agent starts.
//!
//! An adopted server stays in its former unit until its first restart. That unit would then delete the directory of the
//! socket, and start a second mysqld after a crash, a reboot or an upgrade of its package.

use super::package_hooks::server_options;
use super::server::Server;
use super::system::{AGENT_UNIT, Owner, Unit, run};
use super::{apparmor, files, local_login};
use crate::failure::Outcome;
use crate::output::note;
use crate::session;
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use xenon_config::{Config, DEFAULT_PATH};
use xenon_host::units::{UNIT_OVERRIDES, override_file, owning_service};
use xenon_mysqld::{Defaults, pid_in_data_dir, recorded_data_dir};

/// At shutdown, the agent must hand over before that unit stops mysqld.
const OVERRIDE: &str = "# Xenon's agent starts this server. xenon-host.service wrote this file.\n\
     [Unit]\nConditionPathExists=!/etc/xenon/xenon.json\nBefore=xenon.service\n\n\
     [Service]\nRestart=no\nRuntimeDirectoryPreserve=yes\n";
const LIMITS_FILE: &str = "/etc/systemd/system/xenon.service.d/10-server-limits.conf";
/// A core dump of the agent would contain passwords, so that limit is not among them.
const LIMITS: [&str; 3] = ["LimitNOFILE", "LimitMEMLOCK", "LimitNPROC"];

pub(super) async fn run_for_agent() -> Outcome {
    let config = session::configuration(Path::new(DEFAULT_PATH))?;
    if config.raft.witness || config.mysql.monitor_disabled {
        return Ok(release_units().await?);
    }
    let options = server_options(&config)?;
    let defaults = Defaults::of(&options).context("the server cannot read its option file")?;
    let packaged = Server::find(None, None).await.ok().map(|server| server.data_dir);
    let data_dir = defaults.data_dir().or_else(|| recorded_data_dir(&options)).or_else(|| packaged.clone());
    let data_dir = data_dir.context("the server's option file names no datadir")?;

    let mut units = Vec::from_iter(unit_running_on(&data_dir).await?);
    // The package's unit may serve another instance on this host.
    if packaged.is_some_and(|packaged| packaged == data_dir) {
        let of_package = Unit::of_server().await?.into_iter().map(|unit| unit.name);
        units.extend(of_package.filter(|name| name.ends_with(".service")));
    }
    units.dedup();
    for unit in &units {
        inherit_limits(unit).await?;
        restrain(unit).await?;
    }
    apparmor::extend_profile(&data_dir, &defaults).await?;
    update_login(&config)
}

fn update_login(config: &Config) -> Outcome {
    if Path::new(local_login::LOCAL_LOGIN).exists() { local_login::install(config) } else { Ok(()) }
}

/// Returns the service whose main process is the server on this directory.
async fn unit_running_on(data_dir: &Path) -> Result<Option<String>> {
    let Some(pid) = pid_in_data_dir(data_dir) else { return Ok(None) };
    let Some(unit) = owning_service(pid).filter(|unit| unit != AGENT_UNIT) else { return Ok(None) };
    // A server that somebody has started by hand is in the control group of their session or of cron.
    let main = run("systemctl", &["show", "--property=MainPID", "--value", &unit]).await?;
    let is_server = main == pid.to_string() || xenon_host::units::is_server_unit(&unit);
    Ok(is_server.then_some(unit))
}

async fn restrain(unit: &str) -> Result<()> {
    let file = override_file(unit);
    if file.exists() {
        return Ok(());
    }
    files::write(&file, OVERRIDE, Owner::ROOT, 0o644)
        .with_context(|| format!("cannot write {}", file.display()))?;
    run("systemctl", &["daemon-reload"]).await?;
    note(&format!("{unit} no longer starts mysqld, and keeps its runtime directory"));
    Ok(())
}

/// Lets the units start their server again.
pub(super) async fn release_units() -> Result<()> {
    let entries = std::fs::read_dir(UNIT_OVERRIDES).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| Some(entry.file_name().to_str()?.strip_suffix(".d")?.to_owned()));
    let files: Vec<PathBuf> = names.map(|unit| override_file(&unit)).filter(|file| file.exists()).collect();
    for file in &files {
        std::fs::remove_file(file).with_context(|| format!("cannot remove {}", file.display()))?;
    }
    if !files.is_empty() {
        run("systemctl", &["daemon-reload"]).await?;
    }
    Ok(())
}

/// Gives xenon.service those limits of `unit` that are higher than its own, because mysqld inherits them.
pub(super) async fn inherit_limits(unit: &str) -> Result<()> {
    let mut lines = String::new();
    for name in LIMITS {
        let property = format!("--property={name}");
        let theirs = run("systemctl", &["show", &property, "--value", unit]).await?;
        let own = run("systemctl", &["show", &property, "--value", AGENT_UNIT]).await?;
        // systemd prints "infinity" or a number.
        let size = |limit: &str| limit.parse().unwrap_or(u64::MAX);
        if !theirs.is_empty() && size(&theirs) > size(&own) {
            lines += &format!("{name}={theirs}\n");
        }
    }
    // The administrator may have lowered a limit since.
    if lines.is_empty() || Path::new(LIMITS_FILE).exists() {
        return Ok(());
    }
    let text = format!("# The limits that {unit} gave mysqld.\n[Service]\n{lines}");
    files::write(Path::new(LIMITS_FILE), &text, Owner::ROOT, 0o644)
        .with_context(|| format!("cannot write {LIMITS_FILE}"))?;
    note(&format!("wrote {LIMITS_FILE}"));
    run("systemctl", &["daemon-reload"]).await.map(drop)
}
