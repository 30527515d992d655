//! Decides which host names and addresses belong to this host.

use std::net::{IpAddr, ToSocketAddrs, UdpSocket};
use std::sync::mpsc;
use std::time::{Duration, Instant};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the indexes of the hosts that denote this machine.
///
/// A single match of the host name decides without a lookup, because DNS may be down, or may not know a new pod yet.
pub fn local_hosts(hosts: &[&str]) -> Vec<usize> {
    let named = named_like(crate::hostname().trim(), hosts);
    if named.len() == 1 {
        return named;
    }
    let addresses = resolve_all(hosts).into_iter().enumerate();
    addresses.filter(|(_, list)| list.iter().copied().any(is_local)).map(|(index, _)| index).collect()
}

/// Compares the labels that both names have, so that `db1` matches `db1.example.com`.
fn named_like(hostname: &str, hosts: &[&str]) -> Vec<usize> {
    let matches = |host: &str| {
        let mut labels = host.trim_end_matches('.').split('.').zip(hostname.split('.'));
        host.parse::<IpAddr>().is_err() && labels.all(|(left, right)| left.eq_ignore_ascii_case(right))
    };
    hosts.iter().enumerate().filter(|(_, host)| matches(host)).map(|(index, _)| index).collect()
}

/// Looks the hosts up in parallel. A host has no addresses if its lookup fails or takes more than five seconds.
pub fn resolve_all(hosts: &[&str]) -> Vec<Vec<IpAddr>> {
    let deadline = Instant::now() + LOOKUP_TIMEOUT;
    let start_lookup = |host: &&str| {
        let ((sender, receiver), target) = (mpsc::channel(), (host.to_string(), 0));
        // The resolver cannot be interrupted, so a slow thread is left to end by itself.
        std::thread::spawn(move || {
            sender.send(target.to_socket_addrs().into_iter().flatten().map(|address| address.ip()).collect())
        });
        receiver
    };
    let lookups: Vec<_> = hosts.iter().map(start_lookup).collect();
    let time_left = || deadline.saturating_duration_since(Instant::now());
    lookups.iter().map(|lookup| lookup.recv_timeout(time_left()).unwrap_or_default()).collect()
}

/// Binding alone succeeds for any address under `ip_nonlocal_bind`. Connecting checks the source, and sends nothing.
fn is_local(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).and_then(|socket| socket.connect(socket.local_addr()?)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_host_names_by_whole_labels() {
        assert_eq!(named_like("db1", &["db10", "DB1.example.com.", "db2.db1"]), [1]);
        assert_eq!(named_like("db.east", &["db.west", "db.east.example.com"]), [1]);
        assert_eq!(named_like("10", &["10.0.0.1"]), [0; 0]);
    }
}
