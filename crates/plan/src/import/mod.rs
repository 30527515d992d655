//! M1 to M6: the decisions of an import from a server that has no agent, the *source*.
//!
//! The source and the cluster never both accept writes, and whichever opens has everything that the other acknowledged (I14).

mod assessment;
mod method;
mod obstacle;
mod pace;
pub mod plugins;
mod provider;
pub mod settings;
pub mod write_paths;

pub use assessment::{Assessment, ImportAccount, ImportFacts, assess};
pub use method::{clone_obstacle, favours_physical_copy};
pub use obstacle::{Obstacle, Risk, unaccepted};
pub use pace::{ImportProgress, KeptLogs, LogOutlook, retention_s};
pub use provider::is_provider_account;

use crate::brief;
use crate::observation::SourceAddress;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::{insert, last_of_domains};

/// Further names are only counted.
pub(crate) const LISTED_MAX: usize = 10;

/// One observation of the source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceState {
    /// The executed GTIDs.
    pub executed: GtidSet,
    /// `read_only` is on.
    pub is_closed: bool,
    /// The default replication channel, if it has one.
    pub channel: Option<SourceChannel>,
}

/// The channel through which the source follows the cluster (M5).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceChannel {
    /// The server that it replicates from.
    pub from: SourceAddress,
    /// The receiver is connected, and the applier runs.
    pub runs: bool,
    /// The last error of either thread.
    pub error: String,
}

/// M3: the reason why no cluster may be founded on the source's final set.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotFinal {
    /// Somebody has opened the source.
    #[error("the source accepts writes")]
    Open,
    /// Something writes in spite of `read_only`.
    #[error("the source has committed {} although it is read-only", brief(.0))]
    Moved(GtidSet),
    /// A node has not applied everything.
    #[error("{} lacks {}", .0, brief(.1))]
    Lacks(String, GtidSet),
    /// A node has transactions that the source does not have.
    #[error("{} has transactions that the source lacks: {}", .0, brief(.1))]
    Exceeds(String, GtidSet),
}

/// Returns whether a server with `executed` has applied `target`.
pub fn reaches(executed: &GtidSet, target: &GtidSet) -> bool {
    // A MariaDB replica may know only the last writer of each domain.
    let mut last = GtidSet::new();
    last_of_domains(target).into_iter().for_each(|position| insert(&mut last, position));
    executed.contains_set(if last.is_empty() { target } else { &last })
}

/// Returns whether a server with `executed` has applied `position` and nothing else.
pub fn is_at(executed: &GtidSet, position: &GtidSet) -> bool {
    reaches(executed, position) && position.contains_set(executed)
}

/// M2: checks that a source has committed nothing between two observations in which it was closed.
///
/// # Errors
/// The transactions that it has committed.
pub fn check_still(before: &SourceState, after: &SourceState) -> Result<(), NotFinal> {
    if before.is_closed && after.is_closed && before.executed != after.executed {
        return Err(NotFinal::Moved(after.executed.subtract(&before.executed)));
    }
    Ok(())
}

/// M3: checks that every node has exactly the final set. `source` must be read after the nodes.
///
/// # Errors
/// The reason why the cutover must be given up.
pub fn check_final(
    last: &GtidSet,
    nodes: &[(String, GtidSet)],
    source: &SourceState,
) -> Result<(), NotFinal> {
    if !source.is_closed {
        return Err(NotFinal::Open);
    }
    if source.executed != *last {
        return Err(NotFinal::Moved(source.executed.subtract(last)));
    }
    for (node, executed) in nodes {
        if !reaches(executed, last) {
            return Err(NotFinal::Lacks(node.clone(), last.subtract(executed)));
        }
        if !last.contains_set(executed) {
            return Err(NotFinal::Exceeds(node.clone(), executed.subtract(last)));
        }
    }
    Ok(())
}

/// M6: returns whether the source may take over from a closed primary with this final set.
pub fn may_take_over(source: &SourceState, last: &GtidSet) -> bool {
    source.is_closed && is_at(&source.executed, last)
}

/// M5: finds transactions that only the source has.
///
/// A replica can commit a transaction before its primary does, so a transaction counts at its second sighting.
#[derive(Debug, Default)]
pub struct StrayWatch {
    suspects: GtidSet,
}

impl StrayWatch {
    /// Returns the stray transactions. `primary` must be read after `source`.
    pub fn observe(&mut self, source: &GtidSet, primary: &GtidSet) -> GtidSet {
        let suspects = source.subtract(primary);
        let stray = suspects.intersect(&self.suspects);
        self.suspects = suspects;
        stray
    }
}

/// Names stray transactions. MariaDB knows only each server's last number, and the numbers before it are the cluster's.
pub fn describe_stray(stray: &GtidSet) -> String {
    let last: Vec<String> = last_of_domains(stray).iter().map(ToString::to_string).collect();
    if last.is_empty() { brief(stray) } else { format!("the last one is {}", last.join(",")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(numbers: &str) -> GtidSet {
        format!("3e11fa47-71ca-11e1-9e33-c80aa9429562:{numbers}").parse().expect("a set")
    }

    #[test]
    fn a_cluster_is_founded_only_on_exactly_the_final_set() {
        let check = |node: &str, source: &str, is_closed| {
            let nodes = [("a".to_owned(), set("1-5")), ("b".to_owned(), set(node))];
            check_final(&set("1-5"), &nodes, &SourceState { executed: set(source), is_closed, channel: None })
        };
        assert_eq!(check("1-5", "1-5", true), Ok(()));
        assert_eq!(check("1-5", "1-5", false), Err(NotFinal::Open));
        assert_eq!(check("1-5", "1-6", true), Err(NotFinal::Moved(set("6"))));
        assert_eq!(check("1-4", "1-5", true), Err(NotFinal::Lacks("b".to_owned(), set("5"))));
        assert_eq!(check("1-6", "1-5", true), Err(NotFinal::Exceeds("b".to_owned(), set("6"))));
    }

    #[test]
    fn only_a_closed_source_must_stand_still() {
        let at = |numbers, is_closed| SourceState { executed: set(numbers), is_closed, channel: None };
        assert_eq!(check_still(&at("1-5", false), &at("1-6", true)), Ok(()));
        assert_eq!(check_still(&at("1-5", true), &at("1-5", true)), Ok(()));
        assert_eq!(check_still(&at("1-5", true), &at("1-6", true)), Err(NotFinal::Moved(set("6"))));
    }

    #[test]
    fn a_mariadb_position_may_omit_earlier_writers() {
        let at = |text| xenon_gtid::mariadb::set_of(text).expect("positions");
        let cluster = at("0-9-50,0-1-60,0-2-70");
        assert!(is_at(&at("0-9-50,0-2-70"), &cluster));
        assert!(!is_at(&at("0-9-50,0-1-60"), &cluster));
        assert!(!is_at(&at("0-9-71,0-2-70"), &cluster));
    }

    #[test]
    fn a_stray_write_on_mariadb_is_named_by_its_own_gtid() {
        let at = |text| xenon_gtid::mariadb::set_of(text).expect("positions");
        let stray = at("0-9-1099511627790").subtract(&at("0-9-50,0-1-1099511627789"));
        assert_eq!(describe_stray(&stray), "the last one is 0-9-1099511627790");
        assert_eq!(describe_stray(&set("8")), "3e11fa47-71ca-11e1-9e33-c80aa9429562:8");
    }

    #[test]
    fn a_commit_that_is_only_early_is_not_stray() {
        let mut watch = StrayWatch::default();
        assert!(watch.observe(&set("1-6"), &set("1-5")).is_empty());
        assert!(watch.observe(&set("1-8"), &set("1-7")).is_empty());
        assert_eq!(watch.observe(&set("1-9"), &set("1-7")), set("8"));
    }
}
