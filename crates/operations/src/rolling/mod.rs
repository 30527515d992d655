//! Rolling restarts, upgrades and settings: work on one node at a time, with a switchover in the right place.

pub(crate) mod blocker;
mod executor;
pub(crate) mod order;
pub mod package;
mod plan;
mod upgrade;

pub use executor::wait_for_interrupted_step;
pub use plan::{DryRun, Ended, Plan, Work};
