//! Compares the journal with the snapshot of each node, and each node with the primary.

use super::journal::{Journal, Method, Object, Operation, Outcome, object_name};
use super::schema::{ACCOUNTS, DOCUMENTS, OPENING_BALANCE};
use super::snapshot::Snapshot;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

const EXAMPLES_SHOWN: usize = 4;

/// A way in which the data of a node can be wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// A transfer is missing although its commit, or its `XA PREPARE` before a commit decision, was acknowledged.
    Lost,
    /// A transfer is present although it was refused, rolled back or never attempted.
    Unexpected,
    /// A transfer lacks one of its ledger entries, or has a wrong one.
    HalfApplied,
    /// A transfer has too many ledger entries.
    Doubled,
    /// A balance is not the opening balance plus the transfers that are present.
    Balance,
    /// The rows that the trigger wrote do not match the ledger.
    Audit,
    /// The revisions of the documents do not match the large transactions that are present.
    Documents,
    /// Acknowledged DDL is missing, or refused DDL took effect.
    Migration,
    /// An XA branch is still prepared after the primary has resolved all of them.
    PreparedBranch,
    /// The rows of a table differ from the primary's.
    Contents,
    /// The definition of a table, procedure or trigger differs from the primary's.
    Definition,
}

/// All occurrences of one defect on one node.
#[derive(Debug)]
pub struct Violation {
    /// The node, counted from 0.
    pub node: usize,
    /// The kind of damage.
    pub defect: Defect,
    examples: Vec<String>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node{}: {:?}, {} time(s)", self.node + 1, self.defect, self.examples.len())?;
        self.examples.iter().take(EXAMPLES_SHOWN).try_for_each(|example| write!(f, "\n  {example}"))
    }
}

#[derive(Default)]
struct Findings(BTreeMap<Defect, Vec<String>>);

impl Findings {
    fn add(&mut self, defect: Defect, example: String) {
        self.0.entry(defect).or_default().push(example);
    }

    fn compare<K: Ord + fmt::Debug, V: PartialEq + fmt::Debug>(
        &mut self,
        defect: Defect,
        found: &BTreeMap<K, V>,
        expected: &BTreeMap<K, V>,
    ) {
        for key in found.keys().chain(expected.keys()).collect::<BTreeSet<_>>() {
            let (found, expected) = (found.get(key), expected.get(key));
            if found != expected {
                self.add(defect, format!("{key:?}: found {found:?}, expected {expected:?}"));
            }
        }
    }
}

pub(super) fn check(journal: &Journal, snapshots: &[Snapshot], primary: usize) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (node, snapshot) in snapshots.iter().enumerate() {
        let mut findings = Findings::default();
        check_transfers(journal, snapshot, &mut findings);
        check_migrations(journal, snapshot, &mut findings);
        findings.compare(Defect::Audit, &snapshot.audit, &snapshot.ledger);
        for xid in &snapshot.prepared {
            let described =
                xid.parse().ok().and_then(|id: usize| Some(journal.entries.get(id)?.describe(id)));
            findings.add(Defect::PreparedBranch, described.unwrap_or_else(|| xid.clone()));
        }
        if let Some(primary) = snapshots.get(primary) {
            findings.compare(Defect::Contents, &snapshot.checksums, &primary.checksums);
            findings.compare(Defect::Definition, &snapshot.definitions, &primary.definitions);
        }
        violations.extend(findings.0.into_iter().map(|(defect, examples)| Violation {
            node,
            defect,
            examples,
        }));
    }
    violations
}

fn check_transfers(journal: &Journal, snapshot: &Snapshot, findings: &mut Findings) {
    let mut unmatched = snapshot.ledger.clone();
    let mut balances: BTreeMap<u32, i64> = (0..ACCOUNTS).map(|account| (account, OPENING_BALANCE)).collect();
    let mut revision = 0;
    for (id, entry) in journal.entries.iter().enumerate() {
        let Operation::Transfer(transfer) = entry.operation else { continue };
        let Some(stored) = unmatched.remove(&id) else {
            if matches!(entry.outcome, Outcome::Acknowledged | Outcome::CommitDecided) {
                findings.add(Defect::Lost, entry.describe(id));
            }
            continue;
        };
        if entry.outcome == Outcome::Refused {
            findings.add(Defect::Unexpected, entry.describe(id));
        }
        let expected = transfer.entries();
        if stored != expected {
            let defect = if stored.len() > expected.len() { Defect::Doubled } else { Defect::HalfApplied };
            findings.add(defect, format!("{} has the entries {stored:?}", entry.describe(id)));
        }
        for (account, amount) in expected {
            *balances.entry(account).or_default() += amount;
        }
        revision += usize::from(transfer.method == Method::Large);
    }
    for id in unmatched.keys() {
        findings.add(Defect::Unexpected, format!("#{id} was never attempted"));
    }
    findings.compare(Defect::Balance, &snapshot.balances, &balances);
    if snapshot.revisions != [(revision, DOCUMENTS)] {
        let found = &snapshot.revisions;
        findings.add(
            Defect::Documents,
            format!("found (revision, rows) {found:?}, expected revision {revision}"),
        );
    }
}

fn check_migrations(journal: &Journal, snapshot: &Snapshot, findings: &mut Findings) {
    let live = journal.live_objects();
    let exists = |id: usize| snapshot.names.contains(&object_name(id));
    for (id, entry) in journal.entries.iter().enumerate() {
        let is_wrong = match (entry.operation, entry.outcome) {
            (Operation::Create(_) | Operation::Rename(_), Outcome::Refused) => exists(id),
            (Operation::Create(object), _) => live.contains(&(object, id)) && !exists(id),
            (Operation::Drop(_, created), Outcome::Acknowledged) => exists(created),
            (Operation::Rename(created), Outcome::Acknowledged) => {
                exists(created) || live.contains(&(Object::Table, id)) && !exists(id)
            }
            _ => false,
        };
        if is_wrong {
            findings.add(Defect::Migration, entry.describe(id));
        }
    }
}
