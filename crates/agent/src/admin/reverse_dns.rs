//! Doctor check for slow reverse DNS lookups of other nodes. Unless `skip_name_resolve` is on, mysqld resolves each
//! client's host name before it answers.

use futures_util::StreamExt;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;
use tokio::process::Command;
use xenon_api::Level;
use xenon_diagnosis::doctor::Findings;
use xenon_plan::ServerSettings;

/// A lookup that takes longer delays clients and failovers.
const SLOW_TIMEOUT: Duration = Duration::from_secs(1);
/// Limit on the addresses that are checked. All lookups run concurrently.
const LOOKUPS_MAX: usize = 16;

pub(super) async fn check(settings: &ServerSettings, hosts: &[IpAddr], found: &mut Findings) {
    let check = "name-lookups";
    let skips =
        settings.variables.get("skip_name_resolve").is_some_and(|value| value == "ON" || value == "1");
    if skips {
        return found.ok(check, "mysqld resolves no host names (skip_name_resolve is ON)");
    }
    let hosts: Vec<IpAddr> = hosts.iter().take(LOOKUPS_MAX).copied().collect();
    let lookups = hosts.into_iter().map(|host| async move { is_slow(host).await.then_some(host) });
    let slow: Vec<IpAddr> = futures_util::stream::iter(lookups)
        .buffered(LOOKUPS_MAX)
        .filter_map(std::future::ready)
        .collect()
        .await;
    let Some(first) = slow.first() else {
        return found.ok(check, "the other nodes' host names are resolved quickly");
    };
    found.add(
        check,
        Level::Error,
        format!(
            "mysqld resolves each client's host name before it answers (skip_name_resolve is OFF), and the name of \
             {first} is not resolved here within {} s: every new connection waits for that, those of replicas after a \
             failover, too",
            SLOW_TIMEOUT.as_secs()
        ),
        "repair name resolution on this host; or put skip_name_resolve=ON into [mysqld] and restart the servers one \
         after the other (accounts are found by their clients' addresses only then: 'app'@'localhost' lets nobody in \
         over TCP)",
    );
}

/// Resolves through the C library, as mysqld does, so that every configured name service is used.
async fn is_slow(host: IpAddr) -> bool {
    let mut command = Command::new("getent");
    command.args(["hosts", &host.to_string()]);
    let output = xenon_host::output_within(&mut command, SLOW_TIMEOUT).await;
    // Only a timeout matters. An address without a name is normal and fails quickly.
    output.is_err_and(|error| error.kind() == ErrorKind::TimedOut)
}
