//! The periods and the time of day of the backup schedule.

use crate::field::{Field, Mismatch, text};
use crate::tree::Node;
use schemars::JsonSchema;
use std::time::Duration;

const UNITS: [(char, u64); 4] = [('d', 86_400_000), ('h', 3_600_000), ('m', 60_000), ('s', 1_000)];

/// A positive whole number of seconds, minutes, hours or days, such as `14d`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, JsonSchema)]
#[schemars(inline, with = "String")]
pub struct Period {
    /// The length in milliseconds.
    pub ms: u64,
}

impl Period {
    pub(crate) fn days(days: u64) -> Period {
        Period { ms: days * 86_400_000 }
    }

    /// Returns the length.
    pub fn duration(self) -> Duration {
        Duration::from_millis(self.ms)
    }
}

impl Field for Period {
    fn read(node: &Node) -> Result<Self, Vec<Mismatch>> {
        let text = text(node).unwrap_or_default().trim();
        let ms = UNITS
            .iter()
            .find_map(|(unit, ms)| Some(u64::from(text.strip_suffix(*unit)?.parse::<u32>().ok()?) * ms));
        ms.filter(|ms| *ms > 0).map(|ms| Period { ms }).ok_or_else(|| {
            Mismatch::new("is not a period", "write a whole number above 0 and s, m, h or d, such as \"14d\"")
        })
    }

    fn show(&self) -> serde_json::Value {
        let unit = UNITS.iter().find(|(_, ms)| self.ms.is_multiple_of(*ms));
        unit.map(|(unit, ms)| format!("{}{unit}", self.ms / ms)).into()
    }
}

/// A time of day in UTC, such as `03:00`. The hosts' time zones may differ, and any of them may lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, JsonSchema)]
#[schemars(inline, with = "String")]
pub struct TimeOfDay {
    /// The milliseconds since midnight.
    pub ms: u64,
}

impl Field for TimeOfDay {
    fn read(node: &Node) -> Result<Self, Vec<Mismatch>> {
        let (hour, minute) = text(node)?.trim().split_once(':').unwrap_or_default();
        match (hour.parse::<u64>(), minute.parse::<u64>()) {
            (Ok(hour @ 0..24), Ok(minute @ 0..60)) => Ok(TimeOfDay { ms: (hour * 60 + minute) * 60_000 }),
            _ => Err(Mismatch::new(
                "is not a time of day",
                "write hours and minutes in UTC, such as \"03:00\"",
            )),
        }
    }

    fn show(&self) -> serde_json::Value {
        format!("{:02}:{:02}", self.ms / 3_600_000, self.ms / 60_000 % 60).into()
    }
}
