//! Questions that only another node's agent can answer.

use crate::routes::Target;
use std::pin::Pin;

/// An answer from another agent, or `None` if none has given one before its deadline.
pub type PeerAnswer<'a, T> = Pin<Box<dyn Future<Output = Option<T>> + Send + 'a>>;

/// The port's access to the cluster's agents.
pub trait Peers: Send + Sync {
    /// Returns the server and thread id of a session at another agent's port.
    fn locate(&self, id: u32) -> PeerAnswer<'_, (Target, u32)>;

    /// Asks a server's own agent for the names of a thread's user variables.
    fn user_variables(&self, server: &Target, thread: u32) -> PeerAnswer<'_, Vec<String>>;
}
