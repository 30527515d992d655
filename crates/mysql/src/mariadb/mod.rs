//! What is done in another way on MariaDB. Each part is called from the place where MySQL's way is.
//!
//! | MySQL | MariaDB |
//! |---|---|
//! | GTID sets, by `server_uuid` | the last number of each server in a domain ([`xenon_gtid::mariadb`]) |
//! | `server_uuid` tells data folders apart | a mark of the agent's ([`folder`]) |
//! | the marker is a GTID of its own | the term stands in the numbers |
//! | relay logs survive a change of source | they are applied first |
//! | `super_read_only` | `read_only` alone |
//! | `offline_mode` | an `init_connect` that fails |
//! | `performance_schema` | the process list, and the server's files ([`locks`], [`log_readers`]) |
//! | a copy's data says which transactions it has | it says the last one ([`copies`]) |

mod account;
pub(crate) mod copies;
pub(crate) mod definers;
mod folder;
mod forget;
pub(crate) mod locks;
pub(crate) mod log_readers;
mod notes;
mod observe;
mod offline;
mod relay_logs;
mod replication;
pub(crate) mod start;
mod writes;

pub(crate) use notes::Notes;
pub(crate) use observe::{observe, tell_position};
pub(crate) use replication::{end_receiver, replay_options};
pub(crate) use writes::{EXECUTED, NOTHING, executed, write_nothing};
