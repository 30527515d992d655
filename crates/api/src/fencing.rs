//! The record that agents exchange to know which hosts need fencing.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xenon_election::NodeId;

/// The last leadership of each member that has led.
pub type Leaderships = BTreeMap<NodeId, Leadership>;

/// One member's leadership. Of two values the greater one is the newer, so the field order matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Leadership {
    /// The term in which the member led.
    pub term: u64,
    /// The leadership has ended and needs no further fencing.
    pub cleared: bool,
    /// The port of the member's mysqld.
    pub mysql_port: u16,
}
