//! Linux helpers that several crates share: durable file changes, and facts from `/proc`. Every function blocks.

mod file;
mod proc;
mod stat;

pub use file::{AtomicWrite, remove_if_exists, replace_file, set_owner, sync_dir};
pub use proc::{boot_id, hostname, processes};
pub use stat::{Stat, StatFile, read_stat};
