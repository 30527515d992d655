//! `xenoncli`: forms, shows and operates clusters.

use std::process::Termination;

fn main() -> impl Termination {
    xenon_cli::main()
}
