//! Restores a point onto a temporary server, and shows the progress on standard error.

use crate::failure::Outcome;
use crate::output::note;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use xenon_mysqld::MysqldOptions;
use xenon_restore::{Phase, Plan, Progress, RestoredServer, Workspace};

const LINE_INTERVAL: Duration = Duration::from_secs(5);

pub(super) async fn start_server(
    plan: &Plan<'_>,
    mysqld: &MysqldOptions,
    workspace: &Workspace,
) -> Outcome<RestoredServer> {
    note(&format!("  downloading backup {} of history {}", plan.backup_id(), plan.history));
    let (progress, mut seen) = watch::channel(Progress::default());
    let mut starting = Box::pin(RestoredServer::start(plan, mysqld, workspace, &progress));
    let (mut phase, mut phase_begun, mut last_line) = (Phase::Download, Instant::now(), Instant::now());
    let server = loop {
        tokio::select! {
            server = &mut starting => break server?,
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
    };
    note(&format!(
        "  applied and verified {} transaction(s) in {:.1} s",
        server.transactions,
        server.replay.as_secs_f64()
    ));
    for xid in server.prepared_xa().await? {
        note(&format!(
            "  the XA transaction {xid} is prepared at this point; its rows are invisible until XA COMMIT"
        ));
    }
    Ok(server)
}

/// Turns the server's data into a backup directory.
pub(super) async fn make_backup(server: RestoredServer) -> Outcome {
    for event in server.disabled_events().await? {
        note(&format!(
            "  the event {event} is disabled as on a replica; to run it: ALTER EVENT {event} ENABLE"
        ));
    }
    note("  stopping the temporary server, and verifying its files");
    Ok(Box::pin(server.into_backup()).await?)
}
