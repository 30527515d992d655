//! Interprets `--members`.

use crate::failure::{Failure, Outcome};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use xenon_config::{AddressError, Endpoint, InitOptions};

/// Parses a host with an optional port.
pub(super) fn parse(text: &str) -> Result<Endpoint, AddressError> {
    let (text, port) = (text.trim(), InitOptions::default().port);
    match text.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
        Ok(address) => format!("[{address}]:{port}").parse(),
        Err(_) if text.is_empty() || text.contains(':') => text.parse(),
        Err(_) => format!("{text}:{port}").parse(),
    }
}

/// Returns this host's member.
pub(super) fn local(members: &[Endpoint], given: Option<&Endpoint>) -> Outcome<Endpoint> {
    let own = match given {
        Some(own) if members.contains(own) => Ok(own.clone()),
        Some(own) => Err(format!("{own} is not in --members")),
        None => crate::access::environment().local_member(members).map_err(|error| error.to_string()),
    };
    own.map_err(|what| {
        Failure::new(what).hint("list this host in --members, or name its entry with --address").usage()
    })
}

/// Returns the addresses of each member. A name without any is probably mistyped, and the cluster would wait for it.
pub(super) fn addresses(members: &[Endpoint]) -> Outcome<Vec<Vec<IpAddr>>> {
    let hosts: Vec<&str> = members.iter().map(Endpoint::host).collect();
    let addresses = xenon_host::resolve_all(&hosts);
    match hosts.iter().zip(&addresses).find(|(_, list)| list.is_empty()) {
        None => Ok(addresses),
        Some((host, _)) => Err(Failure::new(format!("the name {host} does not resolve"))
            .hint("correct it, add it to DNS or /etc/hosts, or list addresses instead")),
    }
}

/// Returns a wildcard address if other hosts could not reach the one that this host's name resolves to. Debian and
/// Ubuntu map a host's own name to 127.0.1.1.
pub(super) fn bind_address(members: &[Endpoint], own: &Endpoint) -> Outcome<Option<IpAddr>> {
    let addresses = addresses(members)?;
    let resolves_to_loopback = members
        .iter()
        .zip(&addresses)
        .any(|(member, list)| member == own && list.iter().any(IpAddr::is_loopback));
    let uses_ipv6 = addresses.iter().flatten().any(|address| address.is_ipv6() && !address.is_loopback());
    let wildcard = if uses_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    Ok((resolves_to_loopback && !own.is_loopback()).then_some(wildcard))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adds_the_default_port() {
        let parsed = [" db1", "db1:9", "fd00::1", "[fd00::1]:9"].map(|text| parse(text).unwrap().to_string());
        assert_eq!(parsed, ["db1:8801", "db1:9", "[fd00::1]:8801", "[fd00::1]:9"]);
        assert!(["", "db1:", "db 1", "0.0.0.0"].iter().all(|text| parse(text).is_err()));
    }
}
