//! Per-address rate limits for requests and failed logins.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Sustained request rate per address. Several load balancers and dashboards need only tens per second.
const RATE_PER_S: f64 = 200.0;
/// Capacity of the token bucket.
const BURST: f64 = 400.0;
/// The number of failed logins that locks an address out.
const FAILED_LOGINS_MAX: u32 = 10;
/// The window starts at the first failed login.
const LOCKOUT_WINDOW: Duration = Duration::from_secs(60);
/// Limit on tracked addresses. The least recently seen are evicted.
const ADDRESSES_MAX: usize = 4096;

#[derive(Default)]
pub(crate) struct Limits {
    peers: Mutex<HashMap<IpAddr, Peer>>,
}

struct Peer {
    heard: Instant,
    /// Tokens left in the bucket.
    left: f64,
    wrong: u32,
    wrong_since: Instant,
}

impl Limits {
    /// Counts a request. Returns the time to wait if it exceeds the limit.
    pub(crate) fn request(&self, from: IpAddr) -> Result<(), Duration> {
        let now = Instant::now();
        let mut peers = self.peers(now);
        let peer = peers.entry(network(from)).or_insert_with(|| Peer::new(now));
        let gained = now.saturating_duration_since(peer.heard).as_secs_f64() * RATE_PER_S;
        peer.heard = now;
        peer.left = (peer.left + gained).min(BURST);
        if peer.left < 1.0 {
            return Err(Duration::from_secs_f64((1.0 - peer.left) / RATE_PER_S));
        }
        peer.left -= 1.0;
        Ok(())
    }

    /// Returns the time to wait if the address is locked out. A lockout also rejects valid credentials, because the
    /// response would otherwise reveal a correct guess.
    pub(crate) fn may_log_in(&self, from: IpAddr) -> Result<(), Duration> {
        let now = Instant::now();
        let peers = self.peers(now);
        let Some(peer) = peers.get(&network(from)) else { return Ok(()) };
        let over = peer.wrong_since + LOCKOUT_WINDOW;
        if peer.wrong >= FAILED_LOGINS_MAX && now < over { Err(over - now) } else { Ok(()) }
    }

    /// Counts a failed login. Returns `true` if it starts a lockout.
    pub(crate) fn record_failed_login(&self, from: IpAddr) -> bool {
        let now = Instant::now();
        let mut peers = self.peers(now);
        let peer = peers.entry(network(from)).or_insert_with(|| Peer::new(now));
        if peer.wrong == 0 || now >= peer.wrong_since + LOCKOUT_WINDOW {
            (peer.wrong, peer.wrong_since) = (0, now);
        }
        peer.wrong += 1;
        peer.wrong == FAILED_LOGINS_MAX
    }

    fn peers(&self, now: Instant) -> MutexGuard<'_, HashMap<IpAddr, Peer>> {
        let mut peers = self.peers.lock().unwrap_or_else(PoisonError::into_inner);
        if peers.len() >= ADDRESSES_MAX {
            // Evict expired entries first, and addresses with failed logins last.
            peers.retain(|_, peer| now.saturating_duration_since(peer.heard) < LOCKOUT_WINDOW);
        }
        if peers.len() >= ADDRESSES_MAX {
            let mut oldest: Vec<_> =
                peers.iter().map(|(ip, peer)| (peer.wrong > 0, peer.heard, *ip)).collect();
            oldest.sort_unstable();
            for (_, _, ip) in oldest.into_iter().take(ADDRESSES_MAX / 4) {
                peers.remove(&ip);
            }
        }
        peers
    }
}

impl Peer {
    fn new(now: Instant) -> Peer {
        Peer { heard: now, left: BURST, wrong: 0, wrong_since: now }
    }
}

/// Maps an IPv6 address to its /64, because one client usually controls the whole network.
pub(super) fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let mut segments = address.segments();
            segments[4..].fill(0);
            IpAddr::V6(segments.into())
        }
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 7));

    #[tokio::test(start_paused = true)]
    async fn limits_the_rate_after_a_burst() {
        let limits = Limits::default();
        let burst = (0..1000).take_while(|_| limits.request(PEER).is_ok()).count();
        assert_eq!(burst, 400);
        assert!(limits.request(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST)).is_ok(), "others may go on");
        tokio::time::advance(Duration::from_millis(100)).await;
        let more = (0..1000).take_while(|_| limits.request(PEER).is_ok()).count();
        assert_eq!(more, 20);
    }

    #[tokio::test(start_paused = true)]
    async fn wrong_logins_are_counted_by_address_and_forgotten() {
        let limits = Limits::default();
        for number in 1..=10 {
            assert!(limits.may_log_in(PEER).is_ok());
            assert_eq!(limits.record_failed_login(PEER), number == 10);
        }
        let wait = limits.may_log_in(PEER).unwrap_err();
        assert!(wait <= Duration::from_secs(60) && wait > Duration::from_secs(59));
        assert!(limits.may_log_in(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST)).is_ok());
        tokio::time::advance(Duration::from_secs(61)).await;
        assert!(limits.may_log_in(PEER).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn eviction_keeps_lockouts() {
        let limits = Limits::default();
        for _ in 0..10 {
            limits.record_failed_login(PEER);
        }
        for number in 0..20_000u32 {
            let _ = limits.request(IpAddr::V4((0x0b00_0000 + number).into()));
        }
        assert!(limits.peers.lock().unwrap().len() <= ADDRESSES_MAX);
        assert!(limits.may_log_in(PEER).is_err());
        let one: IpAddr = "2001:db8::1".parse().unwrap();
        let other: IpAddr = "2001:db8::ffff:1".parse().unwrap();
        assert_eq!(network(one), network(other));
    }
}
