//! Selects the network interface for a service address.

use crate::Service;
use crate::frame::Mac;
use crate::route::InterfaceAddress;
use std::net::IpAddr;

/// An interface of this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// The interface index.
    pub index: u32,
    /// The interface name.
    pub name: String,
    /// The MAC address of an Ethernet-like interface. Other interfaces need no announcements.
    pub mac: Option<Mac>,
    /// The interface is administratively up.
    pub up: bool,
    /// The interface has a carrier.
    pub carrier: bool,
    /// This is the loopback interface.
    pub loopback: bool,
    /// IPv6 is enabled on the interface.
    pub ipv6: bool,
}

/// There is no interface for an address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoLink {
    /// The configured interface does not exist.
    #[error("this host has no interface {name:?} (address.service-interface); it has {others}")]
    Named {
        /// The name.
        name: String,
        /// The names of the existing interfaces.
        others: String,
    },
    /// No interface has an address in the same network.
    #[error(
        "no interface of this host has an address in the network of {service}: name the one to use \
         (address.service-interface), or correct the prefix"
    )]
    Unknown {
        /// The address.
        service: Service,
    },
    /// The interface has IPv6 disabled.
    #[error("IPv6 is switched off on {link} (sysctl net.ipv6.conf.{link}.disable_ipv6)")]
    NoIpv6 {
        /// The interface.
        link: String,
    },
}

/// Returns the interface called `name`, or without a name the interface with an address in the same network.
///
/// # Errors
/// No interface is suitable.
pub fn choose(
    service: Service,
    name: Option<&str>,
    links: &[Link],
    held: &[InterfaceAddress],
) -> Result<Link, NoLink> {
    if let Some(name) = name {
        let Some(link) = links.iter().find(|link| link.name == name) else {
            let others: Vec<&str> = links.iter().map(|link| link.name.as_str()).take(16).collect();
            return Err(NoLink::Named { name: name.to_owned(), others: others.join(", ") });
        };
        if service.ip.is_ipv6() && !link.ipv6 {
            return Err(NoLink::NoIpv6 { link: name.to_owned() });
        }
        return Ok(link.clone());
    }
    let candidates = held
        .iter()
        .filter(|held| held.service.ip != service.ip)
        .filter(|held| {
            same_network(held.service.ip, service.ip, held.service.prefix)
                || same_network(held.service.ip, service.ip, service.prefix)
        })
        .filter_map(|held| links.iter().find(|link| link.index == held.link && !link.loopback));
    // Prefer interfaces that are up.
    candidates
        .max_by_key(|link| (link.up, link.carrier, std::cmp::Reverse(link.index)))
        .cloned()
        .ok_or(NoLink::Unknown { service })
}

/// Returns the address and prefix to add. If the host's own address already provides the route, this is a /32 or /128.
/// With a network prefix, the service address could become the primary address of its subnet, and removing it would
/// also remove the host's own.
pub(crate) fn with_effective_prefix(service: Service, link: &Link, held: &[InterfaceAddress]) -> Service {
    let covered = held
        .iter()
        .filter(|held| held.link == link.index && held.service.ip != service.ip)
        .any(|held| same_network(held.service.ip, service.ip, held.service.prefix));
    let whole = if service.ip.is_ipv4() { 32 } else { 128 };
    if covered { Service { prefix: whole, ..service } } else { service }
}

/// Whether the first `prefix` bits are equal. A prefix of 0 never matches.
fn same_network(one: IpAddr, other: IpAddr, prefix: u8) -> bool {
    let bits = |ip: IpAddr| match ip {
        IpAddr::V4(ip) => (u128::from(u32::from(ip)) << 96, 32),
        IpAddr::V6(ip) => (u128::from(ip), 128),
    };
    let ((a, width), (b, other_width)) = (bits(one), bits(other));
    width == other_width && prefix > 0 && prefix <= width && (a ^ b) >> (128 - u32::from(prefix)) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(index: u32, name: &str) -> Link {
        let (mac, up, carrier) = (None, true, true);
        Link { index, name: name.to_owned(), mac, up, carrier, loopback: index == 1, ipv6: index != 3 }
    }

    fn held(link: u32, ip: &str, prefix: u8) -> InterfaceAddress {
        InterfaceAddress { link, service: service(ip, prefix), permanent: true }
    }

    fn service(ip: &str, prefix: u8) -> Service {
        Service { ip: ip.parse().unwrap(), prefix }
    }

    #[test]
    fn chooses_interface_in_same_network() {
        let links = [link(1, "lo"), link(2, "eth0"), link(3, "eth1")];
        let there = [
            held(1, "127.0.0.1", 8),
            held(2, "10.0.0.1", 24),
            held(3, "10.1.0.1", 16),
            held(3, "fd00::1", 64),
        ];
        let name = |ip: &str, prefix: u8| {
            choose(service(ip, prefix), None, &links, &there)
                .map(|link| link.name)
                .map_err(|error| error.to_string())
        };
        assert_eq!(name("10.0.0.100", 24).unwrap(), "eth0");
        // A /32 address matches the network of the host's own address.
        assert_eq!(name("10.1.9.100", 32).unwrap(), "eth1");
        assert_eq!(name("fd00::100", 128).unwrap(), "eth1");
        assert!(name("10.7.0.1", 24).unwrap_err().contains("10.7.0.1/24"));
        // Neither the loopback interface nor the service address itself counts as a match.
        assert!(name("127.0.0.9", 8).is_err());
        let left = [held(2, "10.7.0.1", 24)];
        assert!(choose(service("10.7.0.1", 24), None, &links, &left).is_err());
        assert_eq!(choose(service("10.7.0.1", 24), Some("eth1"), &links, &there).unwrap().name, "eth1");
        let error = choose(service("fd07::1", 64), Some("eth1"), &links, &there).unwrap_err().to_string();
        assert!(error.contains("IPv6 is switched off on eth1"), "{error}");
        let error = choose(service("10.7.0.1", 24), Some("eth9"), &links, &there).unwrap_err().to_string();
        assert!(error.contains("eth9") && error.contains("lo, eth0, eth1"), "{error}");
    }

    #[test]
    fn uses_host_prefix_when_route_exists() {
        let eth0 = link(2, "eth0");
        let there = [held(2, "10.0.0.1", 24), held(3, "10.9.0.1", 24)];
        assert_eq!(with_effective_prefix(service("10.0.0.100", 24), &eth0, &there).prefix, 32);
        assert_eq!(with_effective_prefix(service("10.9.0.100", 24), &eth0, &there).prefix, 24);
        assert_eq!(
            with_effective_prefix(service("fd00::100", 64), &eth0, &[held(2, "fd00::1", 64)]).prefix,
            128
        );
    }
}
