//! The crate's integration tests, linked as one executable. Every file in this directory must be listed here.

mod applier;
mod commits;
mod converge;
mod depose;
mod disk;
mod faults;
mod fitness;
mod follow;
mod formation;
mod freeze;
mod health;
mod hindrances;
mod invalid;
mod model;
mod opened;
mod promote;
mod purge;
mod rebuild;
mod removed;
mod rewind;
mod start_command;
mod strangers;
mod support;
mod takeover;
