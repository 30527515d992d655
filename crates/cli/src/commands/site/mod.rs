//! `switchover --site`, `site promote` and `site rejoin`.

pub(super) mod promote;
mod rejoin;
mod switchover;

pub(super) use switchover::switch_over;

use crate::access::Access;
use crate::failure::Outcome;
use crate::output::Output;
use crate::session::Session;
use clap::{Args, Subcommand};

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
    #[command(after_help = "Examples:\n  \
        xenoncli site rejoin east --dry-run\n  \
        xenoncli site rejoin east\n\n\
        The commits that only those servers have are kept in their quarantine directories.")]
    Rejoin {
        /// The site's name.
        site: String,
        /// Count the commits that only the site has, and change nothing.
        #[arg(long)]
        dry_run: bool,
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
        SiteCommand::Rejoin { site, dry_run } => rejoin::run(&session, &site, dry_run, output).await,
    }
}

/// G5: confirms the active site for `xenoncli repair`.
pub(super) async fn promote(
    session: &Session,
    site: String,
    dry_run: bool,
    confirm: Option<String>,
    output: Output,
) -> Outcome {
    promote::run(session, &PromoteArguments { site, dry_run, confirm, without_replica: false }, output).await
}

pub(super) async fn rejoin(session: &Session, site: &str, output: Output) -> Outcome {
    rejoin::run(session, site, false, output).await
}
