//! Restores a point onto a temporary server, and shows the progress on standard error.

use crate::arguments::PointArguments;
use crate::failure::Outcome;
use crate::output::note;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use xenon_mysqld::MysqldOptions;
use xenon_restore::{Phase, Plan, Progress, RestoredServer, ServerOptions, Workspace, record_damage};

const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// The reason for a restore.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The operator needs the data, so an older backup replaces a damaged one.
    Data,
    /// The backup is tested, so its damage is recorded and reported.
    Drill,
}

pub(super) async fn start_server(
    plan: &mut Plan<'_>,
    mysqld: MysqldOptions,
    point: &PointArguments,
    purpose: Purpose,
    workspace: &Workspace,
) -> Outcome<RestoredServer> {
    if purpose == Purpose::Drill {
        plan.forbid_fallback();
    }
    let options = ServerOptions { mysqld, buffer_pool_mib: point.memory };
    let started = show_start(plan, &options, workspace).await;
    if let (Purpose::Drill, Err(error)) = (purpose, &started) {
        record_damage(plan, error).await;
    }
    let server = started?;
    note(&format!(
        "  applied and verified {} transaction(s) in {:.1} s",
        server.transactions,
        server.replay.as_secs_f64()
    ));
    for text in &server.notes {
        note(&format!("  {text}"));
    }
    for xid in server.prepared_xa().await? {
        note(&format!(
            "  the XA transaction {xid} is prepared at this point; its rows are invisible until XA COMMIT"
        ));
    }
    Ok(server)
}

async fn show_start(
    plan: &mut Plan<'_>,
    options: &ServerOptions,
    workspace: &Workspace,
) -> Result<RestoredServer, xenon_restore::RestoreError> {
    note(&format!("  downloading backup {} of history {}", plan.backup_id(), plan.history));
    let (progress, mut seen) = watch::channel(Progress::default());
    let mut starting = Box::pin(RestoredServer::start(plan, options, workspace, &progress));
    let (mut phase, mut phase_begun, mut last_line) = (Phase::Download, Instant::now(), Instant::now());
    loop {
        tokio::select! {
            server = &mut starting => return server,
            Ok(()) = seen.changed() => {}
        }
        let now = *seen.borrow_and_update();
        if now.phase != phase {
            (phase, phase_begun, last_line) = (now.phase, Instant::now(), Instant::now());
            note(&match phase {
                Phase::Replay => {
                    format!("  replaying {} MiB of archived transactions", now.total.div_ceil(1 << 20))
                }
                Phase::Download | Phase::Start => "  starting a temporary server".to_owned(),
            });
        } else if last_line.elapsed() >= LINE_INTERVAL && (1..now.total).contains(&now.done) {
            last_line = Instant::now();
            let Progress { done, total, .. } = now;
            let left = phase_begun.elapsed().as_secs_f64() * (total - done) as f64 / done as f64;
            note(&format!(
                "  {}%: {} of {} MiB, about {left:.0} s left",
                done * 100 / total,
                done >> 20,
                total >> 20
            ));
        }
    }
}

/// Turns the server's data into a backup directory.
pub(super) async fn make_backup(server: RestoredServer) -> Outcome {
    for event in &server.disabled_events {
        note(&format!(
            "  the event {event} is disabled as on a replica; to run it: ALTER EVENT {event} ENABLE"
        ));
    }
    if !server.missing_settings.is_empty() {
        let settings = server.missing_settings.join(", ");
        note(&format!("  the data was written under settings that this host's options lack: {settings}"));
    }
    note("  stopping the temporary server, and verifying its files");
    Ok(Box::pin(server.into_backup()).await?)
}
