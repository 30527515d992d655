//! A deterministic cluster simulator. It runs the real nodes in virtual time, on simulated servers, networks, disks and
//! clocks with seeded faults. See README.md.

mod batch;
mod driver;
mod invariants;
mod log;
mod mutants;
mod mysqld;
mod rng;
mod run;
mod scale;
mod scenario;
mod schedule;
mod soak;
mod store;
mod world;

pub use batch::{Batch, Summary};
pub use driver::FenceDevice;
pub use invariants::Violation;
pub use run::{LogOptions, Outcome, Subject, run, schedule_of};
pub use scale::{Fleet, SIZES, Scale, fleet, scale};
pub use scenario::Scenario;
pub use schedule::shrink::shrink;
pub use schedule::{Constraints, Schedule};
pub use soak::{Failure, Soak};
pub use world::writers::Writer;
