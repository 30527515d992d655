//! Linux helpers that several crates share: durable file changes, and facts from `/proc`. Every function blocks.

mod file;
mod stat;

pub use file::{replace_file, set_owner};
pub use stat::{Stat, StatFile, read_stat};
