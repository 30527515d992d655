//! `xenon`: the agent beside every mysqld.

use std::process::ExitCode;

fn main() -> ExitCode {
    xenon_agent::main()
}
