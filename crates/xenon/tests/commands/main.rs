//! Command-line tests of `xenon`, and of `xenoncli` against fake agents.

// Outside of test functions too: a failed unwrap in a test is a failed test.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod admin;
mod agent;
mod changes;
mod chart;
mod contexts;
mod daily;
mod failures;
mod fixture;
mod handover;
mod init;
mod maintenance;
mod majority;
mod names;
mod repair;
mod reports;
mod rolling;
mod scripts;
mod status;
mod tables;
mod top;
