//! `doctor`: checks that the configured commands could start. It runs none of them, because one may power off a host.

use std::io::ErrorKind;
use std::time::Duration;
use tokio::process::Command;
use xenon_api::Level;
use xenon_config::Config;
use xenon_diagnosis::doctor::Findings;

/// A lookup hangs if a directory of `PATH` is on a lost network disk.
const BASH_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error("is not valid bash syntax")]
    Syntax,
    #[error("runs {0}, which is missing or not executable for the agent's user")]
    Missing(String),
    #[error("needs bash, which cannot be run: {0}")]
    NoBash(std::io::Error),
    #[error("was not checked: the lookup of its program timed out")]
    Timeout,
}

pub(super) async fn check(config: &Config, found: &mut Findings) {
    if config.raft.witness {
        return;
    }
    // A failed report does not affect clients.
    for (key, hook, level) in [
        ("failover.fence-command", &config.failover.fence_command, Level::Error),
        ("raft.leader-start-command", &config.raft.leader_start_command, Level::Error),
        ("raft.leader-stop-command", &config.raft.leader_stop_command, Level::Error),
        ("mha.master-ip-failover-script", &config.mha.master_ip_failover_script, Level::Error),
        ("mha.shutdown-script", &config.mha.shutdown_script, Level::Error),
        ("failover.report-command", &config.failover.report_command, Level::Warn),
        ("mha.report-script", &config.mha.report_script, Level::Warn),
    ] {
        let Some(line) = hook.command() else { continue };
        match inspect(line).await {
            Ok(Some(program)) => found.ok("hooks", format!("{key} begins with {program}, which exists")),
            Ok(None) => found.ok("hooks", format!("{key} has valid syntax; its programs were not looked up")),
            Err(problem @ Problem::Timeout) => {
                found.add("hooks", Level::Unknown, format!("{key} {problem}"), "check this host's disks");
            }
            Err(problem) => {
                let hint =
                    format!("install the program on this host, or correct {key} and restart the agent");
                found.add("hooks", level, format!("{key} {problem}"), hint);
            }
        }
    }
}

/// Returns the program that was found.
async fn inspect(line: &str) -> Result<Option<&str>, Problem> {
    if !bash_succeeds(&["-n", "-c", line]).await? {
        return Err(Problem::Syntax);
    }
    let Some(program) = first_program(line) else { return Ok(None) };
    // `type` also finds a file on `PATH` that is not executable.
    let lookup = r#"kind=$(type -t -- "$1") && [[ $kind != file || -x $(type -P -- "$1") ]]"#;
    if !bash_succeeds(&["-c", lookup, "bash", program]).await? {
        return Err(Problem::Missing(program.to_owned()));
    }
    Ok(Some(program))
}

/// Returns the first word, unless the shell would interpret it. Such a word could also be a password's assignment.
fn first_program(line: &str) -> Option<&str> {
    let word = line.split_whitespace().next()?.trim_end_matches(';');
    let is_plain = word.chars().all(|c| c.is_alphanumeric() || "/._-+".contains(c));
    is_plain.then_some(word)
}

async fn bash_succeeds(arguments: &[&str]) -> Result<bool, Problem> {
    match xenon_host::output_within(Command::new("bash").args(arguments), BASH_TIMEOUT).await {
        Ok(output) => Ok(output.status.success()),
        Err(error) if error.kind() == ErrorKind::TimedOut => Err(Problem::Timeout),
        Err(error) => Err(Problem::NoBash(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_config::Hook;

    #[tokio::test]
    async fn commands_are_looked_up_and_never_run() {
        let dir = tempfile::tempdir().expect("directory");
        let dir = dir.path().display();
        std::fs::write(format!("{dir}/plain"), "exit 0").expect("script");
        for (line, level, text) in [
            (format!("touch {dir}/ran"), Level::Ok, "begins with touch"),
            (format!("if true; then touch {dir}/ran; fi"), Level::Ok, "begins with if"),
            (format!("TOKEN=$(touch {dir}/ran) true"), Level::Ok, "not looked up"),
            (format!("{dir}/absent --off"), Level::Error, "absent, which is missing"),
            (format!("{dir}/plain"), Level::Error, "not executable"),
            ("echo 'open".to_owned(), Level::Error, "syntax"),
        ] {
            let mut config = Config::default();
            config.failover.fence_command = Hook::Command(line.clone());
            let mut found = Findings::default();
            check(&config, &mut found).await;
            assert!(
                matches!(&found.0[..], [it] if it.1 == level && it.2.contains(text)),
                "{line}: {found:?}"
            );
        }
        assert!(!std::path::Path::new(&format!("{dir}/ran")).exists());
    }
}
