//! The port's messages to the agents of the cluster.

use crate::routes::Target;
use std::net::IpAddr;
use std::pin::Pin;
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

    /// Tells a server's own agent that a session of this user writes with `sql_log_bin=0`.
    fn report_unlogged_write(&self, server: &Target, user: String) -> PeerAnswer<'_, ()>;

    /// L9: asks the agent of this primary whether a commit of an earlier term has happened.
    fn commit_outcome(&self, primary: &Target, commit: CommitQuestion) -> PeerAnswer<'_, CommitOutcome>;

    /// Asks a server's own agent what a statement must avoid to be sent again.
    fn replay_hazards(&self, server: &Target) -> PeerAnswer<'_, ReplayHazards>;

    /// Returns the address from which this host reaches the other members, unless it is a loopback address.
    fn own_address(&self) -> Option<IpAddr>;
}
