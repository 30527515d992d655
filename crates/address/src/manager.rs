//! The event loop of the [`AddressWorker`](crate::AddressWorker): probes, adds, renews and releases the addresses.

mod check;

use crate::host::Host;
use crate::link::{self, Link};
use crate::moment::Moment;
use crate::neighbour::{NeighbourSockets, timespec};
use crate::route::{ChangeListener, InterfaceAddress, Routes};
use crate::schedule::Schedule;
use crate::worker::{Command, Settings, Taken, WorkerEvent};
use crate::{Error, Mac, Service, reset};
use rustix::event::{PollFd, PollFlags, poll};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// The wait for an answer to a probe, which is enough on a local network.
const PROBE_TIMEOUT: Duration = Duration::from_millis(5);
/// The time that the old holder gets to release the address. Then the newer term takes it, because clients are waiting.
const OLD_HOLDER_TIMEOUT: Duration = Duration::from_millis(15);
/// How long an unanswered probe counts as proof that the address is free.
const PROBE_AGE_MAX: Duration = Duration::from_secs(1);
/// The interval of checks on a held address, in addition to kernel notifications.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A conflicting host is forgotten after this much silence.
const CONFLICT_TIMEOUT: Duration = Duration::from_secs(30);
/// The time allowed for resetting connections before the address is removed.
const RESET_TIMEOUT: Duration = Duration::from_millis(20);
/// The kernel removes the address this long after the lease ends, in case both agent and guard are dead.
const LIFETIME_MARGIN: Duration = Duration::from_secs(4);
/// The kernel's lifetime is updated once it differs this much from the desired one.
const RENEW_THRESHOLD: Duration = Duration::from_secs(2);
/// The maximum number of conflicting hosts that are tracked.
const CONFLICTS_MAX: usize = 8;

const LEASE_EXPIRED: &str = "this node is no longer the leader";

/// Addresses with their interfaces.
type Places = Vec<(Service, Link)>;
/// Addresses that cannot be added, with the reason.
type Missing = Vec<(Service, String)>;
/// Other hosts' claims to the addresses.
type Conflicts = Vec<(IpAddr, Option<Mac>)>;

/// A service address that this host holds.
struct Assigned {
    link: Link,
    added: Service,
    /// The end of the kernel's lifetime; `None` if this worker does not renew it.
    expires_at: Option<Moment>,
    schedule: Schedule,
}

pub(crate) struct AddressManager {
    settings: Settings,
    on_event: Box<dyn Fn(WorkerEvent) + Send>,
    routes: Routes,
    changes: ChangeListener,
    /// The packet sockets by interface index. They are open only while this node wants the address.
    neighbour_sockets: BTreeMap<u32, NeighbourSockets>,
    until: Option<Moment>,
    assigned: BTreeMap<Service, Assigned>,
    /// The time of the last probe. `answers` holds the claims received since.
    probed: Option<Instant>,
    answers: BTreeMap<IpAddr, Option<Mac>>,
    /// Other hosts that claimed the address while it was here.
    others: BTreeMap<(IpAddr, Option<Mac>), Instant>,
    check_at: Option<Instant>,
    warnings: Vec<String>,
}

impl AddressManager {
    pub(crate) fn new(
        settings: Settings,
        on_event: Box<dyn Fn(WorkerEvent) + Send>,
    ) -> Result<AddressManager, Error> {
        Ok(AddressManager {
            settings,
            on_event,
            routes: Routes::open()?,
            changes: ChangeListener::open()?,
            neighbour_sockets: BTreeMap::new(),
            until: None,
            assigned: BTreeMap::new(),
            probed: None,
            answers: BTreeMap::new(),
            others: BTreeMap::new(),
            // Check at once, so that problems show before a promotion.
            check_at: Some(Instant::now()),
            warnings: Vec::new(),
        })
    }

    /// Runs until the agent closes the command queue.
    pub(crate) fn run(mut self, queue: &mpsc::Receiver<(Instant, Command)>, wake: &OwnedFd) {
        loop {
            self.wait(wake);
            let mut drained = [0; 8];
            let _ = rustix::io::read(wake, &mut drained);
            if !self.run_commands(queue) {
                return;
            }
            self.watch();
        }
    }

    fn wait(&mut self, wake: &OwnedFd) {
        let now = Instant::now();
        let next =
            self.assigned.values().filter_map(|assigned| assigned.schedule.next()).chain(self.check_at).min();
        let next = next.map(|at| at.saturating_duration_since(now));
        let lapse = self.until.map(|until| until.left().unwrap_or_default());
        let timeout = next.into_iter().chain(lapse).min();
        let mut fds = vec![
            PollFd::from_borrowed_fd(wake.as_fd(), PollFlags::IN),
            PollFd::from_borrowed_fd(self.changes.fd(), PollFlags::IN),
        ];
        let sockets = self.neighbour_sockets.values().flat_map(NeighbourSockets::fds);
        fds.extend(sockets.map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN)));
        // The caller checks all sources, whichever one ended the wait.
        let _ = poll(&mut fds, timeout.map(timespec).as_ref());
    }

    /// Executes the queued commands. Returns `false` if the agent has closed the queue.
    fn run_commands(&mut self, queue: &mpsc::Receiver<(Instant, Command)>) -> bool {
        let mut commands = Vec::new();
        let gone = loop {
            match queue.try_recv() {
                Ok(command) => commands.push(command),
                Err(mpsc::TryRecvError::Empty) => break false,
                Err(mpsc::TryRecvError::Disconnected) => break true,
            }
        };
        // The last `Take` or `Drop` supersedes the earlier ones.
        let turn =
            commands.iter().rposition(|(_, command)| matches!(command, Command::Take { .. } | Command::Drop));
        for (index, (sent, command)) in commands.iter().enumerate() {
            match command {
                Command::Prepare => self.prepare(),
                Command::Take { until } if turn == Some(index) => self.take(*sent, *until),
                Command::Drop if turn == Some(index) => self.drop_all(*sent),
                Command::Hold { until } => self.hold(*until),
                Command::Take { .. } | Command::Drop => {}
            }
        }
        !gone
    }

    fn has_lease(&self) -> bool {
        self.until.is_some_and(|until| until.left().is_some())
    }

    /// Selects an interface for each address. A failure does not affect the other addresses.
    fn places(&self, host: &Host) -> (Places, Missing) {
        let (mut places, mut missing) = (Vec::new(), Vec::new());
        for service in &self.settings.services {
            match host.place(*service, &self.settings) {
                Ok(link) => places.push((*service, link)),
                Err(error) => missing.push((*service, error.to_string())),
            }
        }
        (places, missing)
    }

    fn open(&mut self, link: &Link) -> Result<Option<&NeighbourSockets>, Error> {
        if !self.neighbour_sockets.contains_key(&link.index) {
            let ipv6 = self.settings.services.iter().any(|service| service.ip.is_ipv6());
            if let Some(wire) = NeighbourSockets::open(link, ipv6)? {
                self.neighbour_sockets.insert(link.index, wire);
            }
        }
        Ok(self.neighbour_sockets.get(&link.index))
    }

    /// Probes for other holders. Returns `false` if no probe was sent, as on an interface that is down. The caller
    /// still takes the address.
    fn ask(&mut self, places: &[(Service, Link)]) -> bool {
        self.read_claims();
        self.answers.clear();
        let mut probed = false;
        for (service, link) in places {
            // An error here is reported when the address is taken.
            probed |= matches!(self.open(link), Ok(Some(wire)) if wire.ask(service.ip).is_ok());
        }
        self.probed = Some(Instant::now());
        probed
    }

    /// Probes while the term's marker transaction awaits its acknowledgement, so that probing adds no downtime.
    fn prepare(&mut self) {
        if self.until.is_some() {
            return;
        }
        if let Ok(host) = Host::read(&mut self.routes) {
            let (places, _) = self.places(&host);
            self.ask(&places);
        }
    }

    fn take(&mut self, sent: Instant, until: Moment) {
        self.until = Some(until);
        self.check_at = Some(Instant::now() + CHECK_INTERVAL);
        match self.take_all() {
            Ok((others, missing)) => {
                let ms = sent.elapsed().as_secs_f64() * 1e3;
                let places = self
                    .assigned
                    .iter()
                    .map(|(service, assigned)| (*service, assigned.link.name.clone()))
                    .collect();
                let warnings =
                    missing.iter().map(|(service, why)| check::cannot_take_warning(*service, why)).collect();
                (self.on_event)(WorkerEvent::Taken(Taken { ms, places, missing, others }));
                self.set_warnings(warnings);
            }
            Err(why) => {
                (self.on_event)(WorkerEvent::NotTaken(why));
                // Undo a partial result. The agent retries, and the guard handles a failed removal.
                let _ = self.release();
            }
        }
    }

    /// Adds each address independently. Fails if none was added or the lease has expired.
    fn take_all(&mut self) -> Result<(Conflicts, Missing), String> {
        let host = Host::read(&mut self.routes).map_err(|error| error.to_string())?;
        let (places, mut missing) = self.places(&host);
        let others = if places.iter().all(|(service, _)| host.has(*service)) {
            // The addresses survived a short restart of the agent.
            Vec::new()
        } else {
            self.find_conflicts(&places)
        };
        for (service, link) in &places {
            if let Err(error) = self.add(*service, link, &host.held) {
                missing.push((*service, error.to_string()));
            }
        }
        if !self.has_lease() {
            return Err(LEASE_EXPIRED.to_owned());
        }
        if self.assigned.is_empty() {
            let why: Vec<String> = missing.into_iter().map(|(_, why)| why).collect();
            return Err(why.join("; "));
        }
        Ok((others, missing))
    }

    /// Returns the hosts that still claim one of the addresses after repeated probes.
    fn find_conflicts(&mut self, places: &[(Service, Link)]) -> Conflicts {
        let until = Instant::now() + OLD_HOLDER_TIMEOUT;
        let fresh = self.probed.is_some_and(|probed| probed.elapsed() < PROBE_AGE_MAX);
        self.read_claims();
        if (!fresh || !self.answers.is_empty()) && !self.ask(places) {
            return Vec::new();
        }
        loop {
            let answered_by = self.probed.unwrap_or_else(Instant::now) + PROBE_TIMEOUT;
            while self.answers.is_empty() && Instant::now() < answered_by {
                if let Some(wire) = self.neighbour_sockets.values().next() {
                    wire.wait(answered_by);
                }
                self.read_claims();
                if self.neighbour_sockets.is_empty() {
                    break;
                }
            }
            if self.answers.is_empty() || Instant::now() + PROBE_TIMEOUT > until {
                return self.answers.iter().map(|(ip, mac)| (*ip, *mac)).collect();
            }
            // The other host may be releasing the address right now.
            std::thread::sleep(Duration::from_millis(1));
            self.ask(places);
        }
    }

    fn read_claims(&mut self) {
        let now = Instant::now();
        for claim in self.neighbour_sockets.values().flat_map(NeighbourSockets::claims) {
            if !self.settings.services.iter().any(|service| service.ip == claim.ip) {
                continue;
            }
            self.answers.insert(claim.ip, claim.mac);
            if self.others.len() < CONFLICTS_MAX && self.assigned.keys().any(|service| service.ip == claim.ip)
            {
                self.others.insert((claim.ip, claim.mac), now);
            }
        }
    }

    fn add(&mut self, service: Service, link: &Link, held: &[InterfaceAddress]) -> Result<(), Error> {
        // Open the sockets first, so that a failure leaves no unannounced address behind.
        self.open(link)?;
        let there = held.iter().find(|held| held.service.ip == service.ip && held.link == link.index);
        let added =
            there.map_or_else(|| link::with_effective_prefix(service, link, held), |held| held.service);
        let expires_at = self.renew(link, added)?;
        if !self.has_lease() {
            // This thread may have been stopped for seconds between reading the clock and the kernel's answer.
            self.routes.remove(service.ip)?;
            return Err(Error::of(format!("taking {}", service.ip), std::io::Error::other(LEASE_EXPIRED)));
        }
        if let Some(wire) = self.neighbour_sockets.get(&link.index) {
            // If the interface is down, the announcement is repeated when it comes up.
            let _ = wire.announce(service.ip);
        }
        let mut schedule = Schedule::default();
        schedule.begin(Instant::now());
        self.assigned
            .insert(service, Assigned { link: link.clone(), added, expires_at: Some(expires_at), schedule });
        Ok(())
    }

    /// Adds the address or updates its lifetime, and returns the expiry.
    fn renew(&mut self, link: &Link, added: Service) -> Result<Moment, Error> {
        let until = self.until.unwrap_or_else(Moment::now);
        let expires_at = until.after(LIFETIME_MARGIN);
        let left = expires_at.left().unwrap_or_default().as_secs().saturating_add(1);
        self.routes.add(link, added, u32::try_from(left).unwrap_or(u32::MAX - 1))?;
        Ok(expires_at)
    }

    fn hold(&mut self, until: Moment) {
        if self.until.is_none() {
            return;
        }
        self.until = Some(until);
        let end = until.after(LIFETIME_MARGIN);
        // Shorten the lifetime too, or the address could stay for a minute after another node may lead.
        let is_due = |expires_at: Moment| {
            end.since(expires_at).max(expires_at.since(end)).is_some_and(|by| by >= RENEW_THRESHOLD)
        };
        let due: Vec<(Service, Link, Service)> = self
            .assigned
            .iter()
            .filter(|(_, assigned)| assigned.expires_at.is_some_and(is_due))
            .map(|(service, assigned)| (*service, assigned.link.clone(), assigned.added))
            .collect();
        for (service, link, added) in due {
            // The next check restores and reports a missing address.
            if !self.is_assigned(service.ip) {
                continue;
            }
            if let Ok(expires_at) = self.renew(&link, added)
                && let Some(assigned) = self.assigned.get_mut(&service)
            {
                assigned.expires_at = Some(expires_at);
            }
        }
    }

    fn is_assigned(&mut self, ip: IpAddr) -> bool {
        self.routes.addresses().is_ok_and(|held| held.iter().any(|held| held.service.ip == ip))
    }

    fn drop_all(&mut self, sent: Instant) {
        match self.release() {
            Ok((removed, reset)) => {
                let ms = sent.elapsed().as_secs_f64() * 1e3;
                (self.on_event)(WorkerEvent::Dropped { removed, reset, ms });
            }
            Err(error) => (self.on_event)(WorkerEvent::NotDropped(error.to_string())),
        }
    }

    fn release(&mut self) -> Result<(usize, usize), Error> {
        self.until = None;
        self.assigned.clear();
        self.others.clear();
        (self.probed, self.check_at) = (None, Some(Instant::now()));
        let removed = remove(&mut self.routes, self.settings.services.iter().map(|service| service.ip));
        self.close();
        removed
    }

    /// Closes the packet sockets on another thread, because the kernel takes 10 ms for each.
    fn close(&mut self) {
        let neighbour_sockets = std::mem::take(&mut self.neighbour_sockets);
        if !neighbour_sockets.is_empty() {
            let closing = std::thread::Builder::new().name("address-close".to_owned());
            let _ = closing.spawn(move || drop(neighbour_sockets));
        }
    }
}

/// Removes the addresses, and returns the numbers of removals and of reset connections. Resets come first, because a
/// removed address cannot send.
pub(crate) fn remove(
    routes: &mut Routes,
    ips: impl Iterator<Item = IpAddr>,
) -> Result<(usize, usize), Error> {
    let ips: Vec<IpAddr> = ips.collect();
    let held = routes.addresses()?;
    if !held.iter().any(|held| ips.contains(&held.service.ip)) {
        return Ok((0, 0));
    }
    // Without kernel support for resets, clients time out. Remove the address regardless.
    let reset = reset(&ips, RESET_TIMEOUT).unwrap_or(0);
    let mut removed = 0;
    let mut failed = None;
    for ip in ips {
        match routes.remove(ip) {
            Ok(count) => removed += count,
            // Continue with the other addresses.
            Err(error) => failed = Some(error),
        }
    }
    failed.map_or(Ok((removed, reset)), Err)
}
