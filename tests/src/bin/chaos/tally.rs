//! Counts the faults that took effect. A single fault may be skipped, but a kind that never works tests nothing.

use anyhow::{Result, ensure};
use std::collections::BTreeMap;
use std::fmt;

/// A run fails if this many faults of one kind were skipped, and none took effect.
const SKIPPED_MAX: usize = 4;

/// The counts for each kind of fault.
#[derive(Debug, Default)]
pub(crate) struct Tally(BTreeMap<String, Count>);

#[derive(Debug, Default)]
struct Count {
    struck: usize,
    tried: usize,
}

impl Tally {
    pub(crate) fn add(&mut self, name: String, took_effect: bool) {
        let count = self.0.entry(name).or_default();
        count.tried += 1;
        count.struck += usize::from(took_effect);
    }

    pub(crate) fn check(&self) -> Result<()> {
        for (name, Count { struck, tried }) in &self.0 {
            ensure!(*struck > 0 || *tried < SKIPPED_MAX, "\"{name}\" was skipped all {tried} times");
        }
        Ok(())
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts: Vec<String> = self
            .0
            .iter()
            .map(|(name, Count { struck, tried })| format!("{name} {struck} of {tried}"))
            .collect();
        write!(f, "faults that took effect: {}", counts.join("; "))
    }
}
