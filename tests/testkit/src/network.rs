//! Virtual hosts for partition tests. Each node has a network namespace on a shared bridge, and the clients have
//! another. The bridge drops the packets, so a host sees timeouts instead of errors.
//!
//! ```text
//!   node1 10.77.0.1 ──┐
//!   node2 10.77.0.2 ──┼── bridge (in a namespace of its own) ── clients 10.77.0.250
//!   node3 10.77.0.3 ──┘
//! ```
//!
//! The addresses exist in these namespaces only, so any number of such networks can be there at the same time.

use crate::dns::{self, Names, name_servers};
use crate::namespace::Namespace;
use anyhow::{Context, Result, anyhow};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::net::{Ipv4Addr, UdpSocket};
use std::process::{Child, Command};
use std::sync::{Mutex, PoisonError};

/// The last octet of the clients' address; the nodes' begin at 1.
const CLIENTS: u8 = 250;
pub(crate) const NETWORK_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 0);
/// The account host pattern that matches all hosts of the network.
pub(crate) const CLIENT_SUBNET: &str = "10.77.0.0/255.255.255.0";

/// The direction in which a partition drops a host's packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// Packets in both directions.
    Both,
    /// Packets to the host.
    Incoming,
    /// Packets from the host.
    Outgoing,
}

/// The extent of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// The host is isolated from the other nodes but not from clients, which risks a split brain.
    Nodes,
    /// The host is isolated from both nodes and clients.
    Everybody,
}

/// A bridge with hosts. After it is dropped, each namespace disappears with its last process.
#[derive(Debug)]
pub struct Network {
    bridge: Namespace,
    clients: Namespace,
    hosts: Mutex<Hosts>,
}

#[derive(Debug, Default)]
struct Hosts {
    namespaces: BTreeMap<usize, Namespace>,
    /// The names of the renamed hosts. The others have this machine's name.
    names: BTreeMap<usize, (String, Namespace)>,
    partitions: BTreeSet<(usize, Direction, Reach)>,
    firewall: BTreeSet<FirewallRule>,
    /// The host and port of each server that gets no new connections.
    closed_ports: BTreeSet<(usize, u16)>,
    /// The bridge forwards nothing between these groups of hosts.
    groups: Vec<Vec<usize>>,
}

/// A firewall rule that blocks traffic from one host to one port of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FirewallRule {
    /// The index of the source host.
    pub from: usize,
    /// The index of the destination host.
    pub to: usize,
    /// The destination TCP port.
    pub port: u16,
}

impl Network {
    /// Returns the reason why this process cannot create network namespaces, if there is one.
    pub fn obstacle() -> Option<String> {
        if !rustix::process::geteuid().is_root() {
            return Some("network namespaces need root".to_owned());
        }
        let made = Namespace::create().err()?;
        Some(format!("network namespaces cannot be made here: {made:#}"))
    }

    /// Creates a bridge with the clients' host and no nodes.
    ///
    /// # Errors
    /// The process is not root, or `unshare`, `ip` or `nft` is missing.
    pub fn create() -> Result<Self> {
        let network =
            Self { bridge: Namespace::create()?, clients: Namespace::create()?, hosts: Mutex::default() };
        // Without spanning tree a port forwards as soon as it is up.
        network.bridge.run("ip", &["-batch", "-"], "link add br0 type bridge\nlink set br0 up\n")?;
        // All traffic between hosts passes the forward hook.
        let filter = "add table bridge faults\n\
             add chain bridge faults cuts { type filter hook forward priority 0; }\n";
        network.bridge.run("nft", &["-f", "-"], filter)?;
        network.connect("clients", &network.clients, CLIENTS)?;
        Ok(network)
    }

    /// Connects a host to the bridge with a veth pair.
    fn connect(&self, port: &str, host: &Namespace, octet: u8) -> Result<()> {
        let path = host.path();
        let veth = format!(
            "link add {port} type veth peer name eth0 netns {}\nlink set {port} master br0\nlink set {port} up\n",
            path.display()
        );
        self.bridge.run("ip", &["-batch", "-"], &veth)?;
        let address = Ipv4Addr::new(10, 77, 0, octet);
        // A host reaches its own address through loopback. The IPv6 address is unique, so skip duplicate address
        // detection, which takes a second.
        let inside = format!(
            "link set lo up\n\
             address add {address}/24 dev eth0\n\
             link set eth0 up\n\
             address add fd77::{octet}/64 dev eth0 nodad\n"
        );
        host.run("ip", &["-batch", "-"], &inside)
    }

    /// Adds the host of a node, counted from 0.
    pub(crate) fn add_host(&self, index: usize) -> Result<()> {
        let host = Namespace::create()?;
        self.connect(&port(index), &host, u8::try_from(index + 1)?)?;
        self.lock().namespaces.insert(index, host);
        Ok(())
    }

    /// Starts a program on a node's host.
    pub(crate) fn spawn(&self, index: usize, command: &mut Command) -> Result<Child> {
        let hosts = self.lock();
        let host = hosts.namespaces.get(&index).ok_or_else(|| anyhow!("there is no host {}", index + 1))?;
        let mut spawn = || host.within(|| Ok(command.spawn()?));
        match hosts.names.get(&index) {
            Some((_, named)) => named.within(spawn),
            None => spawn(),
        }
    }

    /// Gives a host a new name, which programs that start from now on see.
    ///
    /// # Errors
    /// The namespace cannot be created.
    pub fn rename(&self, host: usize) -> Result<()> {
        let name = format!("host-{}", crate::random_text(8).to_lowercase());
        let namespace = Namespace::with_host_name(&name)?;
        self.lock().names.insert(host, (name, namespace));
        Ok(())
    }

    /// Returns the name of a host that was renamed.
    pub fn host_name(&self, host: usize) -> Option<String> {
        self.lock().names.get(&host).map(|(name, _)| name.clone())
    }

    /// Runs `work` on a new runtime in the clients' namespace, which its threads and processes inherit.
    ///
    /// # Errors
    /// The work fails, or the runtime cannot be created.
    pub fn run_client<T: Send>(&self, work: impl AsyncFnOnce() -> Result<T> + Send) -> Result<T> {
        self.clients.within(|| {
            let runtime =
                tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
            runtime.block_on(work())
        })
    }

    /// Runs `work` on a new thread in a node's namespace. Sockets that it opens stay there.
    ///
    /// # Errors
    /// The host does not exist, or the work fails.
    pub fn within<T: Send>(&self, host: usize, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let hosts = self.lock();
        let namespace =
            hosts.namespaces.get(&host).ok_or_else(|| anyhow!("there is no host {}", host + 1))?;
        namespace.within(work)
    }

    /// Partitions a host. Existing connections stay open, but their packets are dropped.
    ///
    /// # Errors
    /// The rules cannot be set.
    pub fn cut(&self, host: usize, way: Direction, reach: Reach) -> Result<()> {
        self.change(|hosts| {
            hosts.partitions.insert((host, way, reach));
        })
    }

    /// Heals a partition.
    ///
    /// # Errors
    /// The rules cannot be set.
    pub fn mend(&self, host: usize, way: Direction, reach: Reach) -> Result<()> {
        self.change(|hosts| {
            hosts.partitions.remove(&(host, way, reach));
        })
    }

    /// Replaces all firewall rules. Affected connections stall.
    ///
    /// # Errors
    /// The rules cannot be set.
    pub fn wall(&self, firewall: &[FirewallRule]) -> Result<()> {
        self.change(|hosts| hosts.firewall = firewall.iter().copied().collect())
    }

    /// Drops new connections to these ports of these hosts, and to no others. Existing connections continue.
    ///
    /// # Errors
    /// The rules cannot be set.
    pub fn close_ports(&self, ports: &[(usize, u16)]) -> Result<()> {
        self.change(|hosts| hosts.closed_ports = ports.iter().copied().collect())
    }

    /// Resets the connection from this client port at both ends, as a router that has lost its state does.
    ///
    /// # Errors
    /// The rules cannot be set.
    pub fn reset_connection(&self, client_port: u16) -> Result<()> {
        let rules = format!(
            "add table inet faults\n\
             add chain inet faults resets {{ type filter hook output priority 0; }}\n\
             add rule inet faults resets tcp sport {client_port} tcp flags & rst == 0 reject with tcp reset\n\
             add rule inet faults resets tcp dport {client_port} tcp flags & rst == 0 reject with tcp reset\n"
        );
        self.lock().namespaces.values().try_for_each(|host| host.run("nft", &["-f", "-"], &rules))
    }

    /// Like [`Network::close_ports`], but leaves the other ports as they are.
    pub(crate) fn close_port(&self, host: usize, port: u16) -> Result<()> {
        self.change(|hosts| {
            hosts.closed_ports.insert((host, port));
        })
    }

    pub(crate) fn open_port(&self, host: usize, port: u16) -> Result<()> {
        self.change(|hosts| {
            hosts.closed_ports.remove(&(host, port));
        })
    }

    /// Stops the bridge from forwarding between these groups of hosts.
    pub(crate) fn separate(&self, groups: Vec<Vec<usize>>) -> Result<()> {
        self.change(|hosts| hosts.groups = groups)
    }

    pub(crate) fn spawn_at_bridge(&self, command: &mut Command) -> Result<Child> {
        self.bridge.within(|| Ok(command.spawn()?))
    }

    /// Starts mock DNS servers on all existing node hosts. Without them, lookups fail at once for lack of a route.
    ///
    /// # Errors
    /// A server cannot be started.
    pub fn start_dns(&self) -> Result<Names> {
        Self::start_dns_on(self.lock().namespaces.values())
    }

    /// Starts mock DNS servers on each node's host, with records of their own.
    ///
    /// # Errors
    /// A server cannot be started.
    pub fn start_dns_per_host(&self) -> Result<Vec<Names>> {
        self.lock().namespaces.values().map(|host| Self::start_dns_on(std::iter::once(host))).collect()
    }

    /// Starts mock DNS servers on the clients' host, with records of their own.
    ///
    /// # Errors
    /// A server cannot be started.
    pub fn start_client_dns(&self) -> Result<Names> {
        Self::start_dns_on(std::iter::once(&self.clients))
    }

    /// Replaces the IPv4 address of a node's host.
    ///
    /// # Errors
    /// The host does not exist, or `ip` fails.
    pub fn set_address(&self, host: usize, address: Ipv4Addr) -> Result<()> {
        let hosts = self.lock();
        let namespace =
            hosts.namespaces.get(&host).ok_or_else(|| anyhow!("there is no host {}", host + 1))?;
        namespace.run(
            "ip",
            &["-4", "-batch", "-"],
            &format!("address flush dev eth0\naddress add {address}/24 dev eth0\n"),
        )?;
        // The address may have belonged to another host.
        let mut all = hosts.namespaces.values().chain([&self.clients]);
        all.try_for_each(|other| {
            other.run("ip", &["-batch", "-"], &format!("neighbour flush to {address}\n"))
        })
    }

    fn start_dns_on<'a>(hosts: impl Iterator<Item = &'a Namespace>) -> Result<Names> {
        let mut names = Names::default();
        for host in hosts {
            for server in name_servers() {
                host.run("ip", &["-batch", "-"], &format!("address replace {server}/32 dev lo\n"))?;
                names.serve(host.within(|| Ok(UdpSocket::bind((server, dns::PORT))?))?)?;
            }
        }
        Ok(names)
    }

    fn change(&self, change: impl FnOnce(&mut Hosts)) -> Result<()> {
        let mut hosts = self.lock();
        change(&mut hosts);
        // One nftables transaction replaces the rules atomically.
        self.bridge.run("nft", &["-f", "-"], &rules(&hosts)).context("hosts cannot be cut off")
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Hosts> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The name of a node's port at the bridge.
pub(crate) fn port(index: usize) -> String {
    format!("node{}", index + 1)
}

fn rules(hosts: &Hosts) -> String {
    let mut text = "flush chain bridge faults cuts\n".to_owned();
    for group in &hosts.groups {
        let others = hosts.groups.iter().flatten().filter(|host| !group.contains(host));
        for (from, to) in others.flat_map(|to| group.iter().map(|from| (port(*from), port(*to)))) {
            let _ = writeln!(text, "add rule bridge faults cuts iifname \"{from}\" oifname \"{to}\" drop");
        }
    }
    for FirewallRule { from, to, port: number } in &hosts.firewall {
        let (from, to) = (port(*from), port(*to));
        let _ = writeln!(
            text,
            "add rule bridge faults cuts iifname \"{from}\" oifname \"{to}\" tcp dport {number} drop"
        );
    }
    for (host, number) in &hosts.closed_ports {
        let to = port(*host);
        let _ = writeln!(
            text,
            "add rule bridge faults cuts oifname \"{to}\" tcp dport {number} tcp flags syn drop"
        );
    }
    for (host, way, reach) in &hosts.partitions {
        let port = port(*host);
        let (from_clients, to_clients) = match reach {
            Reach::Nodes => (" iifname != \"clients\"", " oifname != \"clients\""),
            Reach::Everybody => ("", ""),
        };
        if *way != Direction::Outgoing {
            let _ = writeln!(text, "add rule bridge faults cuts oifname \"{port}\"{from_clients} drop");
        }
        if *way != Direction::Incoming {
            let _ = writeln!(text, "add rule bridge faults cuts iifname \"{port}\"{to_clients} drop");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::io::AsyncReadExt;
    use tokio::net::{TcpListener, TcpStream};

    #[test]
    fn generates_drop_rules() {
        let partitions =
            BTreeSet::from([(0, Direction::Both, Reach::Everybody), (1, Direction::Outgoing, Reach::Nodes)]);
        let firewall = BTreeSet::from([FirewallRule { from: 0, to: 2, port: 3306 }]);
        assert_eq!(
            rules(&Hosts { partitions, firewall, ..Hosts::default() }),
            "flush chain bridge faults cuts\n\
             add rule bridge faults cuts iifname \"node1\" oifname \"node3\" tcp dport 3306 drop\n\
             add rule bridge faults cuts oifname \"node1\" drop\n\
             add rule bridge faults cuts iifname \"node1\" drop\n\
             add rule bridge faults cuts iifname \"node2\" oifname != \"clients\" drop\n"
        );
    }

    #[test]
    fn partitions_and_reconnects_a_host() {
        if let Some(obstacle) = Network::obstacle() {
            xenon_skip::unsupported(obstacle);
            return;
        }
        let network = Network::create().expect("a network");
        network.add_host(0).expect("a host");
        // Nothing listens on this port, so a reachable host refuses the connection.
        let responds = |timeout: Duration| {
            let connect = async || {
                Ok(tokio::time::timeout(timeout, TcpStream::connect("10.77.0.1:7")).await.is_ok_and(
                    |result| result.is_err_and(|error| error.kind() == std::io::ErrorKind::ConnectionRefused),
                ))
            };
            network.run_client(connect).expect("a client")
        };
        let (short, generous) = (Duration::from_millis(300), Duration::from_secs(30));
        assert!(responds(generous));
        network.cut(0, Direction::Both, Reach::Nodes).expect("cut");
        assert!(responds(generous), "clients still reach the host");
        for way in [Direction::Both, Direction::Incoming, Direction::Outgoing] {
            network.cut(0, way, Reach::Everybody).expect("cut");
            assert!(!responds(short), "{way:?}");
            network.mend(0, way, Reach::Everybody).expect("heal");
            assert!(responds(generous), "{way:?} is healed");
        }
    }

    #[test]
    fn networks_with_equal_addresses_are_isolated() {
        if let Some(obstacle) = Network::obstacle() {
            xenon_skip::unsupported(obstacle);
            return;
        }
        let networks = [Network::create().expect("one"), Network::create().expect("another")];
        let [one, another] = networks;
        one.run_client(async || {
            let listener = TcpListener::bind("10.77.0.250:7").await?;
            another.run_client(async || {
                assert!(TcpStream::connect("10.77.0.250:7").await.is_err());
                Ok(())
            })?;
            let mut inside = TcpStream::connect("10.77.0.250:7").await?;
            drop(listener.accept().await?);
            assert_eq!(inside.read(&mut [0]).await?, 0);
            Ok(())
        })
        .expect("reached from its own network only");
    }
}
