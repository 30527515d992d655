//! The crate's integration tests, linked as one executable. Every file in this directory must be listed here.

mod any_bytes;
mod files;
mod listing;
mod mariadb;
mod missing_tables;
