//! Requests to the election core. Rooms say what they want asked; the node asks, and brings the answer back.

use crate::Caller;
use xenon_election::Request as Ask;

/// What the core is to be asked, and for whom.
pub(crate) type CoreRequest = (Ask, Asker);

/// Who waits for the core's answer.
#[derive(Debug)]
pub(crate) enum Asker {
    /// The caller, and nobody else.
    Caller(Caller),
    /// The caller, who is answered when the pause holds; and when that ends, if it does by itself.
    Pause(Caller, Option<u64>),
    /// The time of a pause has come.
    PauseEnd,
    /// The node is in maintenance, and leads.
    Maintenance,
    /// A cluster is formed; with what it begins with, as a sentence.
    Form { caller: Caller, what: Option<String> },
    /// The switchover that no blocker keeps waiting any more.
    Switchover,
    /// mysqld is shut down after the handover.
    Shutdown(Caller),
    /// The agent ends after the handover.
    Stop,
    /// The node takes no part after it.
    Disable,
}
