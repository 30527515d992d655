//! The logical copy: the fallback method, which needs no program other than mysqld.
//!
//! The donor reads a consistent snapshot over SQL and encodes it as statements ([`crate::Export`]). The recipient runs them on a
//! new scratch server and compares each table with the donor's checksum ([`crate::Load`]). The result is an ordinary data
//! directory.

pub(crate) mod accounts;
mod catalog;
pub(crate) mod comparison;
pub(crate) mod connection;
mod definition;
mod derived;
pub(crate) mod dump;
pub(crate) mod export;
mod forecast;
mod frame;
pub(crate) mod import;
mod inserters;
mod json;
pub(crate) mod load;
pub(crate) mod node_accounts;
mod objects;
mod read_back;
pub(crate) mod rehearsal;
mod rows;
mod script;
mod snapshot;
mod stop_words;
pub(crate) mod support;
mod table;
mod table_rules;
mod triggers;
mod worker;

const WHAT: &str = "making a logical copy";
