//! Lists interfaces, and adds and removes addresses, through rtnetlink.

use crate::frame::Mac;
use crate::link::Link;
use crate::netlink::{
    ACK, CREATE, DUMP, Message, REPLACE, REQUEST, Received, Socket, attributes, messages, u16_at, u32_at,
};
use crate::{Error, Service};
use nix::sys::socket::SockProtocol;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::BorrowedFd;

const NEW_LINK: u16 = 16;
const DEL_LINK: u16 = 17;
const GET_LINK: u16 = 18;
const NEW_ADDRESS: u16 = 20;
const DEL_ADDRESS: u16 = 21;
const GET_ADDRESS: u16 = 22;

const GROUP_LINK: u32 = 0x1;
const GROUP_IPV4_ADDRESS: u32 = 0x10;
const GROUP_IPV6_ADDRESS: u32 = 0x100;

const IPV4: u8 = 2;
const IPV6: u8 = 10;

/// Skips the kernel's duplicate address detection, which makes the address unusable for a second. The agent probes for
/// duplicates beforehand.
const IFA_F_NODAD: u8 = 0x02;

/// An address that is assigned to this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InterfaceAddress {
    /// Index of its interface.
    pub link: u32,
    /// The address and its prefix.
    pub service: Service,
    /// The address has no lifetime, so Xenon did not add it.
    pub permanent: bool,
}

/// A relevant kernel notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Added(IpAddr),
    Removed(IpAddr),
    Link,
    /// Events were lost: everything must be read again.
    Lost,
}

/// A netlink client that lists, adds and removes addresses.
pub struct Routes {
    socket: Socket,
}

impl Routes {
    /// Opens the socket.
    ///
    /// # Errors
    /// Netlink is unavailable.
    pub fn open() -> Result<Routes, Error> {
        let socket = Socket::open(SockProtocol::NetlinkRoute, 0)
            .map_err(|error| Error::of("opening a netlink socket", error))?;
        Ok(Routes { socket })
    }

    /// Lists all interfaces.
    ///
    /// # Errors
    /// The netlink request fails.
    pub fn links(&mut self) -> Result<Vec<Link>, Error> {
        let request = || Message::new(GET_LINK, REQUEST | DUMP).put(&[0; 16]);
        self.socket.dump(request, link).map_err(|error| Error::of("listing the interfaces", error))
    }

    /// Lists all addresses.
    ///
    /// # Errors
    /// The netlink request fails.
    pub fn addresses(&mut self) -> Result<Vec<InterfaceAddress>, Error> {
        let request = || Message::new(GET_ADDRESS, REQUEST | DUMP).put(&[0; 8]);
        self.socket.dump(request, held).map_err(|error| Error::of("listing the addresses", error))
    }

    /// Adds an address or renews its lifetime. The kernel removes it after `valid_s` seconds.
    ///
    /// # Errors
    /// The kernel rejects the request.
    pub fn add(&mut self, link: &Link, service: Service, valid_s: u32) -> Result<(), Error> {
        let octets = octets(service.ip);
        // Outgoing connections must not use this source address, because they would break when it moves. IPv6 avoids an
        // address whose preferred lifetime is 0, and IPv4 avoids secondary addresses.
        let preferred_s = if service.ip.is_ipv4() { valid_s } else { 0 };
        let mut lifetime = Vec::from(preferred_s.to_ne_bytes());
        lifetime.extend(valid_s.to_ne_bytes());
        lifetime.extend([0; 8]);
        let flags = if service.ip.is_ipv6() { IFA_F_NODAD } else { 0 };
        let message = Message::new(NEW_ADDRESS, REQUEST | ACK | CREATE | REPLACE)
            .put(&[family(service.ip), service.prefix, flags, 0])
            .put(&link.index.to_ne_bytes())
            .attribute(2, &octets)
            .attribute(1, &octets)
            .attribute(6, &lifetime);
        self.socket
            .ask(message)
            .map_err(|error| Error::of(format!("adding {service} to {}", link.name), error))
    }

    /// Removes an address from every interface, with any prefix. Returns the number of assignments.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn remove(&mut self, ip: IpAddr) -> Result<usize, Error> {
        let places: Vec<InterfaceAddress> =
            self.addresses()?.into_iter().filter(|held| held.service.ip == ip).collect();
        for held in &places {
            let message = Message::new(DEL_ADDRESS, REQUEST | ACK)
                .put(&[family(ip), held.service.prefix, 0, 0])
                .put(&held.link.to_ne_bytes())
                .attribute(2, &octets(ip));
            match self.socket.ask(message) {
                // The address has just disappeared, which counts as success.
                Err(error) if error.raw_os_error() == Some(nix::errno::Errno::EADDRNOTAVAIL as i32) => {}
                done => done.map_err(|error| Error::of(format!("removing {ip}"), error))?,
            }
        }
        Ok(places.len())
    }
}

/// A subscription to interface and address changes.
pub(crate) struct ChangeListener {
    socket: Socket,
}

impl ChangeListener {
    pub(crate) fn open() -> Result<ChangeListener, Error> {
        let groups = GROUP_LINK | GROUP_IPV4_ADDRESS | GROUP_IPV6_ADDRESS;
        let socket = Socket::open(SockProtocol::NetlinkRoute, groups)
            .map_err(|error| Error::of("opening a netlink socket for events", error))?;
        Ok(ChangeListener { socket })
    }

    pub(crate) fn fd(&self) -> BorrowedFd<'_> {
        self.socket.fd()
    }

    /// Returns the pending changes, from at most 64 datagrams.
    pub(crate) fn read(&mut self) -> Vec<Change> {
        let mut changes = Vec::new();
        for _ in 0..64 {
            match self.socket.event() {
                Ok(Some(bytes)) => changes.extend(messages(bytes).filter_map(|message| change(&message))),
                Ok(None) => break,
                Err(_) => {
                    changes.push(Change::Lost);
                    break;
                }
            }
        }
        changes
    }
}

fn change(message: &Received<'_>) -> Option<Change> {
    match message.kind {
        NEW_ADDRESS => Some(Change::Added(held_at(message)?.service.ip)),
        DEL_ADDRESS => Some(Change::Removed(held_at(message)?.service.ip)),
        NEW_LINK | DEL_LINK => Some(Change::Link),
        _ => None,
    }
}

fn held(message: &Received<'_>) -> Option<InterfaceAddress> {
    if message.kind == NEW_ADDRESS { held_at(message) } else { None }
}

fn held_at(message: &Received<'_>) -> Option<InterfaceAddress> {
    let body = message.body;
    let (prefix, link) = (*body.get(1)?, u32_at(body, 4)?);
    let find = |wanted: u16| {
        attributes(body.get(8..).unwrap_or_default())
            .find(|(kind, _)| *kind == wanted)
            .map(|(_, value)| value)
    };
    // Prefer IFA_LOCAL (2): on a point-to-point link, IFA_ADDRESS (1) is the remote end.
    let ip = address(find(2).or_else(|| find(1))?)?;
    let valid_s = find(6).and_then(|lifetime| u32_at(lifetime, 4)).unwrap_or(u32::MAX);
    Some(InterfaceAddress { link, service: Service { ip, prefix }, permanent: valid_s == u32::MAX })
}

fn link(message: &Received<'_>) -> Option<Link> {
    if message.kind != NEW_LINK {
        return None;
    }
    let body = message.body;
    let (kind, index, flags) = (u16_at(body, 2)?, u32_at(body, 4)?, u32_at(body, 8)?);
    let find = |wanted: u16| {
        attributes(body.get(16..).unwrap_or_default())
            .find(|(kind, _)| *kind == wanted)
            .map(|(_, value)| value)
    };
    let name = find(3)?;
    let name = String::from_utf8_lossy(name.strip_suffix(&[0]).unwrap_or(name)).into_owned();
    let ethernet = kind == 1;
    let mac = find(1).filter(|_| ethernet).and_then(|bytes| <[u8; 6]>::try_from(bytes).ok()).map(Mac);
    Some(Link {
        index,
        name,
        mac,
        up: flags & 0x1 != 0,
        carrier: flags & 0x1_0000 != 0,
        loopback: flags & 0x8 != 0,
        ipv6: find(26).is_none_or(has_ipv6),
    })
}

/// Whether an interface's `IFLA_AF_SPEC` shows IPv6 as enabled. The IPv6 entry lists the settings by index. It is
/// absent if IPv6 is disabled on the whole host or the MTU is too small.
fn has_ipv6(families: &[u8]) -> bool {
    const SETTINGS: u16 = 2;
    const DISABLE_IPV6: usize = 26;
    let Some((_, ipv6)) = attributes(families).find(|(family, _)| *family == u16::from(IPV6)) else {
        return false;
    };
    let settings = attributes(ipv6).find(|(kind, _)| *kind == SETTINGS).map(|(_, value)| value);
    settings.and_then(|settings| u32_at(settings, 4 * DISABLE_IPV6)).unwrap_or(0) == 0
}

fn family(ip: IpAddr) -> u8 {
    if ip.is_ipv4() { IPV4 } else { IPV6 }
}

fn octets(ip: IpAddr) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    }
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    match bytes.len() {
        4 => Some(Ipv4Addr::from(<[u8; 4]>::try_from(bytes).ok()?).into()),
        16 => Some(Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?).into()),
        _ => None,
    }
}
