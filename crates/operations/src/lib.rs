//! Operations on a whole cluster that need many requests. `xenoncli` and the HTTP API share this code, and each supplies
//! its transport through [`Agents`]. They parse, ask and print; all waiting happens here.
//!
//! An operation keeps no journal. It plans from the nodes' statuses, and the agents finish each step themselves, so the
//! caller may be interrupted at any time and repeat the operation. `xenon_diagnosis` says who leads, and why a member is
//! not ready.

pub mod adoption;
mod agents;
mod claim;
mod failure;
mod handover;
pub mod import;
pub mod job;
pub mod joining;
pub mod leaving;
pub mod left_behind;
pub mod majority;
pub mod members;
pub mod overlap;
pub mod resize;
mod restart;
pub mod rolling;
pub mod rotation;
pub mod sites;
pub mod stop;
mod switchover;
#[cfg(test)]
mod tests;
mod wait;

pub use agents::{
    ANSWER_TIMEOUT, Agents, Answer, REQUEST_TIMEOUT, ask, ask_each, diagnose, execute, leader, status,
    status_within,
};
pub use failure::{Failure, Kind, Outcome};
pub use handover::{WRITABLE_TIMEOUT, last_event, serves, wait_for_primary};
pub use switchover::{SwitchedOver, plan_switchover, switch_over};
pub use wait::{Attempt, Wait, wait_until};
