//! Checks after each iteration of the address worker: lease expiry, missing addresses, interface state and conflicts.

use super::{AddressManager, CHECK_INTERVAL, CONFLICT_TIMEOUT, PROBE_AGE_MAX};
use crate::host::Host;
use crate::link::Link;
use crate::route::Change;
use crate::worker::WorkerEvent;
use crate::{Mac, Service};
use std::net::IpAddr;
use std::time::Instant;

impl AddressManager {
    pub(super) fn watch(&mut self) {
        let changes = self.changes.read();
        if self.until.is_some() && !self.has_lease() {
            // I5: the lease has expired, so other nodes may take the address.
            let event = match self.release() {
                Ok(_) => WorkerEvent::Lapsed,
                Err(error) => WorkerEvent::NotDropped(error.to_string()),
            };
            (self.on_event)(event);
        }
        if self.until.is_none() {
            self.remove_unwanted(&changes);
            // Drain the sockets of an early probe, or `poll` would always return at once.
            self.read_claims();
            if self.probed.is_some_and(|probed| probed.elapsed() > PROBE_AGE_MAX) {
                self.probed = None;
                self.close();
            }
            if !changes.is_empty() || self.check_at.is_some() {
                self.check_at = None;
                self.check_readiness();
            }
            return;
        }
        let now = Instant::now();
        self.read_claims();
        let ours = |ip: &IpAddr| self.settings.services.iter().any(|service| service.ip == *ip);
        let missed = changes.iter().any(|change| match change {
            Change::Removed(ip) => ours(ip),
            Change::Link | Change::Lost => true,
            Change::Added(_) => false,
        });
        if missed || self.check_at.is_some_and(|at| at <= now) {
            self.check_at = Some(now + CHECK_INTERVAL);
            self.check();
        }
        self.announce_again(now);
    }

    /// Removes service addresses that another program added while this node has no lease.
    fn remove_unwanted(&mut self, changes: &[Change]) {
        for change in changes {
            let Change::Added(ip) = change else { continue };
            if self.settings.services.iter().any(|service| service.ip == *ip)
                && self.routes.remove(*ip).is_ok_and(|removed| removed > 0)
            {
                (self.on_event)(WorkerEvent::Uninvited(*ip));
            }
        }
    }

    /// On a replica, warns of problems that would affect the address after a promotion.
    fn check_readiness(&mut self) {
        let host = match Host::read(&mut self.routes) {
            Ok(host) => host,
            Err(error) => return self.set_warnings(vec![error.to_string()]),
        };
        let warning = |service: &Service| match host.place(*service, &self.settings) {
            Ok(link) => link_problem(&link)
                .map(|why| format!("{why}, so clients could not reach {} here", service.ip)),
            Err(error) => Some(cannot_take_warning(*service, &error.to_string())),
        };
        self.set_warnings(self.settings.services.iter().filter_map(warning).collect());
    }

    /// Restores missing addresses and updates the warnings.
    fn check(&mut self) {
        let host = match Host::read(&mut self.routes) {
            Ok(host) => host,
            Err(error) => return self.set_warnings(vec![error.to_string()]),
        };
        let mut warnings = Vec::new();
        for service in self.settings.services.clone() {
            let old = self.assigned.get(&service).map(|assigned| assigned.link.clone());
            if let Some(old) = &old {
                warnings.extend(self.check_link(service, old, &host));
            }
            if old.is_some() && host.has(service) {
                continue;
            }
            let added = match host.place(service, &self.settings) {
                Ok(link) => self.add(service, &link, &host.held).map(|()| link.name),
                Err(error) => Err(error.into()),
            };
            match (added, old) {
                (Ok(link), Some(_)) => (self.on_event)(WorkerEvent::PutBack { service, link }),
                (Ok(link), None) => (self.on_event)(WorkerEvent::Late { service, link }),
                (Err(error), Some(_)) => {
                    warnings.push(format!("{} was removed and cannot be put back: {error}", service.ip));
                }
                (Err(error), None) => warnings.push(cannot_take_warning(service, &error.to_string())),
            }
        }
        self.set_warnings(warnings);
    }

    /// Returns a warning if the interface is unusable. Announces the address again when the interface recovers.
    fn check_link(&mut self, service: Service, old: &Link, host: &Host) -> Option<String> {
        let Some(now) = host.links.iter().find(|link| link.index == old.index) else {
            self.neighbour_sockets.remove(&old.index);
            return Some(format!("interface {} is gone, and {} with it", old.name, service.ip));
        };
        let link_problem = link_problem(now);
        if let Some(assigned) = self.assigned.get_mut(&service) {
            assigned.link = now.clone();
            if link_problem.is_none() && !(old.up && old.carrier) {
                // Hosts that asked meanwhile got no answer.
                assigned.schedule.begin(Instant::now());
                if let Some(wire) = self.neighbour_sockets.get(&old.index) {
                    let _ = wire.announce(service.ip);
                }
            }
        }
        link_problem.map(|why| format!("{why}, so clients cannot reach {}", service.ip))
    }

    fn announce_again(&mut self, now: Instant) {
        self.others.retain(|_, heard| now.duration_since(*heard) < CONFLICT_TIMEOUT);
        for (service, assigned) in &mut self.assigned {
            let contested = self
                .others
                .iter()
                .any(|((ip, _), heard)| *ip == service.ip && *heard >= now - CHECK_INTERVAL);
            let should_defend = contested && assigned.schedule.should_defend(now);
            if (assigned.schedule.take_due(now) || should_defend)
                && let Some(wire) = self.neighbour_sockets.get(&assigned.link.index)
            {
                // Announcements are repeated, so one failure is harmless.
                let _ = wire.announce(service.ip);
            }
        }
        if !self.others.is_empty() {
            self.set_warnings(self.warnings.clone());
        }
    }

    pub(super) fn set_warnings(&mut self, mut warnings: Vec<String>) {
        warnings.extend(self.others.keys().map(|(ip, mac)| conflict_warning(*ip, *mac)));
        warnings.sort_unstable();
        warnings.dedup();
        if self.warnings != warnings {
            self.warnings.clone_from(&warnings);
            (self.on_event)(WorkerEvent::Warnings(warnings));
        }
    }
}

fn conflict_warning(ip: IpAddr, mac: Option<Mac>) -> String {
    let whose = mac.map_or("with an unknown MAC address".to_owned(), |mac| format!("at {mac}"));
    format!(
        "another host answers for {ip}, {whose}: this node's leadership is newer, so it keeps announcing the \
         address; find that host and remove the address there"
    )
}

/// Why the interface receives nothing.
fn link_problem(link: &Link) -> Option<String> {
    match link {
        Link { up: false, .. } => Some(format!("interface {} is down", link.name)),
        Link { carrier: false, .. } => Some(format!("interface {} is not connected", link.name)),
        _ => None,
    }
}

/// Formats the warning that both replicas and the primary use.
pub(super) fn cannot_take_warning(service: Service, why: &str) -> String {
    format!("the service address {service} cannot be taken here: {why}")
}
