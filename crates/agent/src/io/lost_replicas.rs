//! Closes a MariaDB primary's connections to replicas whose hosts have stopped answering.
//!
//! The kernel keeps such a connection for about 15 minutes. If the replica returns meanwhile, the server can block all new
//! connections: see [`MysqlClient::disconnect_lost_replicas`].

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use xenon_dialect::Flavor;
use xenon_mysql::MysqlClient;
use xenon_plan::observation::ServerState;

/// The server sends a heartbeat every second. Five retransmissions take at least six seconds.
const UNANSWERED_MIN: u32 = 5;
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(5);
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(20);
/// Reading the socket tables is slow on a host with many connections, so the pause is this multiple of that time.
const PAUSE_FACTOR: u32 = 200;
const KILL_TIMEOUT: Duration = Duration::from_secs(2);
const STATE_ESTABLISHED: &str = "01";

/// Requests checks. The task that runs them ends when this is dropped.
pub(super) struct LostReplicaWatch(mpsc::Sender<()>);

impl LostReplicaWatch {
    pub(super) fn spawn(mysql_client: MysqlClient, replication_user: String) -> Self {
        let (sender, requests) = mpsc::channel(1);
        tokio::spawn(serve(mysql_client, replication_user, requests));
        Self(sender)
    }

    pub(super) fn on_observed(&self, state: &ServerState) {
        let has_replicas = state.semi_sync_source.is_some_and(|source| source.enabled && source.clients > 0);
        if has_replicas && Flavor::of(&state.version) == Flavor::MariaDb {
            // A full channel means that a check is already due.
            let _ = self.0.try_send(());
        }
    }
}

async fn serve(mysql_client: MysqlClient, user: String, mut requests: mpsc::Receiver<()>) {
    while requests.recv().await.is_some() {
        let began = Instant::now();
        let peers = tokio::task::spawn_blocking(silent_peers).await.unwrap_or_default();
        let pause = (began.elapsed() * PAUSE_FACTOR).clamp(CHECK_INTERVAL_MIN, CHECK_INTERVAL_MAX);
        let is_lost = |host: &str, port: u16| peers.iter().any(|peer| is_peer(*peer, host, port));
        if !peers.is_empty()
            && let Err(error) = mysql_client.disconnect_lost_replicas(&user, is_lost, KILL_TIMEOUT).await
        {
            tracing::debug!(%error, "the connections to lost replicas were not closed");
        }
        tokio::time::sleep(pause).await;
    }
}

/// Compares a peer with a client in the process list. Only the port counts if the server shows a host name.
fn is_peer(peer: SocketAddr, host: &str, port: u16) -> bool {
    let address = host.parse::<IpAddr>().ok();
    peer.port() == port && address.is_none_or(|address| address.to_canonical() == peer.ip())
}

/// Returns the remote ends of the established TCP connections whose packets go unanswered.
fn silent_peers() -> Vec<SocketAddr> {
    // A kernel without IPv6 lacks the second table.
    let tables =
        ["/proc/net/tcp", "/proc/net/tcp6"].map(|path| std::fs::read_to_string(path).unwrap_or_default());
    tables.iter().flat_map(|table| table.lines()).filter_map(silent_peer).collect()
}

fn silent_peer(line: &str) -> Option<SocketAddr> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_, _, remote, STATE_ESTABLISHED, _, _, retransmissions, _, probes, ..] = fields[..] else {
        return None;
    };
    let retransmissions = u32::from_str_radix(retransmissions, 16).ok()?;
    let probes: u32 = probes.parse().ok()?;
    if retransmissions.max(probes) < UNANSWERED_MIN {
        return None;
    }
    let (address, port) = remote.split_once(':')?;
    Some(SocketAddr::new(parse_address(address)?, u16::from_str_radix(port, 16).ok()?))
}

/// The kernel prints an address as 32-bit words in the host's byte order.
fn parse_address(hex: &str) -> Option<IpAddr> {
    let mut bytes = Vec::new();
    for start in (0..hex.len()).step_by(8) {
        let word = u32::from_str_radix(hex.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    match <[u8; 4]>::try_from(bytes) {
        Ok(octets) => Some(octets.into()),
        Err(bytes) => Some(IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_established_connections_without_answers_are_silent() {
        for (address, state, retransmissions, probes, expected) in [
            ("0200007F", "01", "0000000A", 0, Some("127.0.0.2:40000")),
            ("0200007F", "01", "00000000", 5, Some("127.0.0.2:40000")),
            ("0200007F", "01", "00000004", 1, None),
            ("0200007F", "04", "00000006", 0, None),
            ("0000000000000000FFFF00000200007F", "01", "00000005", 0, Some("127.0.0.2:40000")),
            ("00000000000000000000000001000000", "01", "00000005", 0, Some("[::1]:40000")),
        ] {
            let line = format!(
                " 3: 0100007F:0CEA {address}:9C40 {state} 00000040:00000000 01:00000120 {retransmissions} 99 {probes} 812 2"
            );
            assert_eq!(silent_peer(&line).map(|peer| peer.to_string()).as_deref(), expected, "{line}");
        }
    }

    #[test]
    fn a_client_matches_by_port_and_by_its_address_if_shown() {
        let peer = "127.0.0.2:40000".parse().unwrap();
        assert!(is_peer(peer, "127.0.0.2", 40000) && is_peer(peer, "db2", 40000));
        assert!(!is_peer(peer, "127.0.0.3", 40000) && !is_peer(peer, "127.0.0.2", 40001));
    }
}
