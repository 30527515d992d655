//! The simulator's command line.
//!
//! ```text
//! sim [--seeds N] [--from S] [--nodes N] [--server mariadb] [--mutant NAME] [--keep-going]   many seeds; N = 0: until stopped
//! sim --seed S [--nodes N] [--log] [--messages] [--shrink] [--mutant NAME]  one seed
//! sim --schedule FILE [--log] [--messages] [--shrink] [--mutant NAME]       one schedule
//! sim --soak MINUTES [--from S] [--mutant NAME]                             faults where they have been least
//! sim --scale [--nodes N]                                                   how elections grow with the nodes
//! ```

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use xenon_sim::{
    Batch, Constraints, LogOptions, Outcome, SIZES, Schedule, Soak, Subject, run, scale, schedule_of, shrink,
};

/// Runs are dominated by small allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "\
sim [--seeds N] [--from SEED] [--nodes N] [--server mysql|mariadb] [--sites|--import] [--disaster] [--threads N] [--mutant NAME] [--keep-going]
    runs many seeds; --seeds 0: until stopped. Ends at the first failure unless told to keep going. Without --server
    some clusters have MySQL servers, others MariaDB's. With --sites every cluster has two sites,
    with --import it begins with an import, and with --disaster any number of hosts is lost for good.
sim --seed SEED | --schedule FILE  [--nodes N] [--server mysql|mariadb] [--sites|--import] [--disaster] [--log] [--messages] [--shrink] [--mutant NAME]
    runs one of them; --log prints every event, --shrink the shortest schedule that still fails.
sim --soak MINUTES [--from SEED] [--server mysql|mariadb] [--threads N] [--mutant NAME]
    puts each fault where its kind has been least; ends at the first failure, and shortens its schedule.
sim --scale [--nodes N]
    how long elections take, and how many messages, from 3 to 511 nodes.";

/// Like `println!`, but exits quietly on a closed pipe (`sim … | head`).
macro_rules! say {
    ($($words:tt)*) => {
        if writeln!(std::io::stdout(), $($words)*).is_err() {
            std::process::exit(0);
        }
    };
}

/// Lines of the log that a failure shows.
const LAST_LINES: usize = 40;

struct Arguments {
    seeds: u64,
    from: u64,
    seed: Option<u64>,
    schedule: Option<PathBuf>,
    wanted: Constraints,
    threads: usize,
    subject: Subject,
    view: LogOptions,
    shrink: bool,
    keep_going: bool,
    scale: bool,
    soak_minutes: Option<u64>,
}

fn main() -> ExitCode {
    let arguments = match arguments() {
        Ok(arguments) => arguments,
        Err(problem) => {
            eprintln!("{problem}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    if arguments.scale {
        return scales(arguments.wanted.nodes);
    }
    if let Some(minutes) = arguments.soak_minutes {
        return soak(minutes, &arguments);
    }
    let schedule = match (&arguments.schedule, arguments.seed) {
        (Some(path), _) => match read(path) {
            Ok(schedule) => Some(schedule),
            Err(problem) => {
                eprintln!("{}: {problem}", path.display());
                return ExitCode::from(2);
            }
        },
        (None, Some(seed)) => Some(schedule_of(seed, arguments.wanted)),
        (None, None) => None,
    };
    match schedule {
        Some(schedule) => run_one(&schedule, &arguments, arguments.shrink),
        None => run_batch(&arguments),
    }
}

fn soak(minutes: u64, arguments: &Arguments) -> ExitCode {
    let soak = Soak {
        lasts: Duration::from_secs(minutes.saturating_mul(60)),
        from: arguments.from,
        wanted: arguments.wanted,
        subject: arguments.subject,
        threads: arguments.threads,
    };
    let Some(failure) = soak.run(&|line| say!("{line}")) else { return ExitCode::SUCCESS };
    say!(
        "\n{}\n\nthe same schedule again (keep it in a file for sim --schedule), shortened:\n",
        failure.broken
    );
    run_one(&failure.schedule, arguments, true)
}

/// Prints the cost of elections by cluster size.
fn scales(nodes: Option<usize>) -> ExitCode {
    say!("| nodes | forming ms | messages | failover ms | messages | idle messages / s |");
    say!("|------:|-----------:|---------:|------------:|---------:|------------------:|");
    let sizes = nodes.map_or(SIZES.to_vec(), |nodes| vec![nodes]);
    sizes.into_iter().for_each(|nodes| say!("{}", scale(nodes)));
    ExitCode::SUCCESS
}

fn read(path: &PathBuf) -> Result<Schedule, String> {
    std::fs::read_to_string(path).map_err(|error| error.to_string())?.parse()
}

fn run_one(schedule: &Schedule, arguments: &Arguments, shorten: bool) -> ExitCode {
    say!("{schedule}");
    let outcome = run(schedule, arguments.subject, LogOptions { log: true, ..arguments.view });
    if arguments.view.log {
        outcome.lines.iter().for_each(|line| say!("{line}"));
        say!();
    }
    let code = print_outcome(&outcome, !arguments.view.log);
    if shorten && outcome.violation.is_some() {
        let shortest = shrink(schedule, arguments.subject);
        say!("\nthe shortest that still fails so:\n\n{shortest}");
        print_outcome(
            &run(&shortest, arguments.subject, LogOptions { log: true, ..LogOptions::default() }),
            true,
        );
    }
    code
}

fn print_outcome(outcome: &Outcome, with_lines: bool) -> ExitCode {
    let Some(violation) = &outcome.violation else {
        say!(
            "clean: {} elections, {} writes acknowledged, {} messages, {:.1} virtual seconds",
            outcome.elections,
            outcome.acknowledged,
            outcome.messages,
            outcome.took_us as f64 / 1e6
        );
        return ExitCode::SUCCESS;
    };
    if with_lines {
        let from = outcome.lines.len().saturating_sub(LAST_LINES);
        outcome.lines.iter().skip(from).for_each(|line| say!("{line}"));
        say!();
    }
    say!("{} is broken: {}", violation.invariant, violation.message);
    ExitCode::FAILURE
}

fn run_batch(arguments: &Arguments) -> ExitCode {
    let batch = Batch {
        from: arguments.from,
        count: arguments.seeds,
        wanted: arguments.wanted,
        subject: arguments.subject,
        stops_at_failure: !arguments.keep_going,
        threads: arguments.threads,
    };
    let summary = batch.run(&|line| say!("{line}"));
    let Some((seed, _)) = summary.failures.first() else { return ExitCode::SUCCESS };
    say!("\nseed {seed} again, shortened (sim --seed {seed} --log shows all of it):\n");
    run_one(&schedule_of(*seed, arguments.wanted), arguments, true)
}

fn arguments() -> Result<Arguments, String> {
    let mut arguments = Arguments {
        seeds: 1_000,
        from: 1,
        seed: None,
        schedule: None,
        wanted: Constraints::default(),
        threads: 0,
        subject: Subject::real(),
        view: LogOptions::default(),
        shrink: false,
        keep_going: false,
        scale: false,
        soak_minutes: None,
    };
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or_else(|| format!("{word} wants a value"));
        let number = |text: String| text.parse::<u64>().map_err(|_| format!("{text:?} is no number"));
        match word.as_str() {
            "--seeds" => arguments.seeds = number(value()?)?,
            "--from" => arguments.from = number(value()?)?,
            "--seed" => arguments.seed = Some(number(value()?)?),
            "--schedule" => arguments.schedule = Some(PathBuf::from(value()?)),
            "--nodes" => arguments.wanted.nodes = usize::try_from(number(value()?)?).ok(),
            "--server" => arguments.wanted.mariadb = Some(is_mariadb(&value()?)?),
            "--import" => arguments.wanted.import = true,
            "--disaster" => arguments.wanted.disaster = true,
            "--sites" => arguments.wanted.sites = true,
            "--threads" => arguments.threads = usize::try_from(number(value()?)?).unwrap_or(0),
            "--mutant" => arguments.subject = mutant(&value()?)?,
            "--soak" => arguments.soak_minutes = Some(number(value()?)?),
            "--scale" => arguments.scale = true,
            "--log" => arguments.view.log = true,
            "--messages" => arguments.view = LogOptions { log: true, messages: true },
            "--shrink" => arguments.shrink = true,
            "--keep-going" => arguments.keep_going = true,
            _ => return Err(format!("{word:?} is not understood")),
        }
    }
    Ok(arguments)
}

fn is_mariadb(server: &str) -> Result<bool, String> {
    match server {
        "mariadb" => Ok(true),
        "mysql" => Ok(false),
        _ => Err(format!("{server:?} is no server: mysql or mariadb")),
    }
}

fn mutant(name: &str) -> Result<Subject, String> {
    let known = Subject::mutants();
    let found = known.iter().find(|(known, _)| *known == name).map(|(_, subject)| *subject);
    found.ok_or_else(|| {
        let names: Vec<_> = known.iter().map(|(name, _)| *name).collect();
        format!("no mutant is called {name:?}; there are {}", names.join(", "))
    })
}
