//! L3: writes a new term's marker transaction, and chooses a replica's source address. Both tolerate a DNS outage.

use super::Context;
use crate::storage::events::blocking_with_timeout;
use std::net::{IpAddr, ToSocketAddrs};
use std::pin::pin;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use xenon_gtid::Uuid;
use xenon_mysql::{Control, MarkerWritten};
use xenon_node::{Input, StepContext};
use xenon_plan::SqlError;
use xenon_plan::observation::SourceAddress;

/// Timeout for a name lookup when a fallback address is known.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(250);
/// Longest wait for replicas that are logging in. A promotion without progress is aborted after a minute.
const LOGINS_TIMEOUT: Duration = Duration::from_secs(50);
/// Interval between checks for pending logins. A healthy login is faster than this.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the source's host name, or a known IP address if the name cannot be resolved now.
pub(super) async fn reachable(source: &SourceAddress, known: &[String], context: &Context) -> SourceAddress {
    let is_name = source.host.parse::<IpAddr>().is_err();
    let Some(address) = known.first().filter(|_| is_name) else { return source.clone() };
    let name = (source.host.clone(), source.port);
    let look_up = move || name.to_socket_addrs().is_ok_and(|mut found| found.next().is_some());
    match blocking_with_timeout(&context.names, LOOKUP_TIMEOUT, look_up).await {
        Some(true) => source.clone(),
        _ => SourceAddress { host: address.clone(), port: source.port },
    }
}

/// Writes the marker once its replicas are connected, and extends the timeout while they are logging in. If DNS is
/// unresponsive, each login takes ten seconds or more on any node (seen on 9.7.4), so electing another leader would only
/// restart the wait.
pub(super) async fn write(
    control: &mut Control,
    (markers, term): (&Uuid, u64),
    around: &StepContext,
    context: &Context,
) -> Result<MarkerWritten, SqlError> {
    let began = Instant::now();
    let waited_ms = || u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
    let timeout = LOGINS_TIMEOUT + context.marker_timeout;
    let needed = around.replicas_before_marker;
    let mut written = pin!(async {
        if needed > 0 && control.await_semi_sync_replicas(needed, timeout).await? < needed {
            return Err(unacknowledged(waited_ms()));
        }
        control.write_marker(markers, term, timeout).await
    });
    loop {
        let read = async {
            sleep(CHECK_INTERVAL).await;
            context.mysql_client.logins(CHECK_INTERVAL).await.unwrap_or_default()
        };
        let logins = tokio::select! {
            written = &mut written => return written,
            logins = read => logins,
        };
        if logins.include_members(&around.members) && began.elapsed() < LOGINS_TIMEOUT {
            context.report(Input::PromotionWaiting(logins.warning(waited_ms()))).await;
        } else if began.elapsed() >= context.marker_timeout {
            return Err(unacknowledged(waited_ms()));
        }
    }
}

fn unacknowledged(waited_ms: u64) -> SqlError {
    SqlError::Unsupported {
        what: "writing the term's marker".to_owned(),
        why: format!("too few replicas have acknowledged it within {waited_ms} ms"),
    }
}
