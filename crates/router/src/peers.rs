//! The port's messages to the agents of the cluster.

use crate::routes::Target;
use std::net::IpAddr;
use std::pin::Pin;
use std::time::Duration;
use xenon_api::{CommitOutcome, CommitQuestion, LockReport, ReplayHazards, ThreadReport};

/// An answer from another agent, or `None` if none has given one before its deadline.
pub type PeerAnswer<'a, T> = Pin<Box<dyn Future<Output = Option<T>> + Send + 'a>>;

/// The port's access to the cluster's agents.
pub trait Peers: Send + Sync {
    /// Returns the server and thread id of a session at another agent's port.
    fn locate(&self, id: u32) -> PeerAnswer<'_, (Target, u32)>;

    /// Asks a server's own agent for the names of a thread's user variables.
    fn user_variables(&self, server: &Target, thread: u32) -> PeerAnswer<'_, Vec<String>>;

    /// Gives the report to the other ports. The delivery continues if the caller stops waiting.
    fn report_locks(&self, report: LockReport) -> PeerAnswer<'_, ()>;

    /// Gives the report to the primary's agent.
    fn report_threads(&self, report: ThreadReport) -> PeerAnswer<'_, ()>;

    /// Returns the user name and password with which this node logs in to the other members' servers.
    fn replication_account(&self) -> (String, String);

    /// D6: asks the agent of this primary for the age of the newest position that a majority has.
    fn replication_age(&self, primary: &Target) -> PeerAnswer<'_, Duration>;

    /// L9: asks the agent of this primary whether a commit of an earlier term has happened.
    fn commit_outcome(&self, primary: &Target, commit: CommitQuestion) -> PeerAnswer<'_, CommitOutcome>;

    /// Asks a server's own agent what a statement must avoid to be sent again.
    fn replay_hazards(&self, server: &Target) -> PeerAnswer<'_, ReplayHazards>;

    /// Returns the address from which this host reaches the other members, unless it is a loopback address.
    fn own_address(&self) -> Option<IpAddr>;
}
