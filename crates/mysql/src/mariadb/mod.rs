//! MariaDB variants of server operations, each called from its MySQL counterpart.
//!
//! | MySQL | MariaDB |
//! |---|---|
//! | GTID sets, by `server_uuid` | the last number of each server in a domain ([`xenon_gtid::mariadb`]) |
//! | `server_uuid` tells data directories apart | a random ID that the agent writes ([`data_dir_id`]) |
//! | the marker is a GTID of its own | the sequence number encodes the term |
//! | relay logs survive a change of source | they are applied first |
//! | an empty transaction makes up for a lost acknowledgement | the agent sends it ([`acknowledge`]) |
//! | `super_read_only` | `read_only` alone |
//! | `offline_mode` | an `init_connect` that fails |
//! | `performance_schema` | the process list, and the server's files ([`locks`], [`log_readers`]) |
//! | a copy's data says which transactions it has | it says the last one ([`copy_position`]) |

mod account;
mod acknowledge;
mod cache;
pub(crate) mod copy_position;
mod data_dir_id;
pub(crate) mod gtid_waits;
pub(crate) mod locks;
pub(crate) mod log_readers;
mod observe;
pub(crate) mod offline;
mod omitted;
mod position_table;
mod read_only_admin;
mod relay_logs;
mod replication;
mod reset_binlog;
mod resume;
mod writes;

pub(crate) use cache::MariaDbCache;
pub(crate) use observe::{decode_position, observe};
pub(crate) use read_only_admin::ExemptSessions;
pub(crate) use replication::{end_receiver, replay_options};
pub(crate) use writes::{EXECUTED, NO_OP_PREFIX, executed, write_no_op};
