//! Flow control: the leader slows writes down so that a successor can apply its backlog within a target time.
//!
//! Each replica measures its own backlog ([`Meter`]). The leader selects the replica that a failover would wait for
//! ([`bottleneck`]). From its measurements, the [`Controller`] sets a wait for heavy writers at the client ports
//! ([`Pacer`]), and then a hold of all commits on the server ([`Hold`]). No safety rule depends on this.

mod controller;
mod futility;
mod hold;
mod meter;
mod pacing;
mod successor;
#[cfg(test)]
mod tests;
mod variables;
mod work;

pub use controller::{Controller, Goal};
pub use hold::Hold;
pub use meter::{Backlog, Meter, Pace};
pub use pacing::{Pacer, PeakRate};
pub use successor::{Pacemaker, Replica, bottleneck};
pub use variables::{GroupCommit, Override};
