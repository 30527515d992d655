//! Flow control: the leader slows commits down so that a successor can apply its backlog within a target time.
//!
//! Each replica measures its own backlog ([`Meter`]). The leader selects the replica that a failover would wait for
//! ([`bottleneck`]) and turns its measurements into a commit delay ([`Controller`]). No safety rule depends on this.

mod controller;
mod meter;
mod successor;
#[cfg(test)]
mod tests;
mod variables;

pub use controller::{Controller, Goal, Mechanism, hold_cycle};
pub use meter::{Backlog, Meter, Pace};
pub use successor::{Pacemaker, Replica, bottleneck};
pub use variables::{GroupCommit, Override};
