//! Members that keep their host names and return with new IP addresses, as replaced pods do.

use anyhow::{Context, Result};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use xenon_testkit::{Flavor, LocalCluster, Names, Network, Node, Options, Signal, Sql};
use xenon_tests::{
    COMES_UP, HEALS, REBUILT, Story, configure, options, options_of, options_of_any_family, strike, xenoncli,
};

/// The names are longer than the 60 characters that older servers accept as a source host.
const DOMAIN: &str = "shop-xenon-nodes.a-long-namespace.svc.cluster.local.example.test";
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);

struct Pods {
    story: Story,
    network: Arc<Network>,
    /// The nodes' DNS, which changes only when a test says so.
    dns: Names,
    /// The DNS of the test itself, which is always right.
    client_dns: Names,
    rows: u64,
}

fn bind_to_own_addresses(cluster: &LocalCluster) -> Result<()> {
    configure(cluster, "server.bind-address", |_, node| node.address.to_string().into())
}

/// Runs a test on three nodes, which it receives with the leader first.
fn on_pods(
    mut options: Options,
    test: impl AsyncFnOnce(&mut Pods, [usize; 3]) -> Result<()> + Send,
) -> Result<()> {
    if let Some(obstacle) = Network::obstacle() {
        xenon_skip::unsupported(obstacle);
        return Ok(());
    }
    let network = Arc::new(Network::create()?);
    network.clone().run_client(async || {
        options.network = Some(network.clone());
        options.has_client_ports = true;
        let cluster = LocalCluster::create(options)?;
        for (number, node) in (1..).zip(cluster.nodes()) {
            let endpoint = node.endpoint.replace(&node.address.to_string(), &format!("db{number}.{DOMAIN}"));
            cluster.configure_node(&Node { endpoint, ..node })?;
        }
        bind_to_own_addresses(&cluster)?;
        let (dns, client_dns) = (network.start_dns()?, network.start_client_dns()?);
        let (story, leader) = Story::quiet_on(cluster).await?;
        story.insert_ids(leader, 0..1).await?;
        let mut pods = Pods { story, network, dns, client_dns, rows: 1 };
        test(&mut pods, [0, 1, 2].map(|offset| (leader + offset) % 3)).await?;
        pods.story.cluster.end()
    })
}

impl Pods {
    async fn delete(&self, node: usize) -> Result<()> {
        let cluster = &self.story.cluster;
        cluster.kill_agent(node)?;
        strike(cluster.mysqld(node)?, Signal::KILL)?;
        cluster.wait_until(HEALS, "mysqld has exited", async || cluster.mysqld(node).err()).await.map(drop)
    }

    fn recreate(&self, node: usize, address: Ipv4Addr) -> Result<()> {
        let cluster = &self.story.cluster;
        self.network.set_address(node, address)?;
        self.client_dns.set(node, Some(address));
        cluster.configure_node(&Node { address, ..cluster.node(node)? })?;
        bind_to_own_addresses(cluster)?;
        cluster.start_agent(node)
    }

    /// Writes a row through the client port of each node, and waits until all of them have every row.
    async fn write_through(&mut self, nodes: &[usize]) -> Result<()> {
        let cluster = &self.story.cluster;
        cluster.wait_all_following(nodes.len() - 1, COMES_UP).await?;
        for index in nodes {
            let node = cluster.node(*index)?;
            let port =
                Node { mysql_port: node.clients().rsplit(':').next().context("a port")?.parse()?, ..node };
            let statement = format!("INSERT IGNORE INTO app.t VALUES ({})", self.rows);
            let write = async || {
                Sql::connect(&port, &cluster.accounts().app)
                    .await
                    .ok()?
                    .run(&statement, STATEMENT_TIMEOUT)
                    .await
                    .ok()
            };
            cluster.wait_until(HEALS, &format!("a write through {}", port.name), write).await?;
            self.rows += 1;
        }
        for node in nodes {
            self.story.wait_for_count(*node, "app.t", self.rows).await?;
        }
        Ok(())
    }
}

/// DNS never learns a new address, so no step can succeed by waiting for it.
#[test]
fn nightly_all_members_are_replaced_while_dns_is_outdated() -> Result<()> {
    on_pods(options(3)?, async |pods, nodes @ [leader, first, second]| {
        let freed = pods.story.cluster.node(first)?.address;
        pods.delete(first).await?;
        pods.recreate(first, Ipv4Addr::new(10, 77, 0, 11))?;
        pods.write_through(&nodes).await?;

        // The first replica's name now leads to the second, whose own name does not exist.
        pods.delete(second).await?;
        pods.dns.set(second, None);
        pods.recreate(second, freed)?;
        pods.write_through(&nodes).await?;

        pods.dns.drop_queries(true);
        pods.delete(leader).await?;
        pods.write_through(&[first, second]).await?;

        // Only its saved addresses lead this node to the others.
        pods.recreate(leader, Ipv4Addr::new(10, 77, 0, 13))?;
        pods.write_through(&nodes).await?;
        let cluster = &pods.story.cluster;
        let is_healthy = async || {
            let status = pods.network.within(leader, || xenoncli(cluster, leader, &["status"]));
            status.ok().filter(|text| text.contains("HEALTHY"))
        };
        cluster.wait_until(HEALS, "xenoncli reaches all members", is_healthy).await?;

        pods.dns.drop_queries(false);
        let replica = (cluster.wait_for_leader(HEALS).await?.value + 1) % 3;
        pods.story.begin_rebuild(replica, None).await?;
        pods.story.rebuilt(replica, REBUILT).await?;
        pods.write_through(&nodes).await
    })
}

/// The primary still has the replica's former connection, and no commit wakes its acknowledgement receiver.
#[test]
fn idle_mariadb_primary_accepts_a_replica_at_a_new_address() -> Result<()> {
    on_pods(options_of(Flavor::MariaDb, 3)?, async |pods, nodes @ [_, replica, _]| {
        pods.write_through(&nodes).await?;
        // Without its address, the dying server cannot close its connection.
        pods.network.set_address(replica, Ipv4Addr::new(10, 77, 0, 12))?;
        pods.delete(replica).await?;
        pods.recreate(replica, Ipv4Addr::new(10, 77, 0, 11))?;
        pods.write_through(&nodes).await
    })
}

#[test]
fn one_current_record_reunites_members_that_moved_together() -> Result<()> {
    on_pods(options_of_any_family(3)?, async |pods, nodes @ [leader, ..]| {
        pods.write_through(&nodes).await?;
        for node in nodes.into_iter().rev() {
            pods.delete(node).await?;
        }
        for (octet, node) in (21..).zip(nodes) {
            pods.recreate(node, Ipv4Addr::new(10, 77, 0, octet))?;
        }
        pods.story.cluster.wait_for_agents(COMES_UP).await?;
        pods.dns.set(leader, Some(Ipv4Addr::new(10, 77, 0, 21)));
        pods.write_through(&nodes).await
    })
}
