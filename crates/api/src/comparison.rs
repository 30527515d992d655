//! `xenoncli cluster compare`: table lists, and the comparison of a replica's tables with the primary's.

use serde::{Deserialize, Serialize};

/// The most tables that one request may name.
pub const COMPARED_TABLES_MAX: usize = 200;

/// A base table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableEntry {
    /// The database.
    pub database: String,
    /// The table's name.
    pub name: String,
    /// The storage engine.
    pub engine: String,
    /// The estimated size without secondary indexes.
    pub bytes: u64,
}

/// The result of a comparison. Tables are named `database.table`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// Tables that are the same.
    pub same: Vec<String>,
    /// Tables that differ.
    pub other: Vec<String>,
    /// Tables that could not be compared, and why.
    pub left_out: Vec<String>,
    /// The leader was in the middle of a commit.
    pub inexact: bool,
}

/// The state of a requested comparison.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ComparisonState {
    /// The node does not follow an open primary closely enough, or has other comparisons to make first.
    Waiting,
    /// The servers are reading the tables.
    Running,
    /// The comparison has a result.
    Done(Comparison),
    /// Every attempt has failed, the last one for this reason.
    Failed(String),
}
