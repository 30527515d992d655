//! Point-in-time restore: replays archived transactions onto a backup, on a temporary server.
//!
//! A [`Plan`] resolves a [`Target`], and [`RestoredServer::start`] carries it out in a [`Workspace`]. The caller then
//! queries the server, or turns its data into an ordinary backup. This crate never changes a node's own data.

mod accounts;
mod applier;
mod batch;
mod drill;
mod error;
mod log;
mod piece_file;
mod plan;
mod progress;
mod replay;
mod route;
mod server;
mod setup;
mod target;
mod timeline;
mod workspace;

pub use accounts::agent_account;
pub use drill::{DrillReport, drill, record_damage};
pub use error::RestoreError;
pub use log::{LogEntry, LogFilter, read_log};
pub use plan::{Plan, Selection};
pub use progress::{Phase, Progress};
pub use server::{RestoredServer, ServerOptions};
pub use target::{NotOneGtid, Target, parse_gtid, timestamp_of_ms};
pub use workspace::Workspace;
