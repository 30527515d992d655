//! Checks that a test runs every command in the manual and in `--help`, or that `NOT_RUN` gives a reason.

use crate::story;
use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use xenon_testkit::Executables;
use xenon_tests::manual::markdown::{Document, Invocation, documents};
use xenon_tests::manual::quick_start_commands;

/// Prefixes of the commands that these tests do not run, each with the reason.
const NOT_RUN: &[(&str, &str)] = &[
    (
        "apt ",
        "changes this machine: packaging/test installs, upgrades and removes the package in a root of its own",
    ),
    ("cargo ", "is how these tests are run"),
    (
        "chmod ",
        "of /etc/xenon/xenon.json, which is this host's own: stories keep theirs at 0600, and the agent says when one is open to others",
    ),
    ("chown ", "needs the user that the package makes: packaging/test looks at the owners"),
    ("export PATH", "is for a person's shell; tests name their programs"),
    ("export MYSQL_BASEDIR", "make test sets it in the same way"),
    ("docker ", "needs a container engine; the manual says that the image recipe is not tested"),
    ("helm ", "needs Kubernetes: make test-kubernetes installs and upgrades the chart"),
    ("base64 ", "only decodes the output of kubectl"),
    ("kubectl ", "needs Kubernetes"),
    (
        "make ",
        "builds and tests this project itself; that a target is there is checked with the command line",
    ),
    ("openssl ", "only generates a random string"),
    (
        "setcap ",
        "changes the rights of the installed program: packaging/test-systemd looks at what the unit gives",
    ),
    ("xenoncli setup", "changes the host: make test-hosts runs the manual's commands"),
    ("dnf upgrade", "no RPM-based distribution is available to the tests"),
    ("xenoncli uninstall", "changes the host: make test-hosts runs it"),
    ("mysql --defaults-file=/etc/xenon/admin.cnf", "make test-hosts runs it"),
    ("echo SHUTDOWN;", "only writes the init file of the next command"),
    (
        "mysqld --defaults-file=/etc/mysql/my.cnf --upgrade=MINIMAL",
        "needs a failed upgrade: tests/tests/stories/sites.rs runs it when its crash has caused one",
    ),
    ("ssh ", "needs another host"),
    ("xenoncli playground --server mariadb", "tests/tests/stories/mariadb.rs runs one at night"),
    ("systemctl ", "needs systemd: packaging/test-systemd runs the unit below a real one"),
    ("xenoncli init --from-mha", "crates/xenon/tests/commands/init.rs runs it"),
    ("xenon -c /etc/xenon/xenon.json --stop-mysqld", "tests/tests/stories/host_setup.rs runs it"),
    (
        "xenoncli doctor --verbose",
        "shows TLS findings there, which tests/tests/stories/verified_tls.rs checks",
    ),
    ("xenoncli rotate", "tests/tests/stories/rotate.rs runs it"),
    ("xenoncli cluster compare", "tests/tests/stories/comparison.rs runs it"),
    ("xenoncli cluster resize", "tests/tests/stories/resize.rs runs it"),
    ("xenon --check", "crates/xenon/tests/commands/agent/check.rs runs it"),
    ("xenoncli restore --cancel", "crates/xenon/tests/commands/repair.rs runs it"),
    (
        "xenoncli rebuild --method xtrabackup",
        "tests/tests/stories/rebuild_streams.rs runs it with a stand-in for the tool",
    ),
    (
        "xenoncli rebuild --force",
        "is for a disk that is gone for good: tests/tests/stories/mount_point.rs takes the disk away",
    ),
    ("xenoncli backup now", "needs a backup store: tests/tests/stories/recovery/retention.rs runs it"),
    ("xenoncli backup list", "needs a backup store: tests/tests/stories/recovery.rs runs it"),
    ("xenoncli backup log --since", "needs a backup store: tests/tests/stories/recovery.rs runs it"),
    (
        "xenoncli backup dump --table shop.orders",
        "needs a backup store: tests/tests/stories/replay.rs runs it",
    ),
    ("xenoncli backup prune", "needs a backup store: tests/tests/stories/recovery/ownership.rs runs it"),
    ("xenoncli backup take-over", "needs two clusters: tests/tests/stories/recovery/ownership.rs runs it"),
    ("xenoncli backup open", "needs a backup store: tests/tests/stories/replay.rs runs it"),
    ("xenoncli backup extract", "needs a backup store: tests/tests/stories/replay.rs runs it"),
    ("xenoncli backup drill", "needs a backup store: tests/tests/stories/replay.rs runs it"),
    ("xenoncli restore --from s3://", "needs a backup store: tests/tests/stories/recovery.rs runs it"),
    ("xenoncli adopt", "needs servers without agents: tests/tests/stories/adoption.rs runs it"),
    ("xenoncli import", "needs a server without an agent: tests/tests/stories/import.rs runs it"),
    ("xenoncli site", "needs two sites: tests/tests/stories/sites.rs runs it"),
    ("xenoncli rolling upgrade --site", "needs two sites: tests/tests/stories/series_upgrade.rs runs it"),
    ("xenoncli switchover --site", "needs two sites: tests/tests/stories/sites.rs runs it"),
    ("xenoncli playground --sites", "tests/tests/stories/playground.rs runs it"),
    ("xenoncli playground --outside", "tests/tests/stories/playground.rs runs it"),
    ("xenoncli playground --nodes", "tests/tests/stories/playground.rs runs it"),
    ("xenoncli playground stop --remove", "tests/tests/stories/playground.rs runs it"),
];

/// Programs whose commands are also checked in inline code.
const PROGRAMS: &[&str] = &[
    "apt",
    "cargo",
    "chmod",
    "curl",
    "docker",
    "haproxy",
    "kill",
    "kubectl",
    "make",
    "mysqlbinlog",
    "openssl",
    "rm",
    "setcap",
    "ssh",
    "systemctl",
    "systemd-analyze",
    "xenon",
    "xenoncli",
];

/// The identity of an abbreviated command: its program, subcommands and option names.
#[derive(Debug, PartialEq, Eq)]
struct Key {
    names: Vec<String>,
    options: BTreeSet<String>,
}

impl Key {
    fn of(words: &[String]) -> Self {
        let option = |word: &String| word.starts_with('-');
        // Global options do not distinguish commands.
        let is_global = |word: &String| ["-c", "-o", "--output"].contains(&word.as_str());
        let mut rest = words.iter().skip(1);
        let mut names: Vec<String> = words.first().cloned().into_iter().collect();
        let mut options = BTreeSet::new();
        let subcommands = if words.first().is_some_and(|word| word == "xenoncli") { 2 } else { 0 };
        while let Some(word) = rest.next() {
            if is_global(word) && subcommands > 0 {
                rest.next();
            } else if option(word) {
                options.insert(word.split('=').next().unwrap_or(word).to_owned());
            } else if names.len() <= subcommands && word.chars().all(|letter| letter.is_ascii_lowercase()) {
                names.push(word.clone());
            }
        }
        Self { names, options }
    }

    /// Returns whether running `run` also covers this command.
    fn is_part_of(&self, run: &Self) -> bool {
        run.names.starts_with(&self.names) && self.options.is_subset(&run.options)
    }
}

/// Returns every command that the stories and the quick start run.
fn run_commands() -> Result<Vec<Vec<String>>> {
    let steps = [story::parse(story::GUIDES)?, story::parse(story::HOSTS)?].concat();
    let lines = steps
        .into_iter()
        .map(|step| step.command)
        .chain(quick_start_commands()?.into_iter().map(|line| line.text));
    let commands = lines.flat_map(|line| Document::parse(&format!("```sh\n{line}\n```\n")).commands());
    Ok(commands.map(|command| on_one_network(command.words)).collect())
}

/// The examples in the `--help` of a command and of all below it, as a block of text.
fn examples_of_help(xenoncli: &Path, words: &[&str]) -> Result<String> {
    let output = Command::new(xenoncli).args(words).arg("--help").output()?;
    ensure!(output.status.success(), "xenoncli {} --help fails", words.join(" "));
    let help = String::from_utf8(output.stdout)?;
    let lines = help.lines().filter(|line| line.trim_start_matches("Example:").starts_with("  xenoncli "));
    let mut text = format!("```text\n{}\n```\n", lines.collect::<Vec<_>>().join("\n"));
    let listed = help.lines().take_while(|line| !["Arguments:", "Options:"].contains(line));
    // Subcommands are listed above the options. Continuation lines are indented further.
    let names = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    for name in names.filter(|name| !["", "help"].contains(name)) {
        text += &examples_of_help(xenoncli, &[words, &[name]].concat())?;
    }
    Ok(text)
}

/// Returns the commands in `text` blocks, without the explanations that follow them.
fn examples(document: &Document) -> Vec<Invocation> {
    let texts = document.blocks.iter().filter(|block| block.info == ["text"]);
    let lines = texts.flat_map(|block| (block.line..).zip(block.text.lines()));
    let example = |(line, text): (usize, &str)| {
        let command = text.trim_start_matches("Example:").trim().split("   ").next()?;
        let mut found = Document::parse(&format!("`{command}`")).inline_commands(&["xenoncli"]);
        found.iter_mut().for_each(|shown| shown.line = line);
        Some(found)
    };
    lines.filter_map(example).flatten().collect()
}

/// The pages have two sets of addresses for the same hosts.
fn on_one_network(words: Vec<String>) -> Vec<String> {
    words.into_iter().map(|word| word.replace("192.168.0.1", "10.0.0.")).collect()
}

/// Returns the commands of a document that no test runs. Adds the matching indexes of `NOT_RUN` to `used`.
fn untested(text: &str, run: &[Vec<String>], used: &mut BTreeSet<usize>) -> Vec<String> {
    let document = Document::parse(text);
    let keys: Vec<Key> = run.iter().map(|words| Key::of(words)).collect();
    let excused = |shown: &Invocation, used: &mut BTreeSet<usize>| {
        let line = shown.words.join(" ");
        let reasons = (0..).zip(NOT_RUN).filter(|(_, (begins, _))| line.starts_with(begins));
        let found: Vec<usize> = reasons.map(|(place, _)| place).collect();
        used.extend(&found);
        !found.is_empty()
    };
    let whole = document
        .commands()
        .into_iter()
        .filter(|shown| !shown.is_partial && !run.contains(&on_one_network(shown.words.clone())));
    let cut = document.commands().into_iter().filter(|shown| shown.is_partial);
    let cut = cut.chain(document.inline_commands(PROGRAMS)).chain(examples(&document));
    let cut = cut.filter(|shown| {
        let key = Key::of(&shown.words);
        // A name alone is no command.
        shown.words.len() > 1 && !keys.iter().any(|run| key.is_part_of(run))
    });
    whole
        .chain(cut)
        .filter(|shown| !excused(shown, used))
        .map(|shown| format!("{}: {}", shown.line, shown.words.join(" ")))
        .collect()
}

#[test]
fn every_command_is_run_or_has_a_reason() -> Result<()> {
    let root = xenon_tests::manual::root();
    let run = run_commands()?;
    let (mut wrong, mut used) = (Vec::new(), BTreeSet::new());
    for (path, text) in documents(root)? {
        let name = path.strip_prefix(root)?.display().to_string();
        // tests/tests/stories/recovery/without_xenon.rs runs the commands of this page.
        if name == "docs/reference/archive-format.md" {
            continue;
        }
        wrong.extend(untested(&text, &run, &mut used).into_iter().map(|shown| format!("{name}:{shown}")));
    }
    let help = examples_of_help(&Executables::find()?.xenoncli, &[])?;
    wrong.extend(untested(&help, &run, &mut used).into_iter().map(|shown| format!("--help:{shown}")));
    ensure!(
        wrong.is_empty(),
        "shown, and neither run by a story nor listed with a reason:\n{}",
        wrong.join("\n")
    );
    let unused: Vec<_> = (0..).zip(NOT_RUN).filter(|(place, _)| !used.contains(place)).collect();
    ensure!(unused.is_empty(), "listed, and not shown anywhere: {unused:?}");
    Ok(())
}
