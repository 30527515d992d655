//! The crate's integration tests, linked as one executable. Every file in this directory must be listed here.

mod check;
mod exit_codes;
mod supervised;
