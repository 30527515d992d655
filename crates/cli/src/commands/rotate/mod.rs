//! `xenoncli rotate`: gives this host new credentials. The agents begin to use them when all members have them.
//!
//! The command runs on each host, because the new secret must not travel over connections that the old one protects.

mod files;

use crate::access::{self, Access, Found};
use crate::failure::{Failure, Outcome};
use crate::master_secret;
use crate::output::{self, Output, note};
use crate::session::{self, REQUEST_TIMEOUT, Session};
use crate::views::Object;
use futures_util::future::join_all;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use xenon_api::{Request, Response, RotationStage};
use xenon_channel::secret_digest;
use xenon_config::Keyring;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Arguments of `xenoncli rotate`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  \
        xenoncli rotate --secret-file new.secret\n\n\
        Run the same command as root on every host, in any order. It replaces the cluster secret, and derives new passwords \
        for the agent's account, the replication account and the administrator that setup has created. The old values stay \
        in use until the last host has the new ones. Nothing restarts, and the command is safe to repeat.\n\
        With --output json: {\"ok\":true,\"message\":\u{2026},\"waiting_for\":[\u{2026}]}")]
pub(crate) struct RotateArguments {
    /// File with the new cluster secret, the same on every host.
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,
    /// How long to wait for the agents, once all hosts have the new secret.
    #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = crate::arguments::time::timeout)]
    wait: u32,
}

/// A member's progress: its least advanced credential, and the reason if it waits.
struct Progress {
    stage: RotationStage,
    pending: Option<String>,
}

pub(crate) async fn run(arguments: RotateArguments, access: &Access, output: Output) -> Outcome {
    let (Found::Config(path), None) = (access.find()?, &access.on) else {
        return Err(Failure::new("rotate changes the files of the host on which it runs")
            .hint("run it on each node, without --context and --on")
            .usage());
    };
    access::refuse_overrides("the agent may not read its credentials from the files that rotate changes")?;
    let secret = master_secret::read(&arguments.secret_file)?;
    let changes = files::prepare(&path, &secret)?;
    let members = members(&path).await?;
    for change in changes {
        change.write()?;
    }
    let awaited = wait(&path, &members, Duration::from_secs(arguments.wait.into())).await?;
    let message = if awaited.is_empty() {
        "all members use the new credentials, and refuse the old ones".to_owned()
    } else {
        format!("the old credentials stay in use until you run the same command on {}", awaited.join(", "))
    };
    if output == Output::Json {
        let fields = vec![("ok", json!(true)), ("message", json!(message)), ("waiting_for", json!(awaited))];
        return output::json(&Object::new(fields));
    }
    output::print(&message)
}

/// Returns the members. Fails unless all can take part, because the change would wait for them.
async fn members(path: &Path) -> Outcome<Vec<String>> {
    let session = Session::from_config(path.to_owned())?;
    let status = session.status(session.local()).await?;
    if status.members.iter().all(|member| member.id != status.id) {
        return Err(Failure::new("this node is not a member of a cluster")
            .hint("edit its configuration instead, and restart its agent"));
    }
    let members: Vec<String> = status.members.iter().map(|member| member.id.to_string()).collect();
    for (member, answer) in members.iter().zip(ask_all(&session, &members, &[]).await) {
        answer.map_err(|failure| {
            Failure::new(format!(
                "nothing was changed, because {member} cannot take part: {}",
                failure.what()
            ))
            .hint("start or upgrade its agent, or remove the node: xenoncli cluster remove")
        })?;
    }
    Ok(members)
}

/// Waits until the change is complete, or until only the operator can continue it. Returns the members on which the
/// command has yet to run.
async fn wait(path: &Path, members: &[String], limit: Duration) -> Outcome<Vec<String>> {
    let keys = Keyring::new(&session::configuration(path)?).keys;
    let digests =
        keys.iter().map(|(name, key)| (name.to_string(), secret_digest(key.wanted.expose().as_bytes())));
    let digests: Vec<_> = digests.collect();
    let session = Session::from_config(path.to_owned())?;
    session
        .ask(session.local(), Request::Rotation { digests: Vec::new(), reload: true }, REQUEST_TIMEOUT)
        .await?;
    let deadline = Instant::now() + limit;
    let mut has_announced = false;
    loop {
        // The secret with which the agents answer changes meanwhile.
        let session = Session::from_config(path.to_owned())?;
        let answers = ask_all(&session, members, &digests).await;
        let at = |stage| -> Vec<String> {
            let is_there = |answer: &Outcome<Progress>| answer.as_ref().is_ok_and(|it| it.stage == stage);
            members.iter().zip(&answers).filter(|(_, it)| is_there(it)).map(|(id, _)| id.clone()).collect()
        };
        let unaware = at(RotationStage::Unknown);
        let conflicting = at(RotationStage::Conflicting);
        let has_reloaded = unaware.iter().chain(&conflicting).all(|member| member != session.local());
        if has_reloaded && !conflicting.is_empty() {
            return Err(Failure::new(format!(
                "{} was given another secret than this host",
                conflicting.join(", ")
            ))
            .hint("the old credentials stay in use; repeat the command with the same file on every host"));
        }
        let all_answer = answers.iter().all(Result::is_ok);
        if has_reloaded && all_answer && !unaware.is_empty()
            || at(RotationStage::Complete).len() == members.len()
        {
            return Ok(unaware);
        }
        if Instant::now() >= deadline {
            return Err(unfinished(members, &answers, limit));
        }
        if has_reloaded && !std::mem::replace(&mut has_announced, true) {
            note("waiting for the agents to change the credentials");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn unfinished(members: &[String], answers: &[Outcome<Progress>], limit: Duration) -> Failure {
    let reasons = members.iter().zip(answers).filter_map(|(member, answer)| match answer {
        Ok(Progress { stage: RotationStage::Complete, .. }) => None,
        Ok(Progress { pending: Some(pending), .. }) => Some(format!("\n  {member}: {pending}")),
        Ok(_) => Some(format!("\n  {member}: its agent has not loaded the new values")),
        Err(failure) => Some(format!("\n  {member}: {}", failure.what())),
    });
    note(reasons.collect::<String>().trim_start_matches('\n'));
    Failure::new(format!("the change is not complete after {} s", limit.as_secs()))
        .hint("the agents continue; remove the causes above, and repeat the command to wait for them")
}

async fn ask_all(
    session: &Session,
    members: &[String],
    digests: &[(String, String)],
) -> Vec<Outcome<Progress>> {
    let ask = async |member: &String| {
        let request = Request::Rotation { digests: digests.to_vec(), reload: false };
        match session.ask(member, request, REQUEST_TIMEOUT).await? {
            Response::Rotation { stages, pending } => {
                Ok(Progress { stage: stages.into_iter().min().unwrap_or(RotationStage::Complete), pending })
            }
            _ => Err(session::unexpected_response(member)),
        }
    };
    join_all(members.iter().map(ask)).await
}
