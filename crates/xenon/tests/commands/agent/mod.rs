//! Tests of the `xenon` executable that need no database server.

mod check;
mod exit_codes;
mod supervised;
