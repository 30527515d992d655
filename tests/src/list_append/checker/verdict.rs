//! The result of a check.

use crate::list_append::history::{History, Mode, Outcome};
use std::collections::BTreeMap;
use std::fmt;

const EXAMPLES_SHOWN: usize = 2;
/// Transactions that hardly conflict are serializable on any database.
const DEPENDENCIES_MIN: usize = 50;

/// A way in which a history is not strictly serializable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    /// All appends of an acknowledged transaction are missing.
    Lost,
    /// Only some appends of a transaction are present.
    Partial,
    /// A list has a value twice.
    Duplicate,
    /// A list has a value that no client sent to it.
    Unwritten,
    /// An append of a failed transaction is present.
    AbortedWrite,
    /// A read returned a value that the final list lacks.
    AbortedRead,
    /// A read returned only some of another transaction's appends to a list.
    IntermediateRead,
    /// The statements of one transaction did not take effect in their order.
    Internal,
    /// A read and the final list disagree about the order of the appends.
    IncompatibleOrder,
    /// A read missed a value that was acknowledged before its transaction began.
    StaleRead,
    /// The orders of appends (ww) form a cycle.
    WriteCycle,
    /// A cycle includes a read that saw an append (wr).
    ReadCycle,
    /// A cycle includes a read that missed an append (rw), as in write skew.
    AntiDependencyCycle,
    /// The dependencies put a transaction before one that had ended when it began.
    RealTimeCycle,
}

/// The anomalies of a history. It displays their counterexamples.
#[derive(Debug, Default)]
pub struct Verdict {
    /// The number of occurrences, and the lines of the first examples.
    found: BTreeMap<Anomaly, (usize, Vec<Vec<String>>)>,
    /// The numbers of ww, wr and rw dependencies.
    pub(super) dependencies: [usize; 3],
}

impl Verdict {
    /// Returns the kinds of anomalies that were found.
    pub fn anomalies(&self) -> Vec<Anomaly> {
        self.found.keys().copied().collect()
    }

    /// Returns what the checked history lacks to prove anything about a cluster with this number of write ports.
    pub fn missing_evidence(&self, history: &History, ports: usize) -> Vec<String> {
        let mut missing = Vec::new();
        for (name, count) in ["ww", "wr", "rw"].into_iter().zip(self.dependencies) {
            if count < DEPENDENCIES_MIN {
                missing.push(format!("only {count} of {DEPENDENCIES_MIN} {name} dependencies"));
            }
        }
        for mode in Mode::ALL {
            if history.count(|it| it.mode == mode && it.outcome == Outcome::Ok) == 0 {
                missing.push(format!("no {mode:?} succeeded"));
            }
        }
        for port in 0..ports {
            if history.count(|it| it.port == port && it.is_acknowledged_write()) == 0 {
                missing.push(format!("no write succeeded at node{}", port + 1));
            }
        }
        missing
    }

    pub(super) fn add(&mut self, anomaly: Anomaly, example: impl FnOnce() -> Vec<String>) {
        let (count, examples) = self.found.entry(anomaly).or_default();
        *count += 1;
        if examples.len() < EXAMPLES_SHOWN {
            examples.push(example());
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.found.is_empty() {
            let [ww, wr, rw] = self.dependencies;
            return write!(f, "strictly serializable, with {ww} ww, {wr} wr and {rw} rw dependencies");
        }
        write!(f, "not strictly serializable")?;
        for (anomaly, (count, examples)) in &self.found {
            write!(f, "\n{anomaly:?}, {count} time(s)")?;
            examples.iter().try_for_each(|lines| write!(f, "\n  {}", lines.join("\n    ")))?;
        }
        Ok(())
    }
}
