//! The crate's integration tests, linked as one executable. Every file in this directory must be listed here.

mod lost_commits;
mod server_disk;
mod server_mariadb_disk;
mod server_mariadb_process;
mod server_mariadb_redo;
mod server_process;
mod server_rewind;
#[path = "../../mysql/tests/support/mod.rs"]
mod support;
mod unarchived;
