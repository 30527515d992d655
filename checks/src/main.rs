//! Checks every model and mutant, and prints a table. Fails if a property is violated or a mutant is not caught.
//!
//! - `--deep` uses larger bounds, for at most half an hour per run. `--test` uses the bounds of `make test`.
//! - `--seconds N` sets the time limit of each search.
//! - `--trace` prints each mutant's counterexample.
//! - Any other argument selects the runs whose names contain it.

use std::process::ExitCode;
use std::time::Duration;
use xenon_checks::{Effort, Finding, Run, mutants, runs};

struct Asked {
    effort: Effort,
    trace: bool,
    seconds: Option<u64>,
    name: String,
}

fn main() -> ExitCode {
    let mut asked = Asked { effort: Effort::Usual, trace: false, seconds: None, name: String::new() };
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--deep" => asked.effort = Effort::Deep,
            "--test" => asked.effort = Effort::Test,
            "--trace" => asked.trace = true,
            "--seconds" => asked.seconds = arguments.next().and_then(|seconds| seconds.parse().ok()),
            name => name.clone_into(&mut asked.name),
        }
    }
    let mut code = ExitCode::SUCCESS;
    println!("{}", Finding::header());
    for run in all(&asked) {
        let finding = run.check();
        println!("{finding}");
        if let (true, Some((_, way))) = (asked.trace, &finding.counterexample) {
            println!("  {}", way.join("\n  "));
        }
        if let Some(wrong) = finding.wrong {
            eprintln!("{}: {wrong}", finding.name);
            code = ExitCode::FAILURE;
        }
    }
    code
}

fn all(asked: &Asked) -> Vec<Run> {
    let mut all = runs(asked.effort);
    if asked.effort == Effort::Usual {
        all.extend(mutants());
    }
    all.retain(|run| run.name.contains(&asked.name));
    for run in &mut all {
        run.limit = asked.seconds.map_or(run.limit, Duration::from_secs);
    }
    all
}
