//! Runs the admission checks of rebuilds and backups for `doctor`.

use crate::io::Context;
use crate::io::host::RealHost;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::timeout;
use xenon_api::{BlockCause, Level};
use xenon_backup::{CopyError, check_backup_source};
use xenon_diagnosis::doctor::Findings;
use xenon_election::NodeId;
use xenon_node::{Host, admission};
use xenon_plan::ServerSettings;
use xenon_plan::rebuild::Recipient;

const TIMEOUT: Duration = Duration::from_secs(8);
const DRY_RUN: &str = "run on a replica: xenoncli rebuild --dry-run";
const RETRY: &str = "run xenoncli doctor again when mysqld is less busy";

/// The level, text and hint of a finding.
type Outcome = (Level, String, String);

/// Adds the findings `rebuild` and `backup`. `donors` are the other members, in the order in which they are asked.
pub(super) async fn check(
    context: &Context,
    settings: &ServerSettings,
    donors: &[NodeId],
    found: &mut Findings,
) {
    let data_dir = settings.variables.get("datadir").map(PathBuf::from);
    let version = settings.variables.get("version").cloned().unwrap_or_default();
    let recipient = Recipient { id: context.me.to_string(), version, ..Recipient::default() };
    let host = RealHost::new(context, data_dir.clone());
    let (rebuild, backup) = tokio::join!(
        timeout(TIMEOUT, rebuild(&host, &recipient, donors)),
        timeout(TIMEOUT, backup(context, data_dir))
    );
    for (check, outcome, hint) in [("rebuild", rebuild, DRY_RUN), ("backup", backup, RETRY)] {
        let (level, text, hint) = outcome.unwrap_or_else(|_| {
            (
                Level::Unknown,
                format!("the {check} check took more than {} s", TIMEOUT.as_secs()),
                hint.to_owned(),
            )
        });
        found.add(check, level, text, hint);
    }
}

async fn rebuild(host: &RealHost<'_>, recipient: &Recipient, donors: &[NodeId]) -> Outcome {
    let refused = |why: &str| format!("a rebuild of this node would be refused: {why}");
    let space = match host.disk_space().await {
        Ok(space) => space,
        Err(why) => return (Level::Error, refused(&why.to_string()), admission::LAYOUT_HINT.to_owned()),
    };
    match admission::preflight(host, recipient, &space, donors).await {
        Ok(Some((donor, method))) => {
            passed(format!("this node can be rebuilt from {donor} (method: {})", method.word()))
        }
        Ok(None) if donors.is_empty() => passed("the agent can replace the data directory".to_owned()),
        Ok(None) => {
            (Level::Unknown, "no other member is available as a donor".to_owned(), DRY_RUN.to_owned())
        }
        Err(blocked) => {
            // An operator can free space when it is needed.
            let level = if blocked.cause == BlockCause::Disk { Level::Warn } else { Level::Error };
            (level, refused(&blocked.detail), blocked.hint)
        }
    }
}

async fn backup(context: &Context, data_dir: Option<PathBuf>) -> Outcome {
    let (mysqld, places) = (context.mysqld_options(data_dir), context.backup_tool_paths());
    match check_backup_source(&mysqld, &context.mysql_client, &places).await {
        Ok((_, method)) => passed(format!("this node can be backed up (method: {})", method.word())),
        Err(CopyError::Sql(error)) => (Level::Unknown, error.to_string(), RETRY.to_owned()),
        Err(error) => (
            Level::Error,
            format!("a backup of this node would be refused: {error}"),
            "change the named tables or options, or back this server up with another program".to_owned(),
        ),
    }
}

fn passed(text: String) -> Outcome {
    (Level::Ok, text, String::new())
}
