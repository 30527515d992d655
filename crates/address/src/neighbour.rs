//! Sends address probes and announcements on an interface, and receives the claims of other hosts.

use crate::Error;
use crate::frame::{self, Mac};
use crate::link::Link;
use nix::sys::socket::{LinkAddr, MsgFlags, recvfrom, setsockopt, sockopt::BindToDevice};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{AddressFamily, Protocol, RecvFlags, SocketFlags, SocketType, ipproto, socket_with};
use std::io;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

/// Bounds one read, because the socket never runs empty on a busy network.
const FRAMES_PER_READ_MAX: usize = 256;

/// Another host's claim to an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddressClaim {
    /// The address.
    pub ip: IpAddr,
    /// The host's MAC address, if the frame included it.
    pub mac: Option<Mac>,
}

/// The ARP and ICMPv6 sockets of one Ethernet interface.
pub struct NeighbourSockets {
    to: LinkAddr,
    mac: Mac,
    arp: OwnedFd,
    icmp: Option<OwnedFd>,
}

impl NeighbourSockets {
    /// Opens the sockets, with `ipv6` also for neighbour discovery. Returns `None` for a non-Ethernet interface, which
    /// needs no announcements.
    ///
    /// # Errors
    /// A capability is missing, or the interface has disappeared.
    pub fn open(link: &Link, ipv6: bool) -> Result<Option<NeighbourSockets>, Error> {
        let Some(mac) = link.mac.filter(|_| !link.loopback) else { return Ok(None) };
        let failed = |error: io::Error| Error::of(format!("opening a packet socket on {}", link.name), error);
        let to = address(link.index).map_err(failed)?;
        // Receive only ARP: a socket for all protocols slows every packet of this host. Binding to the interface would
        // wait 10 ms for all CPUs, so `claims` filters by interface instead.
        let protocol = NonZeroU32::new(u32::from(0x0806_u16.to_be())).map(Protocol::from_raw);
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let arp = socket_with(AddressFamily::PACKET, SocketType::RAW, flags, protocol)
            .map_err(|error| failed(error.into()))?;
        let icmp = if ipv6 { listen_icmp(&link.name).map_err(failed)? } else { None };
        Ok(Some(NeighbourSockets { to, mac, arp, icmp }))
    }

    pub(crate) fn fds(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        [Some(&self.arp), self.icmp.as_ref()].into_iter().flatten().map(AsFd::as_fd)
    }

    /// Sends a probe for the holder of `ip`.
    ///
    /// # Errors
    /// Sending fails, for example because the interface is down.
    pub fn ask(&self, ip: IpAddr) -> Result<(), Error> {
        self.send(&frame::probe(ip, self.mac))
            .map_err(|error| Error::of(format!("probing the network for {ip}"), error))
    }

    /// Announces that this host holds the address.
    ///
    /// # Errors
    /// Sending fails.
    pub fn announce(&self, ip: IpAddr) -> Result<(), Error> {
        for frame in frame::announcements(ip, self.mac) {
            self.send(&frame).map_err(|error| Error::of(format!("announcing {ip}"), error))?;
        }
        Ok(())
    }

    fn send(&self, frame: &[u8]) -> io::Result<()> {
        nix::sys::socket::sendto(self.arp.as_raw_fd(), frame, &self.to, MsgFlags::empty())?;
        Ok(())
    }

    /// Returns the claims of other hosts since the last call.
    pub fn claims(&self) -> Vec<AddressClaim> {
        let mut claims = Vec::new();
        let mut buffer = [0; 1600];
        for _ in 0..FRAMES_PER_READ_MAX {
            // The socket is non-blocking.
            let Ok((length, from)) = recvfrom::<LinkAddr>(self.arp.as_raw_fd(), &mut buffer) else { break };
            if from.is_some_and(|from| from.ifindex() != self.to.ifindex()) {
                continue;
            }
            let claim = frame::arp_claim(buffer.get(..length).unwrap_or_default());
            claims.extend(claim.map(|(ip, mac)| AddressClaim { ip: ip.into(), mac: Some(mac) }));
        }
        for _ in 0..FRAMES_PER_READ_MAX {
            let Some(icmp) = &self.icmp else { break };
            let Ok((_, length)) = rustix::net::recv(icmp, &mut buffer[..], RecvFlags::DONTWAIT) else {
                break;
            };
            let claim = frame::icmp_claim(buffer.get(..length).unwrap_or_default());
            claims.extend(claim.map(|(ip, mac)| AddressClaim { ip: ip.into(), mac }));
        }
        // Some networks echo this host's own frames.
        claims.retain(|claim| claim.mac != Some(self.mac));
        claims
    }

    /// Waits for a frame or the deadline.
    pub(crate) fn wait(&self, until: Instant) {
        let Some(left) = until.checked_duration_since(Instant::now()) else { return };
        let mut fds: Vec<PollFd<'_>> =
            self.fds().map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN)).collect();
        // The caller checks both the deadline and the sockets, so the result is not needed.
        let _ = poll(&mut fds, Some(&timespec(left)));
    }
}

pub(crate) fn timespec(duration: Duration) -> Timespec {
    Timespec {
        tv_sec: i64::try_from(duration.as_secs()).unwrap_or(i64::MAX),
        tv_nsec: duration.subsec_nanos().into(),
    }
}

/// Returns the packet socket address of an interface.
fn address(index: u32) -> io::Result<LinkAddr> {
    nix::ifaddrs::getifaddrs()?
        .filter_map(|interface| interface.address?.as_link_addr().copied())
        .find(|address| u32::try_from(address.ifindex()) == Ok(index))
        .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the interface has gone"))
}

/// Returns `None` on a host without IPv6, where IPv4 must still work.
fn listen_icmp(name: &str) -> io::Result<Option<OwnedFd>> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = match socket_with(AddressFamily::INET6, SocketType::RAW, flags, Some(ipproto::ICMPV6)) {
        Err(rustix::io::Errno::AFNOSUPPORT) => return Ok(None),
        socket => socket?,
    };
    setsockopt(&socket, BindToDevice, &name.into())?;
    Ok(Some(socket))
}
