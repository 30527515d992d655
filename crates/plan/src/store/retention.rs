//! A6: decides which backups and entries no point within the retention period needs.

use super::{Backup, Catalog, Header, Position};
use xenon_gtid::GtidSet;

/// The part of a history that has expired.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Expiry {
    /// Nothing has expired.
    Nothing,
    /// A later history of the same cluster reaches back far enough.
    History,
    /// The history's beginning has expired.
    Beginning {
        /// The IDs of the expired backups, which must be deleted before any entry.
        backups: Vec<String>,
        /// The positions of the other backups. `None` stands for an unknown position.
        kept: Vec<Option<GtidSet>>,
    },
}

impl Expiry {
    /// Returns whether every kept backup contains the entry. The last such entry must stay: writers may have to
    /// continue from it, and it shows that the oldest backup holds only committed transactions.
    pub fn passes(&self, entry: &Header) -> bool {
        let contains = |position: &GtidSet| Position::of(position).covers(&entry.after);
        match self {
            Self::Nothing => false,
            Self::History => true,
            Self::Beginning { kept, .. } => {
                kept.iter().all(|position| position.as_ref().is_some_and(contains))
            }
        }
    }
}

/// Returns the expiry of each of one cluster's histories, which are given oldest first. The newest usable backup from
/// before `cutoff_ms` stays, and so does everything after it.
pub fn expiries(catalogs: &[Catalog], cutoff_ms: u64) -> Vec<Expiry> {
    let mut is_covered = false;
    let mut expiries = Vec::new();
    for catalog in catalogs.iter().rev() {
        let base = catalog.usable_backups().rfind(|backup| backup.info.unix_ms <= cutoff_ms);
        expiries.push(match base {
            _ if is_covered && catalog.complete_until_ms < cutoff_ms => Expiry::History,
            Some(base) => before(catalog, base),
            None => Expiry::Nothing,
        });
        is_covered |= base.is_some();
    }
    expiries.reverse();
    expiries
}

fn before(catalog: &Catalog, base: &Backup) -> Expiry {
    // The later backup of a lagging node can have the earlier position, with a gap between the two.
    let is_replaced = |backup: &&Backup| {
        let adds_no_point = match backup.position() {
            Some(position) => !backup.is_usable() || Position::of(&base.info.executed).covers(position),
            None => catalog.gaps.is_empty(),
        };
        backup.info.unix_ms < base.info.unix_ms && adds_no_point
    };
    let (expired, kept): (Vec<_>, Vec<_>) = catalog.backups.iter().partition(is_replaced);
    Expiry::Beginning {
        backups: expired.into_iter().map(|backup| backup.id.clone()).collect(),
        kept: kept.into_iter().map(|backup| backup.position().cloned()).collect(),
    }
}

/// The reason why no retention period applies.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Disagreement {
    /// Two members have different periods.
    #[error("{0} and {1} have different values of backup.keep; give all members the same one")]
    Differs(String, String),
    /// A member has no store.
    #[error("{0} does not report its backup.keep")]
    Unknown(String),
    /// The members that answer are no majority.
    #[error("too few members report their backup.keep")]
    TooFew,
}

/// Returns the retention period on which all answers agree. `members` is the number of members with data.
pub fn agreed_keep_ms(answers: &[(String, Option<u64>)], members: usize) -> Result<u64, Disagreement> {
    let mut known = answers.iter().filter_map(|(member, keep_ms)| Some((member, (*keep_ms)?)));
    let (first, keep_ms) = known.next().ok_or(Disagreement::TooFew)?;
    if let Some((other, _)) = known.find(|(_, other_ms)| *other_ms != keep_ms) {
        return Err(Disagreement::Differs(first.clone(), other.clone()));
    }
    if let Some((member, _)) = answers.iter().find(|(_, keep_ms)| keep_ms.is_none()) {
        return Err(Disagreement::Unknown(member.clone()));
    }
    if 2 * answers.len() <= members {
        return Err(Disagreement::TooFew);
    }
    Ok(keep_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_applies_only_if_a_majority_answers_and_all_agree() {
        let agreed = |periods: &[Option<u64>]| {
            let answers: Vec<_> =
                ["a", "b", "c"].map(str::to_owned).into_iter().zip(periods.to_vec()).collect();
            agreed_keep_ms(&answers, 3)
        };
        assert_eq!(agreed(&[Some(9), Some(9)]), Ok(9));
        assert_eq!(agreed(&[Some(9), Some(9), Some(1)]), Err(Disagreement::Differs("a".into(), "c".into())));
        assert_eq!(agreed(&[Some(9), None, Some(9)]), Err(Disagreement::Unknown("b".into())));
        assert_eq!(agreed(&[Some(1)]), Err(Disagreement::TooFew));
    }
}
