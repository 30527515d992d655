//! Runs the console blocks of the quick start on a playground, and checks their output.

use anyhow::{Context, Result};
use std::path::Path;
use xenon_testkit::Flavor;
use xenon_tests::manual::example::{Example, is_read_only};
use xenon_tests::manual::markdown::CommandLine;
use xenon_tests::manual::{QUICK_START, quick_start_commands, shell};

fn follow_page(run_script: impl Fn(&str) -> Result<String>) -> Result<()> {
    // Each command gets a new shell, which first repeats the page's `cd` and `export` lines.
    let mut setup = String::new();
    for CommandLine { line, text, output } in quick_start_commands()? {
        if text.starts_with("cd ") || text.starts_with("export ") {
            // These lines precede every later command, whose output must not include their notes.
            setup += &format!("{{ {text}; }} 2>/dev/null\n");
            continue;
        }
        let run = |command: &str| run_script(&format!("{setup}{command}"));
        let settle = || shell::wait_until_healthy(|command| run(command).ok());
        if text.starts_with("xenoncli switchover") {
            // Any node can win the first election, and the page switches over from node1.
            settle()?;
            run("xenoncli raft trytoleader")?;
        }
        if !setup.is_empty() && !is_read_only(&text) {
            settle()?;
        }
        let example = Example { page: QUICK_START.to_owned(), line, output };
        let actual = example.check(&text, || run(&text)).with_context(|| text.clone())?;
        println!("\n== line {line}: {text}\n{actual}");
    }
    Ok(())
}

#[test]
fn prints_the_documented_output() -> Result<()> {
    let options = xenon_tests::options_of(Flavor::MySql, 3)?;
    // The playground is created below the home directory. Only the cache is shared with the real one.
    let home = tempfile::tempdir()?;
    let cache = std::env::var_os("XENON_CACHE")
        .or_else(|| Some(Path::new(&std::env::var_os("HOME")?).join(".cache/xenon").into_os_string()));
    let run = |script: &str| {
        let mut shell = shell::bash(script, home.path(), &options.bins.xenoncli, &options.base.dir)?;
        shell.envs(cache.iter().map(|cache| ("XENON_CACHE", cache)));
        shell::output(shell)
    };
    follow_page(run).inspect_err(|_| println!("cleanup: {:?}", run("xenoncli playground stop --remove")))
}
