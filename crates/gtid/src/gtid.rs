//! The global transaction identifier (GTID) of a single transaction.

use std::fmt;

use crate::tag::Tag;
use crate::uuid::Uuid;

/// The greatest number of a GTID: 2^63 - 2 (MySQL's `sequence_number_max_inclusive`). The least is 1.
pub const NUMBER_MAX: u64 = i64::MAX as u64 - 1;

/// The name of one transaction: `uuid:number` or `uuid:tag:number`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Gtid {
    /// The UUID of the transaction's origin.
    pub uuid: Uuid,
    /// The tag (MySQL 8.3 and later). Each tag has its own sequence of numbers.
    pub tag: Option<Tag>,
    /// The sequence number, from 1 to [`NUMBER_MAX`]. The parser and GTID sets accept no other values.
    pub number: u64,
}

impl Gtid {
    /// The GTID without a tag: `uuid:number`.
    #[must_use]
    pub const fn untagged(uuid: Uuid, number: u64) -> Self {
        Gtid { uuid, tag: None, number }
    }
}

impl fmt::Display for Gtid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.tag {
            None => write!(f, "{}:{}", self.uuid, self.number),
            Some(tag) => write!(f, "{}:{tag}:{}", self.uuid, self.number),
        }
    }
}

impl fmt::Debug for Gtid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
