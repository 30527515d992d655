//! Keeps all connections of a client host on one server of the read port. A dump tool locks that server with one
//! connection while the others take their snapshots.

use crate::routes::{Routes, Target};
use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// The client hosts that have a session at the read port.
#[derive(Default)]
pub(crate) struct Readers(Mutex<HashMap<IpAddr, Weak<ReaderHost>>>);

impl Readers {
    pub(crate) fn host(&self, address: IpAddr) -> Arc<ReaderHost> {
        let mut hosts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(host) = hosts.get(&address).and_then(Weak::upgrade) {
            return host;
        }
        hosts.retain(|_, host| host.strong_count() > 0);
        let host = Arc::new(ReaderHost { address, placement: Mutex::default() });
        hosts.insert(address, Arc::downgrade(&host));
        host
    }
}

pub(crate) struct ReaderHost {
    address: IpAddr,
    placement: Mutex<Placement>,
}

#[derive(Default)]
struct Placement {
    server: Option<Target>,
    /// The number of the host's sessions that may hold a lock. The host keeps its server while there is one.
    lock_holders: usize,
}

impl ReaderHost {
    fn placement(&self) -> MutexGuard<'_, Placement> {
        self.placement.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the host's server. It changes only when the routes drop it, or when it is the primary and a replica is back.
    pub(crate) fn server(&self, routes: &Routes) -> Option<Target> {
        let mut placement = self.placement();
        if placement.lock_holders == 0 {
            let kept = placement
                .server
                .as_ref()
                .and_then(|server| routes.replicas.iter().find(|replica| replica.is_same_server(server)));
            let chosen = kept.or_else(|| self.choose(&routes.replicas)).or(routes.primary.as_ref());
            if placement.server.as_ref() != chosen {
                placement.server = chosen.cloned();
            }
        }
        placement.server.clone()
    }

    /// Moves the host to the next replica after a connection to its server has failed.
    pub(crate) fn avoid(&self, routes: &Routes, failed: &Target) {
        let mut placement = self.placement();
        if placement.lock_holders == 0
            && placement.server.as_ref() == Some(failed)
            && let Some(index) = routes.replicas.iter().position(|replica| replica == failed)
        {
            placement.server = routes.replicas.get((index + 1) % routes.replicas.len()).cloned();
        }
    }

    pub(crate) fn hold_lock(&self, server: &Target) {
        let mut placement = self.placement();
        placement.lock_holders += 1;
        placement.server = Some(server.clone());
    }

    pub(crate) fn release_lock(&self) {
        self.placement().lock_holders -= 1;
    }

    /// Rendezvous hashing spreads the hosts, and gives a host the same replica for connections that do not overlap.
    fn choose<'a>(&self, replicas: &'a [Target]) -> Option<&'a Target> {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        replicas.iter().max_by_key(|replica| hasher.hash_one((self.address, &replica.host, replica.port)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    fn routes(ports: &[u16]) -> Routes {
        let server = |port: &u16| Target::new("db".to_owned(), *port);
        Routes {
            primary: Some(server(&1)),
            replicas: ports.iter().map(server).collect(),
            ..Routes::default()
        }
    }

    #[test]
    fn hosts_are_spread_and_stay_when_a_replica_returns() {
        let readers = Readers::default();
        let host = |number| readers.host(IpAddr::from([127, 0, 0, number]));
        let chosen: HashSet<_> = (1..30).map(|number| host(number).server(&routes(&[2, 3]))).collect();
        assert_eq!(chosen.len(), 2);
        for host in (1..30).map(host) {
            let only = host.server(&routes(&[2]));
            assert_eq!(host.server(&routes(&[2, 3])), only);
        }
    }

    #[test]
    fn host_leaves_a_failing_replica_unless_it_holds_a_lock() {
        let host = Readers::default().host(IpAddr::from([127, 0, 0, 1]));
        let both = routes(&[2, 3]);
        let first = host.server(&both).unwrap();
        host.hold_lock(&first);
        host.avoid(&both, &first);
        assert_eq!(host.server(&routes(&[])).as_ref(), Some(&first));
        host.release_lock();
        host.avoid(&both, &first);
        assert!(host.server(&both).is_some_and(|next| next != first && both.replicas.contains(&next)));
    }
}
