//! Tests the worker and the guard on two connected network namespaces.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a failed unwrap is a failed test"
)]

mod support;

use std::io::{BufRead, BufReader, Write};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;
use support::{Host, neighbours, until};
use xenon_address::guard::{Answer, Order, serve};
use xenon_address::{
    AddressWorker, Command, Moment, NeighbourSockets, Routes, Service, Settings, Taken, WorkerEvent,
};

const SOON: Duration = Duration::from_secs(10);

fn services(texts: &[&str]) -> Vec<Service> {
    let service = |text: &&str| {
        let (ip, prefix) = text.split_once('/').unwrap();
        Service { ip: ip.parse().unwrap(), prefix: prefix.parse().unwrap() }
    };
    texts.iter().map(service).collect()
}

fn worker(host: &Host, addresses: &[&str]) -> (AddressWorker, Receiver<WorkerEvent>) {
    worker_on(host, addresses, None)
}

fn worker_on(
    host: &Host,
    addresses: &[&str],
    interface: Option<&str>,
) -> (AddressWorker, Receiver<WorkerEvent>) {
    let (tell, events) = mpsc::channel();
    let settings = Settings { services: services(addresses), interface: interface.map(str::to_owned) };
    let worker = host.within(|| {
        AddressWorker::start(settings, move |ip_output| tell.send(ip_output).unwrap_or(())).unwrap()
    });
    (worker, events)
}

fn next(events: &Receiver<WorkerEvent>) -> WorkerEvent {
    events.recv_timeout(SOON).expect("news")
}

fn take(worker: &AddressWorker, events: &Receiver<WorkerEvent>, left: Duration) -> Taken {
    assert!(worker.send(Command::Take { until: Moment::now().after(left) }));
    match next(events) {
        WorkerEvent::Taken(taken) => taken,
        other => panic!("{other:?}"),
    }
}

/// Opens packet sockets inside a host's namespace.
fn wire(host: &Host) -> NeighbourSockets {
    host.within(|| {
        let links = Routes::open().unwrap().links().unwrap();
        let eth0 = links.iter().find(|link| link.name == "eth0").unwrap();
        NeighbourSockets::open(eth0, true).unwrap().expect("an Ethernet")
    })
}

#[test]
fn adds_announces_and_releases_address() {
    let Some((host, peer)) = neighbours() else { return };
    for (address, ip, own) in
        [("10.9.0.100/24", "10.9.0.100", "10.9.0.1"), ("fd09::100/64", "fd09::100", "fd09::1")]
    {
        let (worker, events) = worker(&host, &[address]);
        // Announcements are repeated, because frames can be lost.
        let reader = wire(&peer);
        let taken = take(&worker, &events, Duration::from_secs(60));
        assert!(taken.others.is_empty() && taken.ms < 1000.0, "{taken:?}");
        assert_eq!(taken.places[0].1, "eth0");
        let mut heard = 0;
        until(SOON, "announcements", || {
            heard += reader
                .claims()
                .iter()
                .filter(|claim| claim.ip.to_string() == ip && claim.mac.is_some())
                .count();
            heard >= 4
        });
        assert!(host.has(ip));
        // The address has a host prefix and a limited lifetime.
        let shown = host.ip_output(&["addr", "show", "dev", "eth0"]);
        let line = shown.lines().skip_while(|line| !line.contains(ip)).take(2).collect::<String>();
        assert!(line.contains("/32") || line.contains("/128"), "{line}");
        assert!(!line.contains("forever") && line.contains("valid_lft"), "{line}");
        worker.send(Command::Drop);
        let dropped = next(&events);
        assert!(matches!(dropped, WorkerEvent::Dropped { removed: 1, .. }), "{dropped:?}");
        assert!(!host.has(ip) && host.has(own));
        // A second release is harmless.
        worker.send(Command::Drop);
        assert!(matches!(next(&events), WorkerEvent::Dropped { removed: 0, reset: 0, .. }));
    }
}

#[test]
fn announcement_updates_neighbour_cache() {
    let Some((host, peer)) = neighbours() else { return };
    let (worker, events) = worker(&host, &["10.9.0.100/24", "fd09::100/64"]);
    // Simulate neighbour cache entries for a previous holder.
    peer.ip("neigh replace 10.9.0.100 lladdr 02:00:00:00:00:99 dev eth0 nud reachable\n\
         neigh replace fd09::100 lladdr 02:00:00:00:00:99 dev eth0 nud reachable\n");
    take(&worker, &events, Duration::from_secs(60));
    for ip in ["10.9.0.100", "fd09::100"] {
        until(SOON, "the neighbour has the new hardware address", || {
            !peer.ip_output(&["neigh", "show", "to", ip]).contains("02:00:00:00:00:99")
        });
    }
}

#[test]
fn takes_address_and_reports_conflict() {
    let Some((host, peer)) = neighbours() else { return };
    peer.ip("addr add 10.9.0.100/32 dev eth0\naddr add fd09::100/128 dev eth0 nodad\n");
    let mac = peer.ip_output(&["-br", "link", "show", "dev", "eth0"]);
    let mac = mac.split_whitespace().nth(2).unwrap_or_default().to_owned();
    let (worker, events) = worker(&host, &["10.9.0.100/24", "fd09::100/64"]);
    let mut named = std::collections::BTreeSet::new();
    // On a busy machine the answer can miss the probe timeout, so try again.
    for _ in 0..20 {
        let taken = take(&worker, &events, Duration::from_secs(60));
        assert!(taken.ms < 1000.0, "it waits for nobody: {taken:?}");
        assert!(taken.others.is_empty() || taken.ms >= 10.0, "it might have given it up: {taken:?}");
        assert!(host.has("10.9.0.100") && host.has("fd09::100"));
        named.extend(taken.others.iter().filter_map(|(ip, mac)| Some((*ip, mac.as_ref()?.to_string()))));
        if named.len() == 2 {
            break;
        }
        worker.send(Command::Drop);
        until(SOON, "it is given up", || matches!(next(&events), WorkerEvent::Dropped { .. }));
    }
    let ip_output: Vec<&String> = named.iter().map(|(_, mac)| mac).collect();
    assert_eq!(ip_output, [&mac, &mac]);
    // A later claim is reported too.
    wire(&peer).announce("10.9.0.100".parse().unwrap()).unwrap();
    until(SOON, "a trouble that names it", || match next(&events) {
        WorkerEvent::Warnings(warnings) => {
            warnings.iter().any(|warning| warning.contains(&mac) && warning.contains("10.9.0.100"))
        }
        other => panic!("{other:?}"),
    });
}

#[test]
fn probes_again_after_stale_conflict() {
    let Some((host, peer)) = neighbours() else { return };
    peer.ip("addr add 10.9.0.100/32 dev eth0\n");
    let (worker, events) = worker(&host, &["10.9.0.100/24"]);
    let reader = wire(&host);
    worker.send(Command::Prepare);
    until(SOON, "the holder answers", || {
        reader.claims().iter().any(|claim| claim.ip.to_string() == "10.9.0.100")
    });
    peer.ip("addr del 10.9.0.100/32 dev eth0\n");
    let taken = take(&worker, &events, Duration::from_secs(60));
    assert!(taken.others.is_empty(), "{taken:?}");
}

#[test]
fn restores_removed_address() {
    let Some((host, _peer)) = neighbours() else { return };
    let (worker, events) = worker(&host, &["10.9.0.100/24"]);
    take(&worker, &events, Duration::from_secs(60));
    host.ip("addr del 10.9.0.100/32 dev eth0\n");
    let back = next(&events);
    assert!(matches!(&back, WorkerEvent::PutBack { link, .. } if link == "eth0"), "{back:?}");
    assert!(host.has("10.9.0.100"));
    host.ip("link set eth0 down\n");
    let WorkerEvent::Warnings(warnings) = next(&events) else { panic!("no trouble") };
    assert!(warnings[0].contains("eth0 is down"), "{warnings:?}");
    host.ip("link set eth0 up\n");
    until(
        SOON,
        "the trouble is over",
        || matches!(next(&events), WorkerEvent::Warnings(left) if left.is_empty()),
    );
    // Without a lease, the worker removes an address that another program adds.
    worker.send(Command::Drop);
    assert!(matches!(next(&events), WorkerEvent::Dropped { removed: 1, .. }));
    host.ip("addr add 10.9.0.100/24 dev eth0\n");
    assert_eq!(next(&events), WorkerEvent::Uninvited("10.9.0.100".parse().unwrap()));
    assert!(!host.has("10.9.0.100"));
}

#[test]
fn releases_address_when_lease_expires() {
    let Some((host, _peer)) = neighbours() else { return };
    let (worker, events) = worker(&host, &["10.9.0.100/24"]);
    let left = Duration::from_millis(300);
    let until_first = Moment::now().after(left);
    take(&worker, &events, left);
    // A timely renewal keeps the address.
    let until_then = Moment::now().after(Duration::from_millis(600));
    worker.send(Command::Hold { until: until_then });
    assert_eq!(next(&events), WorkerEvent::Lapsed);
    assert!(until_then.left().is_none() && until_first < until_then);
    assert!(!host.has("10.9.0.100"));
}

#[test]
fn shorter_lease_shortens_kernel_lifetime() {
    let Some((host, _peer)) = neighbours() else { return };
    let (worker, events) = worker(&host, &["10.9.0.100/24", "fd09::100/64"]);
    // The lease lasts a minute while no other node can lead, and is then shortened.
    take(&worker, &events, Duration::from_secs(60));
    worker.send(Command::Hold { until: Moment::now().after(SOON) });
    let longest_left = || {
        let shown = host.ip_output(&["addr", "show", "dev", "eth0"]);
        let lives =
            shown.split("valid_lft ").skip(1).filter_map(|rest| rest.split("sec").next()?.parse().ok());
        lives.max().unwrap_or(u32::MAX)
    };
    until(SOON, "an earlier end in the kernel", || longest_left() < 20);
}

#[test]
fn kernel_expires_abandoned_address() {
    let Some((host, _peer)) = neighbours() else { return };
    let ip = "10.9.0.100";
    host.within(|| {
        let mut routes = Routes::open().unwrap();
        let eth0 = routes.links().unwrap().into_iter().find(|link| link.name == "eth0").unwrap();
        let service = services(&["10.9.0.100/32"])[0];
        routes.add(&eth0, service, 1).unwrap();
    });
    assert!(host.has(ip));
    until(Duration::from_secs(5), "the kernel has removed it", || !host.has(ip));
}

#[test]
fn release_resets_client_connections() {
    let Some((host, peer)) = neighbours() else { return };
    // A server that listens for both families has its IPv4 connections as mapped IPv6.
    for (listen, address) in
        [("0.0.0.0:7", "10.9.0.100/24"), ("[::]:8", "10.9.0.101/24"), ("[::]:9", "fd09::100/64")]
    {
        let (worker, events) = worker(&host, &[address]);
        let listener = host.within(|| TcpListener::bind(listen).unwrap());
        take(&worker, &events, Duration::from_secs(60));
        let (ip, _) = address.split_once('/').unwrap();
        let port = listener.local_addr().unwrap().port();
        let connect =
            |ip: &str| peer.within(|| TcpStream::connect((ip.parse::<IpAddr>().unwrap(), port)).unwrap());
        let mut client = connect(ip);
        let own = if ip.contains(':') { "fd09::1" } else { "10.9.0.1" };
        let other = connect(own);
        let served = [listener.accept().unwrap(), listener.accept().unwrap()];
        client.set_read_timeout(Some(SOON)).unwrap();
        worker.send(Command::Drop);
        let dropped = next(&events);
        assert!(matches!(dropped, WorkerEvent::Dropped { removed: 1, reset: 1, .. }), "{dropped:?}");
        let error = std::io::Read::read(&mut client, &mut [0]).unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset, "{address}: {error}");
        // Connections to the host's own address survive.
        other.set_nonblocking(true).unwrap();
        let still = std::io::Read::read(&mut &other, &mut [0]).unwrap_err();
        assert_eq!(still.kind(), std::io::ErrorKind::WouldBlock, "{address}");
        drop(served);
    }
}

/// A guard thread in the host's namespace, with the agent's end of its socket.
struct TestGuard {
    agent: Option<UnixStream>,
    answers: BufReader<UnixStream>,
    ip_output: Receiver<(String, bool)>,
    ended: std::thread::JoinHandle<()>,
}

impl TestGuard {
    fn start(host: &Host) -> TestGuard {
        let (ours, theirs) = UnixStream::pair().unwrap();
        let (tell, ip_output) = mpsc::channel();
        let ended = host.within(|| {
            std::thread::spawn(move || {
                serve(theirs, |text, gone| tell.send((text.to_owned(), gone)).unwrap_or(())).unwrap();
            })
        });
        ours.set_read_timeout(Some(SOON)).unwrap();
        let answers = BufReader::new(ours.try_clone().unwrap());
        TestGuard { agent: Some(ours), answers, ip_output, ended }
    }

    fn say(&mut self, order: &Order) -> Answer {
        let mut agent = self.agent.as_ref().unwrap();
        agent.write_all(format!("{}\n", order.line()).as_bytes()).unwrap();
        self.answer()
    }

    fn answer(&mut self) -> Answer {
        let mut line = String::new();
        self.answers.read_line(&mut line).unwrap();
        Answer::parse(line.trim_end()).unwrap_or_else(|| panic!("{line:?}"))
    }
}

#[test]
fn guard_removes_address_at_deadline() {
    let Some((host, _peer)) = neighbours() else { return };
    let mut guarded = TestGuard::start(&host);
    host.ip("addr add 10.9.0.100/24 dev eth0\naddr add fd09::100/64 dev eth0 nodad\n");
    let ips = ["10.9.0.100", "fd09::100"].map(|ip| ip.parse().unwrap()).to_vec();
    assert_eq!(guarded.say(&Order::Watch(ips)), Answer::Heard);
    for _ in 0..5 {
        assert_eq!(
            guarded.say(&Order::Until(Moment::now().after(Duration::from_millis(400)))),
            Answer::Heard
        );
        std::thread::sleep(Duration::from_millis(100));
        assert!(host.has("10.9.0.100"));
    }
    // The agent stays connected but silent, as after SIGSTOP.
    assert_eq!(guarded.answer(), Answer::Removed(2));
    assert!(!host.has("10.9.0.100") && !host.has("fd09::100") && host.has("10.9.0.1"));
    let (text, gone) = guarded.ip_output.recv_timeout(SOON).unwrap();
    assert!(text.contains("did not renew it in time") && !gone, "{text}");
    // An order whose deadline has passed removes the address at once.
    host.ip("addr add 10.9.0.100/24 dev eth0\n");
    assert_eq!(guarded.say(&Order::Until(Moment(1))), Answer::Heard);
    assert_eq!(guarded.answer(), Answer::Removed(1));
    // The agent releases the address itself and exits.
    host.ip("addr add 10.9.0.100/24 dev eth0\n");
    guarded.say(&Order::Until(Moment::now().after(Duration::from_secs(60))));
    guarded.say(&Order::Free);
    drop(guarded.agent.take());
    drop(guarded.answers);
    guarded.ended.join().unwrap();
    assert!(host.has("10.9.0.100"), "it was none of the guard's any more");
}

#[test]
fn guard_outlives_agent_until_deadline() {
    let Some((host, _peer)) = neighbours() else { return };
    let mut guarded = TestGuard::start(&host);
    host.ip("addr add 10.9.0.100/24 dev eth0\n");
    guarded.say(&Order::Watch(vec!["10.9.0.100".parse().unwrap()]));
    let end = Moment::now().after(Duration::from_millis(500));
    guarded.say(&Order::Until(end));
    drop(guarded.agent.take());
    drop(guarded.answers);
    while end.left().is_some_and(|left| left > Duration::from_millis(50)) {
        assert!(host.has("10.9.0.100") || end.left().is_none(), "too early");
    }
    let (text, gone) = guarded.ip_output.recv_timeout(SOON).unwrap();
    assert!(end.left().is_none() && gone && text.contains("was gone"), "{text}");
    guarded.ended.join().unwrap();
    assert!(!host.has("10.9.0.100"));
}

#[test]
fn reports_missing_interface() {
    let Some((host, _peer)) = neighbours() else { return };
    let (worker, events) = worker(&host, &["192.0.2.7/24"]);
    // The problem is reported both before and during a promotion.
    let WorkerEvent::Warnings(warnings) = next(&events) else { panic!("no trouble") };
    assert!(
        warnings[0].contains("192.0.2.7/24") && warnings[0].contains("service-interface"),
        "{warnings:?}"
    );
    worker.send(Command::Take { until: Moment::now().after(SOON) });
    let WorkerEvent::NotTaken(why) = next(&events) else { panic!("taken") };
    assert!(why.contains("192.0.2.7/24") && why.contains("service-interface"), "{why}");
}

#[test]
fn unroutable_address_does_not_block_others() {
    let Some((host, _peer)) = neighbours() else { return };
    let (worker, events) = worker(&host, &["10.9.0.100/24", "fd99::100/64"]);
    let WorkerEvent::Warnings(before) = next(&events) else { panic!("a standby does not say what it lacks") };
    assert!(before.len() == 1 && before[0].contains("fd99::100/64"), "{before:?}");
    let taken = take(&worker, &events, Duration::from_secs(60));
    assert_eq!((taken.places.len(), taken.missing.len()), (1, 1), "{taken:?}");
    assert!(host.has("10.9.0.100"));
    // The address is added as soon as an interface has its network.
    host.ip("addr add fd99::1/64 dev eth0 nodad\n");
    let late = next(&events);
    assert!(matches!(&late, WorkerEvent::Late { link, .. } if link == "eth0"), "{late:?}");
    assert!(host.has("10.9.0.100") && host.has("fd99::100"));
    assert_eq!(next(&events), WorkerEvent::Warnings(Vec::new()));
}

#[test]
fn adds_ipv4_address_when_ipv6_is_disabled() {
    let Some((host, _peer)) = neighbours() else { return };
    host.within(|| std::fs::write("/proc/sys/net/ipv6/conf/eth0/disable_ipv6", "1").unwrap());
    let (worker, events) = worker_on(&host, &["10.9.0.100/24", "fd09::100/64"], Some("eth0"));
    let WorkerEvent::Warnings(before) = next(&events) else { panic!("a standby does not say what it lacks") };
    assert!(before.len() == 1 && before[0].contains("IPv6 is switched off on eth0"), "{before:?}");
    let taken = take(&worker, &events, Duration::from_secs(60));
    assert_eq!((taken.places.len(), taken.missing.len()), (1, 1), "{taken:?}");
    assert!(host.has("10.9.0.100"));
}
