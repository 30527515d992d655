//! The implementations of the commands.

pub(crate) mod accounts;
pub(crate) mod adopt;
pub(crate) mod backup;
mod change;
pub(crate) mod cluster;
pub(crate) mod compare;
pub(crate) mod complete;
pub(crate) mod context;
pub(crate) mod doctor;
pub(crate) mod events;
pub(crate) mod explain;
pub(crate) mod failover;
mod handover;
pub(crate) mod import;
pub(crate) mod init;
pub(crate) mod maintenance;
pub(crate) mod majority;
pub(crate) mod mysql;
pub(crate) mod perf;
pub(crate) mod raft;
pub(crate) mod rebuild;
pub(crate) mod repair;
pub(crate) mod resize;
pub(crate) mod rolling;
mod rollout;
pub(crate) mod rotate;
pub(crate) mod setup;
pub(crate) mod shell;
pub(crate) mod site;
pub(crate) mod status;
pub(crate) mod store;
pub(crate) mod switchover;
pub(crate) mod top;
pub(crate) mod version;
pub(crate) mod xenon;

pub(crate) use xenon_operations::members::form;
