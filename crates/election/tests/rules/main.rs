//! Tests of the election rules. Each sets a state, sends an event, and checks the effects. Test names start with the
//! rule's number in docs/internals/protocol.md.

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
mod notices;
mod outcomes;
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
mod sites;
mod suspended;
mod term_start;
mod votes;
mod xa_decision;
mod yielding;
