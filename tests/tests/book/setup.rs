//! Runs the commands of the manual on hosts with systemd. `make test-hosts` takes further steps.

use anyhow::{Context, Result, ensure};
use std::process::Command;
use xenon_testkit::Executables;

#[test]
fn one_command_on_each_host_makes_a_cluster() -> Result<()> {
    let probe = Command::new("unshare").args(["--mount", "--net", "--pid", "--fork", "true"]).output();
    if !probe.is_ok_and(|probe| probe.status.success()) {
        xenon_skip::unsupported("the hosts need root and namespaces");
        return Ok(());
    }
    let status = Command::new(xenon_tests::manual::root().join("scripts/hosts/run"))
        .args([env!("CARGO_BIN_EXE_hosts"), "repeated-setup", "rotation"])
        .env("XENON_BIN_DIR", Executables::find()?.xenon.parent().context("the directory of xenon")?)
        .env("XENON_DEBIAN_ROOT", xenon_skip::require("debian-root"))
        .status()?;
    ensure!(status.success(), "scripts/hosts/run: {status}");
    Ok(())
}
