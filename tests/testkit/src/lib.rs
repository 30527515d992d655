//! Fault injection and consistency checks for local clusters. Only tests and benchmarks use this crate.
//!
//! - [`LocalCluster`]: agents and servers on this machine, built on `xenon-playground`.
//! - [`Network`]: a network namespace for each node, on a bridge that can partition them.
//! - [`Fault`]: network, process, disk, resource and client faults.
//! - [`Inserter`]: a client that follows the primary and records its inserts in a [`History`].
//! - [`check()`]: verifies that no acknowledged row is lost and that there was one writer at a time.
//! - [`WriterWatch`]: polls all servers to detect two writable ones.

mod checker;
mod cluster;
mod cluster_log;
mod dialect;
mod disk;
mod dns;
mod fault;
mod history;
mod inserter;
mod installation;
mod limits;
mod minio;
mod namespace;
mod network;
mod option_file;
mod overload;
mod plain;
mod rollback;
mod settle;
mod slow_link;
mod sql;
mod tmpdir;
mod watch;
mod writers;

pub use checker::{Check, Checked, Violation, check};
pub use cluster::{LocalCluster, Options};
pub use disk::Damage;
pub use dns::Names;
pub use fault::{Fault, FaultTarget, InjectedFault};
pub use history::{Attempt, History, Outcome};
pub use inserter::{Inserter, InserterOptions};
pub use installation::require_server;
pub use limits::Resource;
pub use minio::Minio;
pub use network::{Direction, FirewallRule, Network, Reach};
pub use plain::PlainServer;
pub use slow_link::SlowLink;
pub use sql::Sql;
pub use watch::{WritableOverlap, WriterWatch};
pub use writers::Delay;
pub use xenon_playground::volume::Volume;
pub use xenon_playground::{
    Account, Accounts, Caller, Executables, Flavor, Installation, LOG_FILE, Node, OUTSIDE_INDEX, Process,
    SITES, STATE_FILE, Signal, State, Waited, random_text, wait_until,
};
