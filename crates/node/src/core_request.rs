//! Requests from components to the election core. The node submits each request and routes the answer back.

use crate::Caller;
use xenon_election::Request as Ask;

/// A request and the recipient of its answer.
pub(crate) type CoreRequest = (Ask, ReplyTo);

/// The recipient of the election core's answer.
#[derive(Debug)]
pub(crate) enum ReplyTo {
    /// A caller who gets the answer directly.
    Caller(Caller),
    /// A caller who is answered when the pause takes effect, and the pause's optional end time.
    Pause(Caller, Option<u64>),
    /// A timed pause has expired.
    PauseEnd,
    /// A leader hands over by itself, and the core logs the result.
    Nobody,
    /// A cluster is being formed. `what` describes its initial data.
    Form { caller: Caller, what: Option<String> },
    /// A switchover has no blockers left.
    Switchover,
    /// mysqld is shut down after the handover. The caller of a postponed shutdown has had its answer.
    Shutdown(Option<Caller>),
    /// The agent ends after the handover.
    Stop,
    /// The node is disabled after the handover.
    Disable,
}
