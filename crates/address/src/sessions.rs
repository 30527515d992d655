//! Resets the TCP connections to a service address before it is removed.
//!
//! Otherwise a client that waits for a result hangs until its own timeout: the server cannot send from a removed
//! address, and the client sends nothing that would trigger a reset.

use crate::Error;
use crate::netlink::{ACK, DUMP, Message, REQUEST, Socket};
use nix::sys::socket::SockProtocol;
use std::net::IpAddr;
use std::time::{Duration, Instant};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
const TCP: u8 = 6;
/// All TCP states except `LISTEN`, `TIME_WAIT` and `CLOSE`.
const STATES: u32 = !(1 << 10 | 1 << 6 | 1 << 7 | 1 << 0);
const FAMILIES: [u8; 2] = [2, 10];
/// This many resets take a few milliseconds. They are sent even after the deadline, which a thread on a busy host can
/// miss.
const RESETS_MIN: usize = 256;
/// The socket ID, which follows family, state, timer and retransmissions.
const ID: std::ops::Range<usize> = 4..52;

/// Resets the TCP connections whose local address is in `ips`, and returns their number. After 256 resets it stops once
/// `bound` has elapsed, because the removal of the address must not wait.
///
/// # Errors
/// The kernel lacks `CONFIG_INET_DIAG_DESTROY`, or denies permission.
pub fn reset(ips: &[IpAddr], bound: Duration) -> Result<usize, Error> {
    let until = Instant::now() + bound;
    let failed = |error: std::io::Error| Error::of("resetting connections", error);
    let mut socket = Socket::open(SockProtocol::NetlinkSockDiag, 0).map_err(failed)?;
    let mut count = 0;
    for family in FAMILIES {
        let request = || {
            Message::new(SOCK_DIAG_BY_FAMILY, REQUEST | DUMP)
                .put(&[family, TCP, 0, 0])
                .put(&STATES.to_ne_bytes())
                .put(&[0; 48])
        };
        let found = socket
            .dump(request, |message| {
                let id = message.body.get(ID)?;
                local(family, id).filter(|ip| ips.contains(ip)).map(|_| id.to_vec())
            })
            .map_err(failed)?;
        for id in found {
            if count >= RESETS_MIN && Instant::now() > until {
                return Ok(count);
            }
            let message = Message::new(SOCK_DESTROY, REQUEST | ACK)
                .put(&[family, TCP, 0, 0])
                .put(&STATES.to_ne_bytes())
                .put(&id);
            match socket.ask(message) {
                Ok(()) => count += 1,
                // The connection has already closed.
                Err(error) if error.raw_os_error() == Some(nix::errno::Errno::ENOENT as i32) => {}
                Err(error) => return Err(failed(error)),
            }
        }
    }
    Ok(count)
}

/// Returns the local address: the 16 bytes after the ports. Dual-stack sockets report IPv4 as mapped IPv6.
fn local(family: u8, id: &[u8]) -> Option<IpAddr> {
    let source: [u8; 16] = id.get(4..20)?.try_into().ok()?;
    if family == 2 {
        let [a, b, c, d, ..] = source;
        return Some(IpAddr::from([a, b, c, d]));
    }
    Some(IpAddr::from(source).to_canonical())
}
