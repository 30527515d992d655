//! Compares a node with the source at one position, while the source's clients go on writing.

use super::follow::own_control;
use super::source::Source;
use super::{CHANNEL_TIMEOUT, TIMEOUT};
use crate::io::Context;
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use std::time::Duration;
use xenon_api::{SourceLogin, Verification};
use xenon_backup::Checksums;
use xenon_gtid::GtidSet;
use xenon_mysql::{Applied, MysqlClient};
use xenon_plan::import::is_at;
use xenon_plan::observation::ReceiverState;

/// A wait for the applier checks this often whether replication still works.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const DIFFERENCES_MAX: usize = 100;

/// Stops replication, reads the source's checksums, applies exactly up to their position, and reads the node's own.
pub(super) async fn verify(cx: &Context, source: &Source, login: &SourceLogin) -> Result<Verification> {
    let local = &cx.mysql_client;
    // A cutover may end meanwhile, and a member's relay logs hold acknowledged transactions (S3).
    let guarded_control = async || own_control(cx).await.map_err(|refusal| anyhow!(refusal.what));
    apply_backlog(local).await?;
    // The old relay log may end inside an XA transaction, from where MySQL cannot continue (error 1399, seen on 8.4).
    let password = login.password.expose().into();
    let mut control = guarded_control().await?;
    control.recover_from_crash(CHANNEL_TIMEOUT).await?;
    control.replace_channel(&source.address, &login.user, &password, &source.tls, CHANNEL_TIMEOUT).await?;
    drop(control);

    let checksums = Checksums::of(&source.client).await?;
    let position = checksums.position.clone();
    if !is_at(&local.executed(TIMEOUT).await?, &position) {
        guarded_control().await?.replicate_until(&position, CHANNEL_TIMEOUT).await?;
    }
    wait_for_position(local, &position).await?;
    guarded_control().await?.stop_replication(CHANNEL_TIMEOUT).await?;

    let tables = checksums.tables();
    let mut differences = checksums.compare(local).await?;
    let executed = local.executed(TIMEOUT).await?;
    ensure!(is_at(&executed, &position), "the node is at {executed}, and the source was at {position}");
    differences.truncate(DIFFERENCES_MAX);
    Ok(if differences.is_empty() {
        Verification::Equal { tables }
    } else {
        Verification::Different { differences }
    })
}

/// Waits for the transactions received so far, because the source may have purged them. The receiver keeps running, so
/// that the applier is not left with a partial transaction.
async fn apply_backlog(local: &MysqlClient) -> Result<()> {
    let server = local.observe(TIMEOUT).await?;
    if !server.replication.as_ref().is_some_and(|channel| channel.applier_running) {
        return Ok(());
    }
    wait_for_position(local, &server.received()).await
}

/// Waits for as long as replication can still reach `position`.
async fn wait_for_position(local: &MysqlClient, position: &GtidSet) -> Result<()> {
    while local.control(TIMEOUT).await?.reach(position, CHECK_INTERVAL).await? == Applied::TimedOut {
        let server = local.observe(TIMEOUT).await?;
        if server.reaches(&server.executed, position) {
            break;
        }
        let channel = server.replication.as_ref().context("the replication channel was removed")?;
        if !channel.applier_running {
            ensure!(channel.applier_error.is_empty(), "replication has stopped: {}", channel.applier_error);
            bail!("replication was stopped during the comparison");
        }
        if server.unapplied().is_empty() {
            let error = &channel.receiver_error;
            ensure!(error.is_empty(), "nothing arrives from the source: {error}");
            ensure!(
                channel.receiver != ReceiverState::Stopped,
                "the receiver was stopped during the comparison"
            );
        }
    }
    Ok(())
}
