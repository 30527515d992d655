//! Runs the commands of docs/install.md on three simulated hosts.

use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::Command;
use xenon_testkit::Executables;

fn set_up_three_hosts(basedir: &Path) -> Result<()> {
    let probe = Command::new("unshare").args(["--mount", "--net", "--pid", "--fork", "true"]).output();
    if !probe.is_ok_and(|probe| probe.status.success()) {
        xenon_skip::unsupported("simulated hosts need root and namespaces");
        return Ok(());
    }
    let status = Command::new(crate::root().join("packaging/test-hosts"))
        .env("XENON_BIN_DIR", Executables::find()?.xenon.parent().context("the directory of xenon")?)
        .env("MYSQL_BASEDIR", basedir)
        .status()?;
    ensure!(status.success(), "packaging/test-hosts: {status}");
    Ok(())
}

#[test]
fn one_command_on_each_host_makes_a_cluster() -> Result<()> {
    set_up_three_hosts(std::env::var_os("MYSQL_BASEDIR").unwrap_or_else(|| "/usr".into()).as_ref())
}

#[test]
fn nightly_one_command_on_each_host_makes_a_mariadb_cluster() -> Result<()> {
    let basedir = xenon_skip::require("mariadb");
    set_up_three_hosts(basedir.as_ref())
}
