//! The service address: a virtual IP address that follows the primary.
//!
//! An [`AddressWorker`] (a thread of the agent) adds, announces, monitors and releases the address. The [`guard`]
//! process removes it when the agent does not renew it in time. Both use the kernel directly: netlink for addresses,
//! packet sockets for ARP and neighbour discovery. They need only `CAP_NET_ADMIN` and `CAP_NET_RAW`.
//!
//! The lease on the address ends at a [`Moment`] of the host's monotonic clock. Both processes share that clock, so a
//! delayed message cannot extend the lease.

mod capabilities;
mod frame;
pub mod guard;
mod host;
mod link;
mod manager;
mod moment;
mod neighbour;
mod netlink;
mod route;
mod schedule;
mod sessions;
mod worker;

pub use capabilities::{Missing, check};
pub use frame::Mac;
pub use host::{Placed, places};
pub use link::{Link, NoLink, choose};
pub use moment::Moment;
pub use neighbour::{AddressClaim, NeighbourSockets};
pub use route::{InterfaceAddress, Routes};
pub use sessions::reset;
pub use worker::{AddressWorker, Command, Settings, Taken, WorkerEvent};

use std::io;
use std::net::IpAddr;

/// An address with the length of its network's prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Service {
    /// The address.
    pub ip: IpAddr,
    /// Length of the prefix, bits.
    pub prefix: u8,
}

impl std::fmt::Display for Service {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.ip, self.prefix)
    }
}

/// A request that the kernel did not carry out.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A capability is missing.
    #[error("{doing}: not allowed; {missing}")]
    NotAllowed {
        /// The operation that failed.
        doing: String,
        /// Which capabilities are missing.
        missing: Missing,
    },
    /// No suitable interface exists.
    #[error(transparent)]
    NoLink(#[from] NoLink),
    /// Another system call failed.
    #[error("{doing}: {source}")]
    Io {
        /// The operation that failed.
        doing: String,
        /// The operating system's error.
        source: io::Error,
    },
}

impl Error {
    pub(crate) fn of(doing: impl Into<String>, source: impl Into<io::Error>) -> Error {
        let (doing, source) = (doing.into(), source.into());
        // If no capability is missing, the operating system's error is more useful.
        if source.kind() == io::ErrorKind::PermissionDenied
            && let Err(missing) = check()
        {
            return Error::NotAllowed { doing, missing };
        }
        Error::Io { doing, source }
    }
}
