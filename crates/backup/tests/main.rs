//! The crate's integration tests, linked as one executable. Every file in this directory must be listed here.

mod server_copy;
mod server_import;
mod server_lost_tables;
mod server_mariabackup;
mod server_streams;
mod server_tool_guards;
mod streams;
#[path = "../../mysql/tests/support/mod.rs"]
mod support;
