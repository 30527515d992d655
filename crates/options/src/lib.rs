//! The recommended server settings, as one table: [`SETTINGS`].
//!
//! `xenoncli init`, the install guide and the local clusters (playground, tests, benchmarks) take their option file from
//! [`option_file`]. `xenoncli doctor` checks running servers against the table, and `xenoncli rolling set` refuses the values
//! that the doctor reports as errors.

mod file;
mod setting;
mod settings;
mod sizes;

pub use file::{deviations, option_file, option_name};
pub use setting::{Condition, Setting, Severity, Template};
pub use settings::{SETTINGS, error_for};
pub use sizes::{DEFAULT_BUFFER_POOL, buffer_pool_bytes, sizes};
