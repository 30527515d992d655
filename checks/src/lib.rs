//! Model checks of the real election crate.
//!
//! The nodes of the model are [`xenon_election::Election`] values, not a copy of their rules. Around them stand
//! abstract servers (a log, a receiver, writable or not) and a network that loses, delays and repeats messages.
//! The checker tries every order of everything that can happen within the bounds. What it shows, and what it
//! does not, is in the README beside this crate.

mod agent;
mod agent_rules;
mod cluster;
mod founding;
mod history;
mod import;
mod invariants;
mod model;
mod mutants;
mod mysqld;
mod network;
mod quorum_loss;
mod read_leases;
mod runs;
mod search;
mod setup;
mod sites;
mod state;
mod takeover;
mod transitions;
mod undecided_xa;
mod volume_loss;

pub use agent_rules::{AgentRule, AgentRules};
pub use cluster::{Bounds, Change, Cluster, Elections, Prelude};
pub use import::{ImportStart, ImportStep};
pub use model::Action;
pub use mutants::mutants;
pub use network::Envelope;
pub use read_leases::{LeaseRun, lease_runs};
pub use runs::{Effort, runs};
pub use search::{Run, SearchResult};
pub use sites::Layout;
pub use state::State;
