//! The short chaos run. `make chaos` draws from all faults, for as long as it is asked to.

use anyhow::{Result, ensure};
use std::process::Command;
use xenon_testkit::{Flavor, Network, require_server};

#[test]
fn write_ports_stay_strictly_serializable_on_mariadb() -> Result<()> {
    if let Some(obstacle) = Network::obstacle() {
        xenon_skip::unsupported(obstacle);
        return Ok(());
    }
    require_server(Flavor::MariaDb)?;
    let status = Command::new(env!("CARGO_BIN_EXE_chaos"))
        .args(["--short", "--seed", "1", "--logs", concat!(env!("CARGO_TARGET_TMPDIR"), "/chaos")])
        .env("XENON_SERVER", "mariadb")
        .status()?;
    ensure!(status.success(), "chaos: {status}");
    Ok(())
}
