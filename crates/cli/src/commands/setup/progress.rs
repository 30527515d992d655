//! Waits for the new node, and reports the outcome.

use super::files::LOGIN_FILE;
use crate::commands::status;
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output, note};
use crate::session::{Answer, REQUEST_TIMEOUT, Session};
use crate::views::Object;
use crate::warnings;
use serde_json::json;
use std::time::{Duration, Instant};
use xenon_api::Request;
use xenon_channel::ChannelError;
use xenon_config::{Config, DEFAULT_PATH};
use xenon_diagnosis::State;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Does not wait for absent members, so that a loop can set up one host after the other.
pub(super) async fn wait_and_report(config: &Config, limit: Duration, output: Output) -> Outcome {
    let session = Session::from_config(DEFAULT_PATH.into())?;
    let members: Vec<String> = config.raft.members.iter().map(ToString::to_string).collect();
    let (deadline, mut announced) = (Instant::now() + limit, "");
    loop {
        let answers = session.ask_each(&members, REQUEST_TIMEOUT).await;
        require_same_secret(&session, &answers).await?;
        let Some(awaited) = awaited(&session, &answers) else {
            return report(config, &session, &answers, output);
        };
        if std::mem::replace(&mut announced, awaited) != awaited {
            note(&format!("waiting for {awaited}"));
        }
        if Instant::now() >= deadline {
            note(&status::table(&session, &answers));
            return Err(Failure::new(format!("still waiting for {awaited} after {} s", limit.as_secs()))
                .hint("the agent continues; see xenoncli status, xenoncli doctor and journalctl -u xenon"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Fails if a member runs with another secret, because waiting cannot form that cluster.
async fn require_same_secret(session: &Session, answers: &[Answer]) -> Outcome {
    let answered = |answer: &&Answer| answer.status.as_ref().is_err_and(|failure| !failure.is_unreachable());
    for answer in answers.iter().filter(answered) {
        if let Err(ChannelError::WrongSecret { peer }) =
            session.call(&answer.id, Request::Ping, REQUEST_TIMEOUT).await
        {
            return Err(Failure::new(format!("{peer} has another cluster secret than this host")).hint(
                "compare the secret files; install.md in the manual explains how to start over on the host with the \
                 wrong one",
            ));
        }
    }
    Ok(())
}

fn awaited(session: &Session, answers: &[Answer]) -> Option<&'static str> {
    let own = answers.iter().find(|answer| answer.id == session.local()).and_then(Answer::status);
    let Some(own) = own.filter(|own| own.mysql.alive) else { return Some("this host's server to start") };
    let all_answer = answers.iter().all(|answer| answer.status.is_ok());
    let has_joined = |answer: &Answer| {
        own.members.iter().any(|member| {
            member.id.as_str() == answer.id && member.standing == xenon_election::Standing::Voter
        })
    };
    let is_ready = answers.iter().all(has_joined)
        && warnings::cluster(session.local(), answers).health().state >= State::Attention;
    (all_answer && !is_ready).then_some("a primary, and for all members to replicate from it")
}

fn report(config: &Config, session: &Session, answers: &[Answer], output: Output) -> Outcome {
    let absent: Vec<(&str, &Failure)> = answers
        .iter()
        .filter_map(|answer| Some((answer.id.as_str(), answer.status.as_ref().err()?)))
        .collect();
    let is_mariadb = crate::commands::init::is_mariadb_installed_in(&config.mysql.basedir);
    let login = format!("{} --defaults-file={LOGIN_FILE}", if is_mariadb { "mariadb" } else { "mysql" });
    let message = if absent.is_empty() {
        "the cluster is ready"
    } else {
        "this host is set up, and waits for other members"
    };
    if output == Output::Json {
        let waiting_for = absent.iter().map(|(id, _)| *id).collect();
        let fields = vec![
            ("ok", json!(true)),
            ("message", json!(message)),
            ("login", json!(login)),
            ("waiting_for", waiting_for),
        ];
        return output::json(&Object::new(fields));
    }
    let details = if absent.is_empty() {
        format!("\n{}", status::table(session, answers))
    } else {
        let reasons: String = absent.iter().map(|(_, failure)| format!("  {}\n", failure.what())).collect();
        let (agent, mysql) = (config.server.endpoint.port(), config.mysql.port);
        format!(
            "{reasons}Run the same command there. Ports {agent} and {mysql} must be open between the hosts (--open-firewall)."
        )
    };
    output::print(&format!("{message}\n{details}\n\nLog in to the primary with: {login}"))
}
