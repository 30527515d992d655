//! Real drivers through the client port, with default options and with TLS. All of them share one cluster and its switchovers.

mod client;

use anyhow::{Result, ensure};
use client::{Client, Driver, Programs, TEXT};
use futures_util::future::join_all;
use std::cell::Cell;
use std::path::Path;
use std::time::Duration;
use xenon_api::{Reply, Request};
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster};
use xenon_tests::{COMES_UP, HEALS, Story, make_private, options_of};

/// The keys are generated, so that a repeated insert shows. A driver does not see a debit's key, so a replay can succeed.
const TABLES: &str = r#"CREATE TABLE app.debits (id CHAR(36) DEFAULT (UUID()) PRIMARY KEY, client TEXT);
    CREATE TABLE app.credits (id SERIAL PRIMARY KEY, client TEXT, memo BLOB);
    CREATE TABLE app.documents (id INT PRIMARY KEY, body JSON);
    INSERT INTO app.documents VALUES (1, '{"sizes": [1, 2.5]}')"#;
/// The application's work inside a transaction. With it, a transaction is open nearly all the time.
const THINK_TIME: Duration = Duration::from_millis(100);

#[tokio::test(flavor = "multi_thread")]
async fn behave_as_with_a_direct_connection_on_mysql() -> Result<()> {
    run_drivers(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_behave_as_with_a_direct_connection_on_mariadb() -> Result<()> {
    run_drivers(Flavor::MariaDb).await
}

async fn run_drivers(flavor: Flavor) -> Result<()> {
    let installed = xenon_skip::require("drivers");
    let dir = tempfile::tempdir()?;
    let certificate = dir.path().join("cert.pem");
    let cluster = create_cluster(flavor, &certificate)?;
    let (primary, programs) =
        tokio::try_join!(cluster.serve(COMES_UP), Programs::compile(installed, dir.path()))?;

    let (mut admin, password) = (cluster.admin(primary).await?, cluster.accounts().app.password);
    admin.run(TABLES, HEALS).await?;
    let mut clients = Vec::new();
    for driver in Driver::ALL {
        for ca in [None, Some(certificate.as_path())] {
            let client = programs.start(driver, &cluster, ca)?;
            let account = format!("'{}'@'127.%'", client.user);
            admin.run(&format!("CREATE USER {account} IDENTIFIED BY '{password}'"), HEALS).await?;
            admin.run(&format!("GRANT ALL ON app.* TO {account}"), HEALS).await?;
            clients.push(client);
        }
    }

    let mut test = DriverTest { story: Story::of(cluster).await?, primary, clients, failures: Vec::new() };
    test.compare_connections("first login", 0, true).await?;
    test.compare_connections("login cached by the server", 1, false).await?;
    admin.run("SET GLOBAL sql_mode = 'NO_BACKSLASH_ESCAPES'", HEALS).await?;
    test.compare_connections("NO_BACKSLASH_ESCAPES", 0, true).await?;
    admin.run("SET GLOBAL sql_mode = DEFAULT", HEALS).await?;
    test.transfer_across_switchovers().await?;
    test.compare_interruptions().await?;
    test.continue_transfers_after_a_crash().await?;
    test.retry_lost_transfers().await?;
    test.check_stored_transfers().await;
    test.failures.extend(on_each(&mut test.clients, "exit", Client::stop).await);
    ensure!(
        test.failures.is_empty(),
        "{}\n{}",
        test.failures.join("\n"),
        test.story.cluster.diagnostics().await
    );
    test.story.end(2, Vec::new()).await.map(drop)
}

/// Creates a cluster whose servers and client ports share a new certificate.
fn create_cluster(flavor: Flavor, certificate: &Path) -> Result<LocalCluster> {
    let key = certificate.with_file_name("key.pem");
    let mut options = options_of(flavor, 3)?;
    options.has_client_ports = true;
    options.agent_keys.push(("client".to_owned(), "drain".to_owned(), 4000.into()));
    // Sixteen runtimes that start at once must not cause an election.
    options.agent_keys.push(("raft".to_owned(), "election-timeout".to_owned(), 3000.into()));
    for (name, path) in [("cert", certificate.display()), ("key", key.display())] {
        options.server_lines.push(format!("ssl-{name}={path}"));
        options.agent_keys.push(("client".to_owned(), format!("tls-{name}"), path.to_string().into()));
    }
    let cluster = LocalCluster::create(options)?;
    let addresses: Vec<_> = cluster.nodes().iter().map(|node| node.address.to_string()).collect();
    let pair = rcgen::generate_simple_self_signed(addresses)?;
    std::fs::write(certificate, pair.cert.pem())?;
    std::fs::write(&key, pair.signing_key.serialize_pem())?;
    make_private(&key)?;
    Ok(cluster)
}

struct DriverTest {
    story: Story,
    primary: usize,
    clients: Vec<Client>,
    /// Failures are collected, so that one run names every affected driver.
    failures: Vec<String>,
}

impl DriverTest {
    fn direct_address(&self) -> Result<String> {
        self.story.cluster.node(self.primary).map(|node| format!("{}:{}", node.address, node.mysql_port))
    }

    async fn compare_connections(&mut self, phase: &str, node: usize, allows_key: bool) -> Result<()> {
        let (direct, port) = (self.direct_address()?, self.story.cluster.node(node)?.clients());
        // Runtimes load much code during their first login, which has a deadline.
        let turns = tokio::sync::Semaphore::new(2);
        let compare = async |client: &mut Client| {
            let _turn = turns.acquire().await?;
            client.allow_key(allows_key).await?;
            let routed = client.run_at("probe", &port).await;
            let (direct, routed) = (client.run_at("probe", &direct).await?, routed?);
            ensure!(routed == direct, "the port gave {routed}, the server {direct}");
            let start = format!("{TEXT};{}", if client.requires_tls { "tls;" } else { "" });
            ensure!(routed.starts_with(&start), "{routed} does not start with {start}");
            Ok(())
        };
        self.failures.extend(on_each(&mut self.clients, phase, compare).await);
        Ok(())
    }

    /// Every node becomes the primary once.
    async fn transfer_across_switchovers(&mut self) -> Result<()> {
        let (first, second) = (self.story.cluster.node(0)?.clients(), self.story.cluster.node(1)?.clients());
        let connect = async |client: &mut Client| {
            // Only the port of the first login has the password of a driver that may refuse the key.
            client.run_at("connect", if client.needs_key { &first } else { &second }).await?;
            transfer(client).await
        };
        self.failures.extend(on_each(&mut self.clients, "connect", connect).await);
        for _ in 0..3 {
            let has_switched = Cell::new(false);
            let transfers = on_each(&mut self.clients, "switchover", async |client| {
                while !has_switched.get() {
                    transfer(client).await?;
                }
                transfer(client).await
            });
            let (failures, primary) = tokio::join!(transfers, async {
                let primary = switch_over(&self.story, self.primary).await;
                has_switched.set(true);
                primary
            });
            self.failures.extend(failures);
            self.primary = primary?;
        }
        Ok(())
    }

    /// The sessions have moved, so the id that a driver got at its login is not its server's thread id.
    async fn compare_interruptions(&mut self) -> Result<()> {
        let direct = self.direct_address()?;
        let error_codes = async |client: &mut Client| {
            let mut codes = Vec::new();
            for command in client.driver.interruptions() {
                codes.push(client.run(command).await?);
            }
            anyhow::Ok(codes)
        };
        let compare = async |client: &mut Client| {
            let routed = error_codes(client).await?;
            client.run_at("connect", &direct).await?;
            let direct = error_codes(client).await?;
            ensure!(routed == direct, "the port gave {routed:?}, the server {direct:?}");
            Ok(())
        };
        self.failures.extend(on_each(&mut self.clients, "interruption", compare).await);
        Ok(())
    }

    async fn continue_transfers_after_a_crash(&mut self) -> Result<()> {
        // Only the port of the first login has the password of a driver that may refuse the key.
        let port = self.story.cluster.node(0)?.clients();
        let begin = async |client: &mut Client| {
            client.run_at("connect", &port).await?;
            client.run("debit").await.map(drop)
        };
        self.failures.extend(on_each(&mut self.clients, "open transaction", begin).await);
        let began = std::time::Instant::now();
        let crash = self.story.strike(Fault::Kill(self.primary, FaultTarget::Mysqld)).await?;
        // A parameter that is sent in parts must not go to the dying server, or its session cannot move. A killed
        // process can keep its connections open for longer than a failover takes.
        self.story.event(self.primary, "is gone", began, HEALS).await?;
        let finish = async |client: &mut Client| {
            client.run("credit").await?;
            client.commits += 1;
            Ok(())
        };
        self.failures.extend(on_each(&mut self.clients, "crash", finish).await);
        self.story.heal(crash).await?;
        self.primary = self.story.cluster.wait_all_following(2, HEALS).await?.value;
        Ok(())
    }

    /// A handover, which skips the checks of a switchover, cuts open transactions. A MyISAM table prevents their replay.
    /// The connections are new, so that Connector/J has yet to prepare the credit.
    async fn retry_lost_transfers(&mut self) -> Result<()> {
        let mut admin = self.story.cluster.admin(self.primary).await?;
        admin.run("CREATE TABLE app.unsafe (id INT PRIMARY KEY) ENGINE = MyISAM", HEALS).await?;
        let port = self.story.cluster.node(2)?.clients();
        let begin = async |client: &mut Client| {
            client.run_at("connect", &port).await?;
            client.run("debit").await.map(drop)
        };
        self.failures.extend(on_each(&mut self.clients, "open transaction", begin).await);
        let target = (self.primary + 1) % 3;
        self.story.hand_over(self.primary, target).await?;
        self.primary = wait_for_primary(&self.story.cluster, target).await?;
        let retry = async |client: &mut Client| {
            ensure!(client.attempt("credit").await?.is_err(), "half a transfer was committed");
            // A pool discards a connection that cannot roll back.
            if let Err(error) = client.attempt("rollback").await? {
                println!("{} reconnects after {error}", client.user);
                client.run_at("connect", &port).await?;
            }
            transfer(client).await
        };
        self.failures.extend(on_each(&mut self.clients, "lost transaction", retry).await);
        Ok(())
    }

    async fn check_stored_transfers(&mut self) {
        let check = async |client: &mut Client| {
            let Client { user, commits, .. } = &*client;
            let sql = format!(
                "SELECT (SELECT COUNT(*) FROM app.debits WHERE client = '{user}'), COUNT(*), \
                 GROUP_CONCAT(DISTINCT memo) FROM app.credits WHERE client = '{user}'"
            );
            let stored: (u64, u64, Option<String>) =
                self.story.cluster.admin(self.primary).await?.row(&sql, HEALS).await?;
            ensure!(
                stored == (*commits, *commits, Some(TEXT.to_owned())),
                "{commits} transfers stored {stored:?}"
            );
            Ok(())
        };
        self.failures.extend(on_each(&mut self.clients, "stored rows", check).await);
    }
}

/// Runs a step on all clients at once. Removes the clients that fail, and returns their errors.
async fn on_each(
    clients: &mut Vec<Client>,
    phase: &str,
    step: impl AsyncFn(&mut Client) -> Result<()>,
) -> Vec<String> {
    let results = join_all(clients.iter_mut().map(|client| step(client))).await;
    let mut failures = Vec::new();
    for (client, result) in std::mem::take(clients).into_iter().zip(results) {
        match result {
            Ok(()) => clients.push(client),
            Err(error) => failures.push(format!("{}, {phase}: {error:#}", client.user)),
        }
    }
    failures
}

async fn transfer(client: &mut Client) -> Result<()> {
    client.run("debit").await?;
    tokio::time::sleep(THINK_TIME).await;
    client.run("credit").await?;
    client.commits += 1;
    Ok(())
}

/// Makes the next node the primary, and returns it.
async fn switch_over(story: &Story, primary: usize) -> Result<usize> {
    let (cluster, target) = (&story.cluster, (primary + 1) % 3);
    let request =
        Request::Switchover { target: Some(cluster.node(target)?.id()), dry_run: false, wait_ms: 20_000 };
    let reply = cluster.caller().call(&cluster.node(primary)?.endpoint, request, HEALS).await?;
    ensure!(matches!(reply, Reply::Ok(_)), "the switchover failed: {reply:?}");
    wait_for_primary(cluster, target).await
}

async fn wait_for_primary(cluster: &LocalCluster, target: usize) -> Result<usize> {
    let leads = async || cluster.followed_by(2).await.filter(|leader| *leader == target);
    Ok(cluster.wait_until(HEALS, "both replicas follow the target", leads).await?.value)
}
