//! Waits for the new node, and reports the outcome.

use super::SetupArguments;
use super::files::LOGIN_FILE;
use crate::commands::resize::resize;
use crate::commands::status;
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output, note};
use crate::session::{Answer, REQUEST_TIMEOUT, Session};
use crate::views::Object;
use crate::warnings;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use xenon_api::{Code, NodeStatus, Request};
use xenon_channel::ChannelError;
use xenon_config::{Config, DEFAULT_PATH};
use xenon_diagnosis::State;
use xenon_election::{NodeId, Standing};
use xenon_rolling::{Resize, voters_max};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Does not wait for absent members, so that a loop can set up one host after the other.
pub(super) async fn wait_and_report(config: &Config, arguments: &SetupArguments, output: Output) -> Outcome {
    let session = Session::from_config(DEFAULT_PATH.into())?;
    let members: Vec<String> = arguments.members.iter().map(ToString::to_string).collect();
    let limit = Duration::from_secs(arguments.wait.into());
    let deadline = Instant::now() + limit;
    let mut announced = "";
    let mut reasons = BTreeSet::new();
    let replaced = arguments.replace.as_ref().map(|old| NodeId::new(old.to_string()));
    let mut has_removed = false;
    loop {
        let answers = session.ask_each(&members, REQUEST_TIMEOUT).await;
        require_same_secret(&session, &answers).await?;
        let unlisted = session.ask_each(&unlisted_leaders(&answers), REQUEST_TIMEOUT).await;
        let leader = answers.iter().chain(&unlisted).filter_map(Answer::status).find(|status| status.leads());
        if let Some(leader) = leader {
            require_no_lost_voter(&session, leader, &members, replaced.as_ref()).await?;
        }
        let mut awaited = awaited(&session, &answers);
        if config.bootstrap.import_from.is_some()
            && answers.iter().filter_map(Answer::status).all(|it| it.cluster.is_none())
        {
            if answers.iter().all(|answer| answer.status().is_some_and(|status| status.import.is_some())) {
                return output::done(
                    output,
                    session.local(),
                    "all members import the source; see xenoncli import status",
                );
            }
            awaited = awaited.map(|_| "this host's server to start, and for the import to begin");
        }
        match (leader, &replaced) {
            (None, Some(_)) => awaited = Some("the primary of the existing cluster"),
            (Some(leader), Some(old)) if leader.members.iter().any(|member| member.id == *old) => {
                let staying = leader.members.iter().map(|member| member.id.clone()).filter(|id| id != old);
                let members = staying.chain([NodeId::new(session.local())]).collect::<BTreeSet<_>>();
                if leader.members.iter().any(|member| member.id.as_str() == session.local()) {
                    note(&format!("{old} is removed when this host has the cluster's data"));
                    let goal = Resize { members: Vec::from_iter(members), remove_only: true };
                    resize(&session, &goal, deadline.saturating_duration_since(Instant::now())).await?;
                    has_removed = true;
                    continue;
                }
                awaited = Some("this host to join the cluster");
            }
            _ => {}
        }
        let Some(awaited) = awaited else {
            if let Some(old) = replaced.filter(|_| !has_removed) {
                note(&format!("{old} is not a member, so this command has removed nothing"));
            }
            return report(config, &session, &answers, output);
        };
        if std::mem::replace(&mut announced, awaited) != awaited {
            note(&format!("waiting for {awaited}"));
        }
        if config.bootstrap.import_from.is_some() {
            for reason in formation_reasons(&answers) {
                if reasons.insert(reason.clone()) {
                    note(&reason);
                }
            }
        }
        if Instant::now() >= deadline {
            note(&status::table(&session, &answers));
            let hint = match (leader, &replaced) {
                (None, Some(_)) => {
                    "the agent continues; if the cluster has no primary, run on a member: xenoncli repair"
                }
                _ => "the agent continues; see xenoncli status, xenoncli doctor and journalctl -u xenon",
            };
            return Err(
                Failure::new(format!("still waiting for {awaited} after {} s", limit.as_secs())).hint(hint)
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the members' reasons for not forming the cluster, which include the obstacles to an import.
fn formation_reasons(answers: &[Answer]) -> impl Iterator<Item = String> {
    let warnings =
        answers.iter().filter_map(Answer::status).flat_map(|status| status.typed_warnings().to_vec());
    warnings
        .filter(|it| [Code::FormationWaiting, Code::FormationRefused].contains(&it.code))
        .map(|it| it.message)
}

/// Returns the leaders that the listed members follow, and that the list lacks, such as the host that is being replaced.
fn unlisted_leaders(answers: &[Answer]) -> Vec<String> {
    let leaders = answers.iter().filter_map(|answer| answer.status()?.leader.as_ref());
    let unlisted = leaders.filter(|leader| answers.iter().all(|answer| answer.id != leader.as_str()));
    Vec::from_iter(unlisted.map(ToString::to_string).collect::<BTreeSet<_>>())
}

/// Fails if a voter that the command does not name is silent. Its vote would leave the cluster without a failover.
async fn require_no_lost_voter(
    session: &Session,
    leader: &NodeStatus,
    listed: &[String],
    replaced: Option<&NodeId>,
) -> Outcome {
    let voters = leader.members.iter().filter(|member| member.standing == Standing::Voter);
    let others = voters.filter(|member| Some(&member.id) != replaced).map(|member| member.id.to_string());
    let unlisted: Vec<String> = others.filter(|id| !listed.contains(id)).collect();
    let answers = session.ask_each(&unlisted, REQUEST_TIMEOUT).await;
    let Some(Answer { id, .. }) = answers.iter().find(|answer| answer.status.is_err()) else { return Ok(()) };
    Err(Failure::new(format!("{id} is missing from --members and does not answer, but it still has a vote"))
        .hint(format!(
            "if this host takes its place, repeat the command with --replace {id}; otherwise start it"
        )))
}

/// Fails if a member runs with another secret, because waiting cannot form that cluster.
async fn require_same_secret(session: &Session, answers: &[Answer]) -> Outcome {
    let answered = |answer: &&Answer| answer.status.as_ref().is_err_and(|failure| !failure.is_unreachable());
    for answer in answers.iter().filter(answered) {
        if let Err(ChannelError::WrongSecret { peer }) =
            session.call(&answer.id, Request::Ping, REQUEST_TIMEOUT).await
        {
            return Err(Failure::new(format!("{peer} has another cluster secret than this host")).hint(
                "compare the secret files; install/install.md in the manual explains how to start over on the host with the \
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
    let voters = own.members.iter().filter(|member| member.standing == Standing::Voter).count();
    let has_joined = |answer: &Answer| {
        let member = own.members.iter().find(|member| member.id.as_str() == answer.id);
        let replicates = answer
            .status()
            .and_then(|status| status.mysql.replication.as_ref())
            .is_some_and(|it| it.io_running && it.sql_running);
        member.is_some_and(|member| {
            member.standing == Standing::Voter || replicates && voters >= voters_max(own)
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
