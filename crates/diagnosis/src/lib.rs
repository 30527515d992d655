//! Cluster health as a pure function of the nodes' statuses.
//!
//! [`Cluster::health`] is the only place that decides the verdict. `xenoncli`, the HTTP API, the dashboard, the metrics
//! and the simulator show or act on its result. [`Cluster::rows`] describes each node. [`doctor`] judges the settings and
//! the host of one node.

mod choices;
mod cluster;
mod deadlock;
pub mod doctor;
mod failover;
mod finding;
mod health;
mod left_behind;
mod losses;
mod names;
mod no_primary;
mod node;
mod readiness;
mod repair;
mod row;
mod settings;
mod sites;
mod state;
mod stop;
mod symptom;
pub mod text;
pub mod upgrade;
mod work;
mod zones;

pub use cluster::{Cluster, Node, Silence, leader, leader_for, received};
pub use failover::Failover;
pub use finding::{Finding, Remedy};
pub use health::Health;
pub use names::unambiguous_names;
pub use no_primary::NoPrimary;
pub use readiness::{NotReady, not_ready, server_reason, voters_max};
pub use repair::{Repair, RepairStep};
pub use row::{Role, Row, ServerState};
pub use sites::{Site, SiteRole};
pub use state::State;
pub use stop::StopHazard;
pub use symptom::{Symptom, symptoms};
pub use work::{Overlap, Work, overlap, work_in_progress};
