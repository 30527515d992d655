//! The crate's integration tests, linked as one executable. Every file in this directory must be listed here.

mod addresses;
mod any_input;
mod backup_store;
mod client;
mod findings;
mod go_tool_peers;
mod old_files;
mod reference;
mod schema;
mod secrets;
mod service_address;
mod shared_file;
mod sysvars;
mod template;
mod timers;
mod webhook;
