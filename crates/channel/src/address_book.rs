//! The addresses of peers whose endpoints are host names, for the times when DNS is outdated or unavailable.
//!
//! A hint is an address that a peer has connected from, or that somebody has reported. It may belong to a NAT gateway
//! or to another host, so only [`Client::probe`](crate::Client::probe) tries it. An address becomes the peer's location
//! when the peer has proved its name there in a TLS handshake.

use crate::names::split_endpoint;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::watch;

/// The limit on each kind of hint for one peer.
const HINTS_MAX: usize = 4;
/// The limit on the number of peers. Further peers are reached through DNS only.
const PEERS_MAX: usize = 4096;

/// The known addresses of peers, by endpoint. Clones share their content.
#[derive(Debug, Clone, Default)]
pub struct AddressBook {
    entries: watch::Sender<BTreeMap<String, PeerAddresses>>,
}

/// The known addresses of one peer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeerAddresses {
    /// The address at which the peer has last proved its name.
    pub location: Option<IpAddr>,
    /// The result of the last successful DNS lookup.
    pub resolved: Arc<[IpAddr]>,
    /// The hints from this process's own connections with the peer, newest first.
    pub observed: Vec<IpAddr>,
    /// The hints from other sources, newest first.
    pub reported: Vec<IpAddr>,
}

impl PeerAddresses {
    /// Returns whether DNS gives only other addresses than the peer's location.
    pub fn is_dns_outdated(&self) -> bool {
        !self.resolved.is_empty() && self.location.is_some_and(|ip| !self.resolved.contains(&ip))
    }
}

impl AddressBook {
    /// Returns the known addresses of `endpoint`.
    pub fn get(&self, endpoint: &str) -> PeerAddresses {
        self.entries.borrow().get(endpoint).cloned().unwrap_or_default()
    }

    /// Returns a receiver that is notified of every change.
    pub fn subscribe(&self) -> watch::Receiver<BTreeMap<String, PeerAddresses>> {
        self.entries.subscribe()
    }

    /// Returns the addresses for other services on a peer's host, without a lookup. The list is empty if no peer on
    /// `host` has been located.
    pub fn host_addresses(&self, host: &str) -> Arc<[IpAddr]> {
        let entries = self.entries.borrow();
        let is_on_host = |endpoint: &str| {
            split_endpoint(endpoint).is_some_and(|(name, _)| name.eq_ignore_ascii_case(host))
        };
        let mut on_host = entries.iter().filter(|(endpoint, _)| is_on_host(endpoint));
        match on_host.find_map(|(_, peer)| Some((peer.location?, &peer.resolved))) {
            // Another service may listen on only one of a host's addresses.
            Some((location, resolved)) if resolved.contains(&location) => Arc::clone(resolved),
            Some((location, _)) => Arc::new([location]),
            None => Arc::default(),
        }
    }

    /// Records the remote address of an authenticated connection with the peer as a hint.
    pub fn observe(&self, endpoint: &str, address: IpAddr) {
        self.update(endpoint, |peer| peer.location != Some(address) && add_hint(&mut peer.observed, address));
    }

    /// Records a hint from another source.
    pub fn report(&self, endpoint: &str, address: IpAddr) {
        self.update(endpoint, |peer| peer.location != Some(address) && add_hint(&mut peer.reported, address));
    }

    /// Sets the address that is tried first. Every connection still verifies the peer's certificate.
    pub fn set_location(&self, endpoint: &str, address: IpAddr) {
        self.update(endpoint, |peer| {
            let has_moved = peer.location.replace(address) != Some(address);
            if has_moved {
                peer.observed.clear();
                peer.reported.clear();
            }
            has_moved
        });
    }

    pub(crate) fn location(&self, endpoint: &str) -> Option<IpAddr> {
        self.entries.borrow().get(endpoint)?.location
    }

    pub(crate) fn set_resolved(&self, endpoint: &str, resolved: &Arc<[IpAddr]>) {
        self.update(endpoint, |peer| {
            std::mem::replace(&mut peer.resolved, Arc::clone(resolved)) != *resolved
        });
    }

    /// Waits until the addresses of `endpoint` meet a condition.
    pub async fn wait_for(&self, endpoint: &str, condition: impl Fn(&PeerAddresses) -> bool) {
        // The wait cannot fail, because `self` holds a sender.
        let _ = self.subscribe().wait_for(|entries| entries.get(endpoint).is_some_and(&condition)).await;
    }

    /// Applies `change`, which returns whether it has changed anything. An endpoint with an IP address has no entry.
    fn update(&self, endpoint: &str, change: impl FnOnce(&mut PeerAddresses) -> bool) {
        if has_host_name(endpoint) {
            self.entries.send_if_modified(|entries| match entries.get_mut(endpoint) {
                Some(peer) => change(peer),
                None => entries.len() < PEERS_MAX && change(entries.entry(endpoint.to_owned()).or_default()),
            });
        }
    }
}

/// Returns whether the host of `endpoint` is a name instead of an IP address.
pub fn has_host_name(endpoint: &str) -> bool {
    split_endpoint(endpoint).is_some_and(|(host, _)| host.parse::<IpAddr>().is_err())
}

fn add_hint(hints: &mut Vec<IpAddr>, address: IpAddr) -> bool {
    let is_new = !hints.contains(&address);
    if is_new {
        hints.insert(0, address);
        hints.truncate(HINTS_MAX);
    }
    is_new
}
