//! `switchover --site`, `site promote` and `site rejoin`.

mod promote;
mod switchover;

pub(super) use switchover::switch_over;

use crate::access::Access;
use crate::commands::majority::names;
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output};
use crate::session::{ANSWER_TIMEOUT, Answer, Session};
use clap::{Args, Subcommand};
use std::time::Duration;
use tokio::time::Instant;
use xenon_api::{NodeStatus, Request};

/// The time that the leader gets to accept a change of members.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Subcommand)]
pub(crate) enum SiteCommand {
    /// Make a site active without the members that do not answer. Their last commits may be lost.
    #[command(after_help = "Examples:\n  \
        xenoncli site promote west --dry-run\n  \
        xenoncli site promote west --confirm west\n\n\
        While both sites work, use xenoncli switchover --site, which loses nothing. Promoting the active site lets its \
        restarted voters go on without an answer from the standby site.")]
    Promote(PromoteArguments),
    /// Add the members of a lost site again, as standby members.
    #[command(after_help = "Example:\n  \
        xenoncli site rejoin east\n\n\
        The commits that only those servers have are kept in their quarantine directories.")]
    Rejoin {
        /// The site's name.
        site: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PromoteArguments {
    /// The site's name.
    site: String,
    /// Show each node's data and the possible loss, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Repeat the site's name to go on without a prompt.
    #[arg(long, value_name = "SITE", conflicts_with = "dry_run")]
    confirm: Option<String>,
    /// Accept a single server, whose commits wait for no replica.
    #[arg(long)]
    without_replica: bool,
}

pub(crate) async fn run(command: SiteCommand, access: &Access, output: Output) -> Outcome {
    let session = Session::open(access).await?;
    match command {
        SiteCommand::Promote(options) => promote::run(&session, &options, output).await,
        SiteCommand::Rejoin { site } => rejoin(&session, &site, output).await,
    }
}

/// Promotes a site for `xenoncli repair`.
pub(super) async fn promote(
    session: &Session,
    site: String,
    dry_run: bool,
    confirm: Option<String>,
    output: Output,
) -> Outcome {
    promote::run(session, &PromoteArguments { site, dry_run, confirm, without_replica: false }, output).await
}

/// Returns the leader of the highest term among the answers.
fn leader(answers: &[Answer]) -> Option<&NodeStatus> {
    answers
        .iter()
        .filter_map(Answer::status)
        .filter(|status| status.leads())
        .max_by_key(|status| status.view_id)
}

pub(super) async fn rejoin(session: &Session, site: &str, output: Output) -> Outcome {
    let answers = session.cluster().await;
    // A node of the lost site may still lead, or be the one that is asked.
    let leader = leader(&answers).ok_or_else(|| {
        Failure::new("no leader answers, and only a leader can add members").hint("see xenoncli status")
    })?;
    let known = session.names_of([leader]);
    let Some(lost) = leader.sites.as_ref().and_then(|sites| sites.lost.get(site)) else {
        if leader.members.iter().any(|member| member.site.as_deref() == Some(site)) {
            return output::done(output, leader.id.as_str(), &format!("no member of site {site} is missing"));
        }
        return Err(Failure::new(format!("no member of a site {site} was declared lost")).hint(
            "see the sites in xenoncli status; to add new nodes: xenoncli cluster add HOST:PORT,HOST:PORT",
        ));
    };
    let endpoints: Vec<String> = lost.iter().map(ToString::to_string).collect();
    let returned = session.ask_each(&endpoints, ANSWER_TIMEOUT).await;
    let answers =
        |id: &xenon_election::NodeId| returned.iter().filter_map(Answer::status).any(|it| it.id == *id);
    let (back, silent): (Vec<_>, Vec<_>) = lost.iter().cloned().partition(answers);
    if back.is_empty() {
        return Err(Failure::new(format!("no node of site {site} answers: {}", names(&silent)))
            .hint("start their agents, or repair the link, and repeat the command"));
    }
    let request = Request::ClusterAdd { nodes: back.clone(), idle: false };
    let (by, _) = session.execute(leader.id.as_str(), request, Instant::now() + CHANGE_TIMEOUT).await?;
    let mut message = format!(
        "rejoined: {}. A server with commits that the cluster lacks puts them into its quarantine and is rebuilt; \
         for the progress: xenoncli status",
        names(&back)
    );
    if !silent.is_empty() {
        message +=
            &format!("\nNot added, because they do not answer: {}. Repeat the command later", names(&silent));
    }
    output::done(output, &by, &known.substitute(&message))
}
