//! `restore` from the backup store: builds an ordinary backup of the point, and has the local agent restore that.

use super::progress::Purpose;
use super::source::Source;
use super::{preview, progress, workspace};
use crate::access::Access;
use crate::arguments::{PointArguments, ReadingArguments, RestoreArguments, StoreArguments};
use crate::commands::backup;
use crate::failure::{Failure, Outcome};
use crate::output::{Output, note};
use crate::session::Session;
use std::path::Path;
use xenon_api::{JobKind, Request, RestoreOptions};
use xenon_restore::{Workspace, agent_account};

/// Returns whether the arguments refer to a backup store rather than to one backup's directory.
pub(crate) fn reads_store(arguments: &RestoreArguments) -> bool {
    arguments.from.contains("://")
        || arguments.point != PointArguments::default()
        || arguments.reading != ReadingArguments::default()
        || super::source::is_store(Path::new(&arguments.from))
}

pub(crate) async fn restore(
    arguments: RestoreArguments,
    asks: bool,
    access: &Access,
    output: Output,
) -> Outcome {
    let RestoreArguments { from, force, detach, reading, point, .. } = arguments;
    if Path::new(&from).join("manifest.json").exists() {
        return Err(Failure::new(format!(
            "{from} is a single backup, and these options need a backup store"
        ))
        .hint("give --from the location in backup.to, or restore this backup without the options"));
    }
    if detach {
        return Err(Failure::new("--detach is not possible, because xenoncli itself replays the archive")
            .hint("run the command under nohup or tmux")
            .usage());
    }
    let source =
        Source::open_for(access, &StoreArguments { from: Some(from.clone()), reading }, &point).await?;
    if point.dry_run {
        return preview::run(&source, &point, None, output).await;
    }
    let session = Session::open_node(access).await?;
    check_node(&session, force).await?;
    if asks {
        backup::confirm_restore(&session, &from).await?;
    }
    let workspace = Workspace::create(&source.work_parent(&point), "xenon-restore").await?;
    let prepare = Box::pin(async {
        let mysqld = source.mysqld(None, None, &workspace)?;
        let mut plan = source.plan(&point, Some(&mysqld), &workspace).await?;
        let server = progress::start_server(&mut plan, mysqld, &point, Purpose::Data, &workspace).await?;
        if let Some(config) = source.config()
            && server.admit(agent_account(config)).await?
        {
            note(&format!("  the account {} has got the password of mysql.passwd", config.mysql.admin));
        }
        progress::make_backup(server).await
    });
    if let Err(failure) = workspace::interruptible(prepare).await {
        workspace::remove(workspace).await;
        return Err(failure);
    }
    let prepared = workspace.backup().display().to_string();
    let request = Request::Restore(RestoreOptions { from: prepared.clone(), force });
    let stop = workspace::stop_signal()?;
    let outcome = tokio::select! {
        biased;
        outcome = backup::begin(&session, request, JobKind::Restore, false, output) => outcome,
        () = stop => Err(Failure::new("interrupted: the restore continues at the agent")),
    };
    if outcome.is_ok() {
        workspace::remove(workspace).await;
    } else {
        // The agent may still be reading the files, and another replay could take hours.
        workspace.keep();
        note(&format!("the replayed data is kept; to retry with it: xenoncli restore --from={prepared}"));
    }
    outcome
}

/// Reports the agent's most likely refusals before the replay rather than after it.
async fn check_node(session: &Session, force: bool) -> Outcome {
    let status = session.status(session.local()).await?;
    if status.leader.as_ref() == Some(&status.id) {
        return Err(Failure::new("this node leads, and a backup cannot replace a leader's data")
            .hint("restore on a fresh node; or recover single tables: xenoncli backup dump --help"));
    }
    if !force && !status.mysql.executed.is_empty() {
        return Err(Failure::new("this node has data of its own")
            .hint("restore on a fresh node, or add --force to replace the data (the old data is moved aside and kept)"));
    }
    if status.cluster.is_some() {
        note(
            "xenoncli: warning: this node is a cluster member, so it will replicate the cluster's later transactions again",
        );
    }
    Ok(())
}
