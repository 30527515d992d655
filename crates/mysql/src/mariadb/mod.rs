//! MariaDB variants of server operations, each called from its MySQL counterpart.
//!
//! | MySQL | MariaDB |
//! |---|---|
//! | GTID sets, by `server_uuid` | the last number of each server in a domain ([`xenon_gtid::mariadb`]) |
//! | `server_uuid` tells data directories apart | a mark of the agent's ([`folder`]) |
//! | the marker is a GTID of its own | the term stands in the numbers |
//! | relay logs survive a change of source | they are applied first |
//! | `super_read_only` | `read_only` alone |
//! | `offline_mode` | an `init_connect` that fails |
//! | `performance_schema` | the process list, and the server's files ([`locks`], [`log_readers`]) |
//! | a copy's data says which transactions it has | it says the last one ([`copies`]) |

mod account;
mod cache;
pub(crate) mod copies;
pub(crate) mod definers;
mod folder;
mod forget;
pub(crate) mod locks;
pub(crate) mod log_readers;
mod observe;
mod offline;
mod relay_logs;
mod replication;
mod resume;
mod writes;

pub(crate) use cache::Notes;
pub(crate) use observe::{decode_position, observe};
pub(crate) use replication::{end_receiver, replay_options};
pub(crate) use writes::{EXECUTED, NOTHING, executed, write_nothing};
