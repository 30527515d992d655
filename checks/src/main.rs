//! Checks every model and mutant, and prints a table. Fails if a property is violated or a mutant is not caught.
//!
//! - `--deep` uses larger bounds, for at most half an hour per run. `--test` uses the bounds of `make test-all`.
//! - `--seconds N` sets the time limit of each search.
//! - `--trace` prints each mutant's counterexample.
//! - Any other argument selects the runs whose names contain it.

use std::process::ExitCode;
use std::time::Duration;
use xenon_checks::{Effort, Run, SearchResult, lease_runs, mutants, runs};

struct Options {
    effort: Effort,
    trace: bool,
    seconds: Option<u64>,
    name: String,
}

fn main() -> ExitCode {
    let mut options = Options { effort: Effort::Usual, trace: false, seconds: None, name: String::new() };
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--deep" => options.effort = Effort::Deep,
            "--test" => options.effort = Effort::Test,
            "--trace" => options.trace = true,
            "--seconds" => options.seconds = arguments.next().and_then(|seconds| seconds.parse().ok()),
            name => name.clone_into(&mut options.name),
        }
    }
    let mut code = ExitCode::SUCCESS;
    println!("{}", SearchResult::header());
    let elections = all(&options).into_iter().map(|run| run.check());
    let leases = lease_runs().into_iter().filter(|run| run.name.contains(&options.name)).map(|mut run| {
        run.limit = options.seconds.map_or(run.limit, Duration::from_secs);
        run.check()
    });
    for result in elections.chain(leases) {
        println!("{result}");
        if let (true, Some((_, trace))) = (options.trace, &result.counterexample) {
            println!("  {}", trace.join("\n  "));
        }
        if let Some(failure) = result.failure {
            eprintln!("{}: {failure}", result.name);
            code = ExitCode::FAILURE;
        }
    }
    code
}

fn all(options: &Options) -> Vec<Run> {
    let mut all = runs(options.effort);
    if options.effort == Effort::Usual {
        all.extend(mutants());
    }
    all.retain(|run| run.name.contains(&options.name));
    for run in &mut all {
        run.limit = options.seconds.map_or(run.limit, Duration::from_secs);
    }
    all
}
