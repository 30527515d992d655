//! The crate's integration tests, linked as one executable. Every file in this directory must be listed here.

mod server_account;
mod server_changes;
mod server_import_facts;
mod server_mariadb;
mod server_mariadb_handover;
mod server_mariadb_queries;
mod server_observe;
mod server_own_transactions;
mod server_purge;
mod server_replication;
mod server_write_paths;
mod support;
