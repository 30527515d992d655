//! A router whose "servers" are TCP relays to one real server. Cutting a relay looks like a crash.

use crate::client::{Client, DEPRECATE_EOF, Login};
pub(crate) use crate::relay::{Health, Relay};
use crate::relay::{Loss, relay};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use xenon_api::{
    CommitOutcome, CommitQuestion, CommitStamp, DrainPass, LockReport, ReplayHazards, ThreadReport,
};
use xenon_gtid::Uuid;
use xenon_mysql::{MysqlClient, MysqlClientOptions};
use xenon_router::{
    AgentAccount, Continuity, Lease, Options, PeerAnswer, Peers, Port, Router, Routes, Target,
};
use xenon_testkit::{Flavor, Installation, PlainServer};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
const CLUSTER: Uuid = Uuid::from_bytes([0xcc; 16]);
pub(crate) const USER: Login<'static> =
    Login { user: "shop", password: "for-tests", schema: "a", capabilities: DEPRECATE_EOF, driver: "test" };

pub(crate) const SCHEMA: &str = "
    CREATE DATABASE a; CREATE DATABASE b;
    CREATE USER shop IDENTIFIED BY 'for-tests'; GRANT ALL ON a.* TO shop; GRANT ALL ON b.* TO shop;
    CREATE TABLE a.t (id INT AUTO_INCREMENT PRIMARY KEY, v MEDIUMTEXT) CHARSET utf8mb4; CREATE TABLE b.t LIKE a.t;
    CREATE PROCEDURE a.put() BEGIN INSERT INTO t (v) VALUES ('put'); SELECT 1; END;
    CREATE PROCEDURE a.put_and_fail() BEGIN INSERT INTO t (v) VALUES ('half'); SIGNAL SQLSTATE '45000'; END;
    CREATE PROCEDURE a.output(OUT x INT) SET x = 7;
    CREATE PROCEDURE a.hidden_variable() SELECT 8 INTO @hidden;
    CREATE PROCEDURE a.hidden_setting() SET time_zone = '+09:00';
    CREATE PROCEDURE a.hidden_table() BEGIN CREATE TEMPORARY TABLE t (id INT, v TEXT); SIGNAL SQLSTATE '45000'; END;
    CREATE PROCEDURE a.unlock_own() DO RELEASE_LOCK('own');
    CREATE PROCEDURE a.only_fail() SIGNAL SQLSTATE '45000';
    CREATE FUNCTION b.seven() RETURNS INT RETURN 7; CREATE VIEW b.sevens AS SELECT b.seven() x;
    CREATE TABLE b.triggered (v INT); CREATE TRIGGER b.g1 BEFORE INSERT ON b.triggered FOR EACH ROW SET NEW.v = 1;
    CREATE TABLE a.counted (v INT); CREATE TRIGGER a.g2 BEFORE INSERT ON a.counted FOR EACH ROW SET @n = 1;
    CREATE TABLE a.plain (v INT) ENGINE = MyISAM;
    CREATE FUNCTION a.hidden_lock() RETURNS INT RETURN GET_LOCK('job', 20)";

pub(crate) type Case = (&'static str, fn(&mut Fixture<'_>));

/// Runs each case with a new router and empty tables.
pub(crate) fn run(flavor: Flavor, cases: &[Case]) {
    let base = xenon_testkit::require_server(flavor).unwrap();
    run_on(&PlainServer::start(&base).unwrap(), &base, cases);
}

/// Like [`run`], on a server whose log has the marker of term 1.
pub(crate) fn run_with_binary_log(flavor: Flavor, cases: &[Case]) {
    let base = xenon_testkit::require_server(flavor).unwrap();
    let server = PlainServer::start_with_binary_log(&base).unwrap();
    let marker = match flavor {
        Flavor::MySql => format!("SET gtid_next = '{CLUSTER}:1'; BEGIN; COMMIT"),
        Flavor::MariaDb => "SET gtid_seq_no = 1 << 40; DROP DATABASE IF EXISTS marker".to_owned(),
    };
    Fixture::new(&server, &base).admin.run(&marker);
    run_on(&server, &base, cases);
}

fn run_on(server: &PlainServer, base: &Installation, cases: &[Case]) {
    Fixture::new(server, base).admin.run(SCHEMA);
    let fails = |(name, case): &&Case| {
        println!("case {name}");
        let mut fixture = Fixture::new(server, base);
        fixture.empty_tables();
        let began = Instant::now();
        let has_failed = catch_unwind(AssertUnwindSafe(|| case(&mut fixture))).is_err();
        println!("  took {:.1?}", began.elapsed());
        has_failed
    };
    let failed: Vec<_> = cases.iter().filter(fails).map(|(name, _)| name).collect();
    assert!(failed.is_empty(), "failed: {failed:?}");
}

#[track_caller]
pub(crate) fn wait_until(mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "the condition did not come true");
        std::thread::sleep(Duration::from_millis(2));
    }
}

pub(crate) fn connect(address: SocketAddr, login: Login<'_>) -> Result<Client, u16> {
    Client::log_in(TcpStream::connect(address).unwrap(), login)
}

/// The other agents. They share the server, and note what they are told.
pub(crate) struct Agents {
    account: AgentAccount,
    server: MysqlClient,
    /// Replaces the search of the log.
    pub(crate) fixed_outcome: Mutex<Option<CommitOutcome>>,
    /// The routers that get lock reports.
    pub(crate) routers: Mutex<Vec<Router>>,
    pub(crate) threads: Mutex<Vec<u32>>,
    replication_account: (String, String),
    /// The leader reports that a majority has all commits.
    pub(crate) vouches: AtomicBool,
    /// The number of questions about that.
    pub(crate) replication_questions: AtomicU32,
}

impl Agents {
    fn new(options: &Options, server: &PlainServer) -> Arc<Agents> {
        Arc::new(Agents {
            server: MysqlClient::new(MysqlClientOptions {
                host: server.address.ip().to_string(),
                port: server.address.port(),
                socket: Some(server.socket()),
                user: server.admin.user.clone(),
                password: server.admin.password.as_str().into(),
                connect_deadline: TIMEOUT,
            }),
            fixed_outcome: Mutex::default(),
            account: options.agent_account.clone().unwrap(),
            routers: Mutex::default(),
            threads: Mutex::default(),
            replication_account: (server.admin.user.clone(), server.admin.password.clone()),
            vouches: AtomicBool::new(true),
            replication_questions: AtomicU32::default(),
        })
    }
}

impl Peers for Agents {
    fn locate(&self, _: u32) -> PeerAnswer<'_, (Target, u32)> {
        Box::pin(async { None })
    }

    fn user_variables(&self, _: &Target, thread: u32) -> PeerAnswer<'_, Vec<String>> {
        Box::pin(self.account.user_variables(thread))
    }

    fn report_locks(&self, report: LockReport) -> PeerAnswer<'_, ()> {
        self.routers.lock().unwrap().iter().for_each(|router| router.on_lock_report(report.clone()));
        Box::pin(async { Some(()) })
    }

    fn report_threads(&self, report: ThreadReport) -> PeerAnswer<'_, ()> {
        self.threads.lock().unwrap().extend(report.threads);
        Box::pin(async { Some(()) })
    }

    fn replication_account(&self) -> (String, String) {
        self.replication_account.clone()
    }

    fn replication_age(&self, _: &Target) -> PeerAnswer<'_, Duration> {
        self.replication_questions.fetch_add(1, Ordering::SeqCst);
        Box::pin(async { self.vouches.load(Ordering::SeqCst).then_some(Duration::ZERO) })
    }

    fn commit_outcome(&self, _: &Target, commit: CommitQuestion) -> PeerAnswer<'_, CommitOutcome> {
        let fixed = *self.fixed_outcome.lock().unwrap();
        Box::pin(async move {
            let search = self.server.search_tags(CLUSTER, 1, &[], TIMEOUT).await.unwrap();
            let (_, is_logged) = search.find(commit.tag, &commit.stamp.preceding, TIMEOUT).await.unwrap();
            Some(fixed.unwrap_or(match is_logged {
                Some(true) => CommitOutcome::Committed,
                Some(false) => CommitOutcome::NotCommitted,
                None => CommitOutcome::Unknown,
            }))
        })
    }

    fn replay_hazards(&self, _: &Target) -> PeerAnswer<'_, ReplayHazards> {
        Box::pin(self.account.replay_hazards())
    }

    fn own_address(&self) -> Option<IpAddr> {
        None
    }
}

pub(crate) struct Fixture<'a> {
    pub(crate) server: &'a PlainServer,
    pub(crate) base: &'a Installation,
    pub(crate) admin: Client,
    pub(crate) router: Router,
    pub(crate) routes: watch::Sender<Routes>,
    pub(crate) write_port: SocketAddr,
    pub(crate) read_port: SocketAddr,
    pub(crate) agents: Arc<Agents>,
    options: Options,
    /// The routers of [`Fixture::add_node`].
    other_routers: Vec<Router>,
    primary: Option<Relay>,
    term: u64,
    pub(crate) runtime: Runtime,
}

impl<'a> Fixture<'a> {
    pub(crate) fn new(server: &'a PlainServer, base: &'a Installation) -> Self {
        Self::with_options(server, base, |_| {})
    }

    pub(crate) fn with_options(
        server: &'a PlainServer,
        base: &'a Installation,
        change: impl FnOnce(&mut Options),
    ) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let (address, user, password) = (server.address, &server.admin.user, &server.admin.password);
        let mut options = Options {
            wait: TIMEOUT * 2,
            drain: Duration::from_millis(300),
            sessions_max: 100,
            tls: Some(xenon_router::self_signed_tls("localhost").unwrap()),
            proxy_protocol: false,
            peers: None,
            continuity: Continuity::Off,
            allow_node_accounts: false,
            agent_account: Some(AgentAccount::new(
                &address.ip().to_string(),
                address.port(),
                Some(server.socket()),
                user,
                password,
            )),
        };
        let agents = Agents::new(&options, server);
        options.peers = Some(agents.clone());
        change(&mut options);
        let routes = watch::Sender::new(Routes::default());
        let router = Router::new(options.clone(), routes.subscribe());
        let [write_port, read_port] = [Port::Primary, Port::Replica].map(|port| {
            let listener = runtime.block_on(TcpListener::bind((address.ip(), 0))).unwrap();
            let (address, router) = (listener.local_addr().unwrap(), router.clone());
            runtime.spawn(async move { router.serve(listener, port).await });
            address
        });
        let admin = connect(address, Login { user, password, schema: "", ..USER }).unwrap();
        let mut fixture = Fixture {
            server,
            base,
            admin,
            router,
            routes,
            write_port,
            read_port,
            agents,
            options,
            other_routers: Vec::new(),
            primary: None,
            term: 0,
            runtime,
        };
        fixture.fail_over();
        fixture
    }

    pub(crate) fn is_mariadb(&self) -> bool {
        self.base.flavor == Flavor::MariaDb
    }

    pub(crate) fn client(&self) -> Client {
        connect(self.write_port, USER).unwrap()
    }

    /// Opens another direct session like [`Fixture::admin`].
    pub(crate) fn connect_admin(&self) -> Client {
        let account = &self.server.admin;
        let login = Login { user: &account.user, password: &account.password, schema: "", ..USER };
        connect(self.server.address, login).unwrap()
    }

    /// Logs in from the client host 127.1.0.`host`.
    pub(crate) fn connect_from(
        &self,
        host: u8,
        address: SocketAddr,
        login: Login<'_>,
    ) -> Result<Client, u16> {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 1, 0, host], 0).into()).unwrap();
        let stream = self.block_on(socket.connect(address)).unwrap().into_std().unwrap();
        stream.set_nonblocking(false).unwrap();
        Client::log_in(stream, login)
    }

    /// Starts the write port of a second node, which follows the same routes.
    pub(crate) fn add_node(&mut self) -> (Router, SocketAddr) {
        let agents = Agents::new(&self.options, self.server);
        agents.routers.lock().unwrap().push(self.router.clone());
        let router =
            Router::new(Options { peers: Some(agents), ..self.options.clone() }, self.routes.subscribe());
        self.agents.routers.lock().unwrap().push(router.clone());
        self.other_routers.push(router.clone());
        let listener = self.block_on(TcpListener::bind((self.server.address.ip(), 0))).unwrap();
        let address = listener.local_addr().unwrap();
        let serving = router.clone();
        self.runtime.spawn(async move { serving.serve(listener, Port::Primary).await });
        (router, address)
    }

    /// Drains all ports in rounds, as a leader does. Returns whether they have drained in time.
    pub(crate) fn drain(&self, limit: Duration) -> bool {
        const ROUND: Duration = Duration::from_millis(10);
        self.set_draining(true);
        let deadline = Instant::now() + limit;
        let mut hosts = Vec::new();
        while Instant::now() < deadline {
            let pass = DrainPass { hosts, may_begin: true };
            let routers = self.other_routers.iter().chain([&self.router]);
            let open: Vec<_> =
                routers.filter_map(|it| self.block_on(it.drain_round(pass.clone(), ROUND)).err()).collect();
            if open.is_empty() {
                return true;
            }
            hosts = open.concat();
        }
        false
    }

    /// Waits until the server has ended the threads of the connections that a failover has cut, and released their locks.
    pub(crate) fn wait_until_cut(&mut self) {
        wait_until(|| {
            self.admin.run("SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'shop'") == "0"
        });
    }

    pub(crate) fn empty_tables(&mut self) {
        self.admin.run("TRUNCATE a.t; TRUNCATE b.t");
    }

    /// Returns the committed values of `a.t`.
    pub(crate) fn stored(&mut self) -> String {
        self.admin.run("SELECT v FROM a.t ORDER BY id")
    }

    /// Waits until the server runs the statement this many times.
    pub(crate) fn wait_until_running(&mut self, sql: &str, count: u32) {
        let query = format!("SELECT COUNT(*) FROM information_schema.processlist WHERE info = '{sql}'");
        wait_until(|| self.admin.run(&query) == count.to_string());
    }

    pub(crate) fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(async { tokio::time::timeout(TIMEOUT, future).await }).expect("timed out")
    }

    pub(crate) fn relay(&self, term: u64) -> Relay {
        let listener = self.block_on(TcpListener::bind((self.server.address.ip(), 0))).unwrap();
        let (address, health) = (listener.local_addr().unwrap(), watch::Sender::new(Health::Running));
        let loss = Arc::<Loss>::default();
        let task =
            self.runtime.spawn(relay(listener, self.server.address, health.subscribe(), Arc::clone(&loss)));
        Relay {
            target: Target { term, ..Target::new(address.ip().to_string(), address.port()) },
            health,
            loss,
            task,
        }
    }

    pub(crate) fn set_draining(&self, draining: bool) {
        self.routes.send_modify(|routes| routes.draining = draining);
    }

    /// Lets `send` start a command, and waits until it or its reply is lost.
    pub(crate) fn lose_next_exchange(&self, health: Health, send: impl FnOnce()) {
        self.lose_exchange(0, health, send);
    }

    /// Like [`Fixture::lose_next_exchange`], after the port has got the replies to `spared` commands.
    pub(crate) fn lose_exchange(&self, spared: u32, health: Health, send: impl FnOnce()) {
        let primary = self.primary.as_ref().unwrap();
        primary.loss.spared.store(spared, Ordering::SeqCst);
        primary.health.send_replace(health);
        send();
        wait_until(|| primary.loss.has_happened.load(Ordering::SeqCst));
        // The reply to a tag can precede the end of its COMMIT.
        let mut admin = self.connect_admin();
        // MariaDB lists an idle session as killed after a KILL QUERY.
        let running = "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'shop' \
            AND command <> 'Sleep' AND (command <> 'Killed' OR info IS NOT NULL)";
        wait_until(|| admin.run(running) == "0");
    }

    /// Cuts all connections to the primary.
    pub(crate) fn crash(&mut self) {
        if let Some(old) = self.primary.take() {
            old.health.send_replace(Health::Crashed);
            self.block_on(old.task).unwrap();
        }
    }

    /// Cuts all connections to the primary and names a new one.
    pub(crate) fn fail_over(&mut self) {
        self.term += 1;
        let next = self.relay(self.term);
        let target = next.target.clone();
        self.crash();
        self.primary = Some(next);
        if self.options.continuity != Continuity::Off {
            // A server without a binary log has no position.
            let preceding = self.block_on(self.agents.server.executed(TIMEOUT)).unwrap_or_default();
            self.router.set_stamp(self.term, CommitStamp { cluster: CLUSTER, preceding });
        }
        self.routes.send_modify(|routes| {
            routes.lease = Lease { term: target.term, until: Duration::MAX };
            routes.primary = Some(target);
            routes.draining = false;
        });
    }

    pub(crate) fn switch_over(&mut self) {
        assert!(self.drain(TIMEOUT), "the ports did not drain");
        self.fail_over();
    }
}
