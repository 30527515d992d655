//! Local clusters of real servers, with fault injection and consistency checks.
//!
//! - [`LocalCluster`]: agents and servers on this machine, for the playground, tests and benchmarks.
//! - [`Network`]: a network namespace for each node, on a bridge that can partition them.
//! - [`Fault`]: network, process, disk and client faults.
//! - [`Inserter`]: a client that follows the primary and records its inserts in a [`History`].
//! - [`check()`]: verifies that no acknowledged row is lost and that there was one writer at a time.
//! - [`WriterWatch`]: polls all servers to detect two writable ones.
//!
//! The crate signals only the cluster's own processes. It identifies them by their start time, and by a configuration
//! path or working directory inside the cluster's directory.

mod address;
mod caller;
mod checker;
mod cluster;
mod data;
mod dialect;
mod directory;
mod disk;
mod dns;
mod family;
mod fault;
mod files;
mod guard;
mod history;
mod inserter;
mod namespace;
mod network;
mod node;
mod orphans;
mod plain;
mod process;
mod programs;
mod sql;
mod state;
mod wait;
mod watch;
mod writers;

pub use caller::Caller;
pub use checker::{Check, Checked, Violation, check};
pub use cluster::{LocalCluster, Options};
pub use disk::{Damage, Volume};
pub use dns::Names;
pub use family::Family;
pub use fault::{Fault, InjectedFault, Whom};
pub use files::{Accounts, random_text};
pub use history::{Attempt, History, Outcome};
pub use inserter::{Inserter, InserterOptions};
pub use network::{FirewallRule, Network, Reach, Way};
pub use node::{Account, Node};
pub use plain::PlainServer;
pub use process::{Process, Signal};
pub use programs::{Base, Bins};
pub use sql::Sql;
pub use state::{Data, LOG_FILE, STATE_FILE, State};
pub use wait::{Waited, wait_until};
pub use watch::{Sighting, WriterWatch};
pub use writers::Delay;
