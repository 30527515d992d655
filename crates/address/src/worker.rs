//! The thread of the agent that holds the address.
//!
//! The worker does nothing without a command, and holds the address no longer than the last `Hold` allows. The agent
//! sends one with every heartbeat that a majority has answered, so an agent that hangs loses the address, too.

use crate::manager::AddressManager;
use crate::moment::Moment;
use crate::{Error, Mac, Service};
use rustix::event::{EventfdFlags, eventfd};
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::sync::{Arc, mpsc};
use std::time::Instant;

const QUEUED_COMMANDS_MAX: usize = 64;
/// The service addresses to manage.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The addresses.
    pub services: Vec<Service>,
    /// The interface name. `None` selects the interface that is in each address's network.
    pub interface: Option<String>,
}

/// A command from the agent to the worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Command {
    /// Probes for the current holder ahead of a promotion.
    Prepare,
    /// Adds and announces the addresses.
    Take {
        /// The end of the lease.
        until: Moment,
    },
    /// Renews the lease.
    Hold {
        /// The new end of the lease.
        until: Moment,
    },
    /// Releases the addresses.
    Drop,
}

/// The result of a successful [`Command::Take`].
#[derive(Debug, Clone, PartialEq)]
pub struct Taken {
    /// Milliseconds from the command until every address was announced once.
    pub ms: f64,
    /// The added addresses with their interface names.
    pub places: Vec<(Service, String)>,
    /// The addresses that failed, with the reason. They are retried every second.
    pub missing: Vec<(Service, String)>,
    /// Other hosts that kept claiming one of the addresses.
    pub others: Vec<(IpAddr, Option<Mac>)>,
}

/// An event that the worker reports to the agent.
#[derive(Debug, Clone, PartialEq)]
pub enum WorkerEvent {
    /// At least one address was added and announced.
    Taken(Taken),
    /// No address was added, for this reason.
    NotTaken(String),
    /// The addresses were released.
    Dropped {
        /// The number of removed addresses.
        removed: usize,
        /// The number of connections that were reset.
        reset: usize,
        /// The duration of the release in milliseconds.
        ms: f64,
    },
    /// Removal failed, so an address may still be assigned.
    NotDropped(String),
    /// The lease expired, and the addresses were released.
    Lapsed,
    /// An address was restored after another program removed it.
    PutBack {
        /// The address.
        service: Service,
        /// The interface name.
        link: String,
    },
    /// An address that failed at first was added on a retry.
    Late {
        /// The address.
        service: Service,
        /// The interface name.
        link: String,
    },
    /// An address appeared without a lease and was removed.
    Uninvited(IpAddr),
    /// The current problems; without a lease, those that a promotion would meet.
    Warnings(Vec<String>),
}

/// The agent's handle on the worker thread.
pub struct AddressWorker {
    commands: mpsc::SyncSender<(Instant, Command)>,
    wake: Arc<OwnedFd>,
}

impl AddressWorker {
    /// Starts the thread. `on_event` runs on that thread and must not block.
    ///
    /// # Errors
    /// The thread or a netlink socket cannot be created.
    pub fn start(
        settings: Settings,
        on_event: impl Fn(WorkerEvent) + Send + 'static,
    ) -> Result<AddressWorker, Error> {
        let failed = |error: std::io::Error| Error::of("starting a thread for the address", error);
        let wake = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)
            .map_err(|error| failed(error.into()))?;
        let wake = Arc::new(wake);
        let (commands, queue) = mpsc::sync_channel(QUEUED_COMMANDS_MAX);
        let work = AddressManager::new(settings, Box::new(on_event))?;
        let reader = Arc::clone(&wake);
        std::thread::Builder::new()
            .name("address".to_owned())
            .spawn(move || work.run(&queue, &reader))
            .map_err(failed)?;
        Ok(AddressWorker { commands, wake })
    }

    /// Queues a command. Returns `false` if the queue is full or the thread has exited.
    pub fn send(&self, command: Command) -> bool {
        let sent = self.commands.try_send((Instant::now(), command)).is_ok();
        // The write fails only if the eventfd is full, which wakes the worker too.
        let _ = rustix::io::write(&*self.wake, &1_u64.to_ne_bytes());
        sent
    }
}
