//! The crate's integration tests, linked as one executable. Every file in this directory must be listed here.

mod applier;
mod blockers;
mod commit_groups;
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
mod invalid;
mod model;
mod non_members;
mod promote;
mod purge;
mod read_only_watch;
mod rebuild;
mod removed;
mod rewind;
mod rotation;
mod start_command;
mod support;
mod takeover;
