//! One cluster node as a deterministic state machine, without IO, a clock or a source of entropy.
//!
//! The agent drives it with a real server and real peers, and the simulator drives whole clusters in virtual time.
//! [`Node::handle`] takes an [`Input`], [`Node::poll`] returns the resulting [`Action`]s, and [`Node::wake_at`] returns
//! the next timer deadline. Handling one input is called a turn.
//!
//! This crate connects `xenon-election` (the core), which chooses the leader, with `xenon-plan`, which chooses the
//! steps to run on the server.

mod address;
mod archive;
mod backup_hold;
mod claim;
mod clock;
mod context;
mod core_request;
mod departure;
mod fencing;
mod flow;
mod formation;
mod host;
pub mod import;
mod leases;
mod losses;
mod maintenance;
mod members;
mod node;
mod out;
mod primary_tasks;
mod protocol;
mod purge;
mod readiness;
mod rebuild;
mod recovery;
mod report;
mod rng;
mod server;
mod sites;
mod start;
mod store;
mod switchover;

pub(crate) use context::{Context, ServerContext};
pub(crate) use core_request::{CoreRequest, ReplyTo};
pub use formation::SINGLE_ACK_VOTERS_MAX;
pub use formation::inspection::inspect;
pub use formation::node_report::conflict_between;
pub use formation::survey::survey;
pub use host::{CallError, CallResult, DiskSpace, Host, status_of};
pub use import::ImportView;
pub use node::calls::printable;
pub use node::public_secret_refusal;
pub use node::routes::{ClientRoutes, ClientServer};
pub use node::view::{Check, Checks, MetricsSnapshot};
pub use node::{AgentWarnings, Node, is_primary_of};
pub(crate) use out::Out;
pub use protocol::*;
pub use rebuild::admission;
pub use rebuild::import::{compare_data, refuse_while_importing};
pub use rebuild::{SavedRebuild, bytes};
pub use report::metric_counters::{CountsByLabel, MetricCounters};
pub use report::trace::timing_of;
pub use server::disk::{ATTEMPT_INTERVAL, CONFIRM_INTERVAL};
pub use server::tail::SERVE_TIMEOUT as TAIL_SERVE_TIMEOUT;
pub use server::view::{configured_unfit, wish};
pub use start::{SavedState, Start};
pub use store::schedule::worker as backup_worker;
