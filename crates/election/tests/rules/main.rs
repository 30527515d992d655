//! Tables: a state, an event, the effects and the state that follow. One file a group, named after the rules
//! of the protocol.

#![allow(clippy::unwrap_used, reason = "a failed unwrap here is a failed test")]

mod candidate;
mod config;
mod errant;
mod explain;
mod forced;
mod formation;
mod handover;
mod harmless;
mod kit;
mod leader;
mod pair;
mod peer_reports;
mod possible_loss;
mod preferences;
mod prevotes;
mod rescue;
mod reserves;
mod restarted;
mod saving;
mod script;
mod show;
mod suspended;
mod votes;
mod yielding;
