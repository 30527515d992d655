//! Allocates an IP address to each node. All nodes of a cluster use the same ports.

use anyhow::{Result, bail, ensure};
use std::net::{Ipv4Addr, TcpListener};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};

/// Agent and server ports, in order of preference.
const PORTS: [(u16, u16); 4] = [(8801, 3306), (18801, 13306), (28801, 23306), (38801, 33306)];
/// An agent uses consecutive ports for RPC, the HTTP API and its two client ports.
const PORTS_PER_AGENT: u16 = 4;
/// The number of random blocks that are tried with each pair of ports.
const ATTEMPTS: usize = 10;
/// The number of addresses in a block. The first is not assigned to a node.
const BLOCK_SIZE: u8 = 16;

/// The addresses of one cluster, including those of nodes that are added later.
#[derive(Debug)]
pub struct AddressBlock {
    base: Ipv4Addr,
    pub(crate) agent_port: u16,
    /// The port of the servers.
    pub mysql_port: u16,
    /// The account host pattern that matches the cluster's clients.
    pub client_subnet: &'static str,
    _reservation: Option<UnixListener>,
}

impl AddressBlock {
    /// Reserves a block of loopback addresses until the value is dropped.
    ///
    /// # Errors
    /// No block with free ports was found.
    pub fn on_loopback() -> Result<Self> {
        for ports in PORTS {
            for _ in 0..ATTEMPTS {
                // Avoid 127.0.0.*, where other programs listen.
                let base = Ipv4Addr::new(
                    127,
                    0,
                    rand::random_range(1..=254),
                    rand::random_range(0..15) * BLOCK_SIZE,
                );
                if let Some(block) = Self::reserve(base, ports) {
                    return Ok(block);
                }
            }
        }
        bail!(
            "no free loopback addresses were found: another program listens on or next to the ports {} on all addresses \
             (check with: ss -ltn)",
            PORTS.map(|(agent, mysql)| format!("{agent}, {mysql}")).join(", ")
        )
    }

    /// Returns the addresses after `base` in a network that no other cluster uses.
    pub fn in_private_network(base: Ipv4Addr, client_subnet: &'static str) -> Self {
        let (agent_port, mysql_port) = PORTS[0];
        Self { base, agent_port, mysql_port, client_subnet, _reservation: None }
    }

    fn reserve(base: Ipv4Addr, (agent_port, mysql_port): (u16, u16)) -> Option<Self> {
        // An abstract socket is a lock that spans users and disappears with its process. Its name omits the ports, so
        // clusters with different ports exclude each other too.
        let name = SocketAddr::from_abstract_name(format!("xenon-playground-{base}")).ok()?;
        let _reservation = Some(UnixListener::bind_addr(&name).ok()?);
        // Probe the whole block: the processes of a killed cluster can outlive its reservation.
        for offset in 0..u32::from(BLOCK_SIZE) {
            for port in (agent_port..agent_port + PORTS_PER_AGENT).chain([mysql_port]) {
                TcpListener::bind((Ipv4Addr::from(base.to_bits() + offset), port)).ok()?;
            }
        }
        Some(Self { base, agent_port, mysql_port, client_subnet: "127.0.0.0/255.0.0.0", _reservation })
    }

    /// Returns the address of the node with a zero-based index.
    ///
    /// # Errors
    /// The address would be outside the block.
    pub fn address(&self, index: usize) -> Result<Ipv4Addr> {
        ensure!(index < usize::from(BLOCK_SIZE - 1), "a local cluster has at most {} nodes", BLOCK_SIZE - 1);
        Ok(Ipv4Addr::from(self.base.to_bits() + u32::try_from(index + 1)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_is_exclusive_for_all_ports_and_ends_before_the_next() {
        let block = AddressBlock::on_loopback().expect("free addresses");
        assert!(PORTS.iter().all(|ports| AddressBlock::reserve(block.base, *ports).is_none()));
        assert_eq!(block.address(14).expect("the last address").to_bits(), block.base.to_bits() + 15);
        assert!(block.address(15).is_err());
    }

    #[test]
    fn rejects_a_block_with_a_listener_on_a_spare_address() {
        let block = AddressBlock::on_loopback().expect("free addresses");
        let (base, ports) = (block.base, (block.agent_port, block.mysql_port));
        let _leftover =
            TcpListener::bind((block.address(9).expect("an address"), ports.0 + 3)).expect("bind");
        drop(block);
        assert!(AddressBlock::reserve(base, ports).is_none());
    }
}
