//! Numbers of transactions for messages.
//!
//! A MariaDB set has a range of numbers for each server, and most of them belong to other servers or to no transaction.
//! The size of such a set is therefore not a number of transactions, and a [`Count`] claims only what is certain.

use std::collections::BTreeMap;
use std::fmt;

use crate::GtidSet;
use crate::mariadb::{Position, first_number, last_of_domains, last_of_servers, server_of, term_of};

/// A number of transactions. It prints as `3` or `at least 3`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Count {
    /// Exactly this many.
    Exact(u64),
    /// This many or more.
    AtLeast(u64),
}

impl Count {
    /// Returns the number that is certain.
    #[must_use]
    pub const fn at_least(self) -> u64 {
        match self {
            Count::Exact(count) | Count::AtLeast(count) => count,
        }
    }

    /// Formats the count for a narrow column: `3` or `3+`.
    #[must_use]
    pub fn short(self) -> String {
        match self {
            Count::Exact(count) => count.to_string(),
            Count::AtLeast(count) => format!("{count}+"),
        }
    }

    fn plus(self, other: Count) -> Count {
        let sum = self.at_least().saturating_add(other.at_least());
        match (self, other) {
            (Count::Exact(_), Count::Exact(_)) => Count::Exact(sum),
            _ => Count::AtLeast(sum),
        }
    }
}

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Count::Exact(count) => write!(f, "{count}"),
            Count::AtLeast(count) => write!(f, "at least {count}"),
        }
    }
}

impl GtidSet {
    /// Counts the transactions of a set, such as a difference. On MariaDB only the end of each range is certain to be
    /// one, so prefer [`GtidSet::count_beyond`] where both positions are known.
    #[must_use]
    pub fn counted(&self) -> Count {
        if !self.is_of_mariadb() {
            return Count::Exact(self.count());
        }
        let ranges = self.intervals().filter(|range| server_of(&range.uuid).is_some());
        let count = |first, last| if first == last { Count::Exact(1) } else { Count::AtLeast(1) };
        ranges.map(|range| count(range.first, range.last)).fold(Count::Exact(0), Count::plus)
    }

    /// Counts the transactions that a server at this position has, and a server at the position `other` lacks.
    #[must_use]
    pub fn count_beyond(&self, other: &GtidSet) -> Count {
        if !self.is_of_mariadb() {
            return Count::Exact(self.subtract(other).count());
        }
        let extra = last_of_servers(&self.subtract(other));
        let lacked = last_of_servers(&other.subtract(self));
        let reached = last_of_domains(other);
        let of_domain = |Position { domain, .. }| {
            let ends: Vec<u64> = extra.iter().filter(|it| it.domain == domain).map(|it| it.number).collect();
            let reached = reached.iter().find(|it| it.domain == domain).map_or(0, |it| it.number);
            count_in_domain(&ends, reached, lacked.iter().any(|it| it.domain == domain))
        };
        last_of_domains(self).into_iter().map(of_domain).fold(Count::Exact(0), Count::plus)
    }
}

/// Counts the transactions after the number `reached`. `ends` has the last number of each server that wrote some.
///
/// The numbers of a log are consecutive within a term. A term in which none of these servers wrote last leaves no trace.
fn count_in_domain(ends: &[u64], reached: u64, is_diverged: bool) -> Count {
    match *ends {
        [] => return Count::Exact(0),
        [end] if !is_diverged && end > reached && term_of(end) == term_of(reached) => {
            return Count::Exact(end - reached);
        }
        _ => {}
    }
    let mut by_term: BTreeMap<u64, u64> = BTreeMap::new();
    for end in ends {
        let before = reached.max(first_number(term_of(*end)).saturating_sub(1));
        let count = by_term.entry(term_of(*end)).or_default();
        *count = end.saturating_sub(before).max(*count);
    }
    Count::AtLeast(by_term.values().sum::<u64>().max(ends.len() as u64))
}

#[cfg(test)]
mod tests {
    use super::Count::{AtLeast, Exact};
    use super::*;
    use crate::Uuid;
    use crate::mariadb::{insert, with_terms};

    /// Returns a server's set from the `server_id`, the term and the number in that term of each writer's last commit.
    fn position(writers: &[(u32, u64, u64)]) -> GtidSet {
        let mut set = GtidSet::new();
        for &(server_id, term, number) in writers {
            insert(&mut set, Position { domain: 0, server_id, number: first_number(term) + number });
        }
        with_terms(set, &Uuid::from_bytes([7; 16]))
    }

    #[test]
    fn gaps_in_the_numbers_of_mariadb_are_not_counted() {
        type Writers = &'static [(u32, u64, u64)];
        let table: [(&str, Writers, Writers, Count); 9] = [
            ("the same", &[(1, 1, 20)], &[(1, 1, 20)], Exact(0)),
            ("a replica lags", &[(1, 1, 57)], &[(1, 1, 20)], Exact(37)),
            ("a replica is ahead", &[(1, 1, 20)], &[(1, 1, 57)], Exact(0)),
            ("an errant write", &[(1, 1, 20), (2, 1, 21)], &[(1, 1, 20)], Exact(1)),
            (
                "an errant write, and the primary goes on",
                &[(1, 1, 20), (2, 1, 21)],
                &[(1, 1, 90)],
                AtLeast(1),
            ),
            ("behind, with an errant write", &[(1, 1, 90)], &[(1, 1, 20), (2, 1, 21)], AtLeast(69)),
            ("after a forced election", &[(1, 1, 20), (4, 131_073, 32)], &[(1, 1, 20)], AtLeast(33)),
            ("across a failover", &[(1, 1, 25), (2, 2, 9)], &[(1, 1, 20)], AtLeast(15)),
            ("before the first term", &[(1, 0, 250)], &[], Exact(250)),
        ];
        for (case, own, other, expected) in table {
            assert_eq!(position(own).count_beyond(&position(other)), expected, "{case}");
        }
    }

    #[test]
    fn a_difference_of_mariadb_sets_gives_a_lower_bound() {
        let primary = position(&[(1, 1, 20)]);
        let errant = position(&[(1, 1, 20), (2, 1, 21)]).subtract(&primary);
        assert_eq!(errant.counted().to_string(), "at least 1");
        assert_eq!(position(&[(1, 1, 21)]).subtract(&primary).counted(), Exact(1));
        let promoted = position(&[(1, 1, 20), (4, 131_073, 32)]);
        assert_eq!(promoted.subtract(&primary).count(), 33, "skipped terms are no transactions");
    }

    #[test]
    fn sets_of_mysql_are_exact() {
        let set =
            |numbers: &str| format!("3e11fa47-71ca-11e1-9e33-c80aa9429562:{numbers}").parse::<GtidSet>();
        assert_eq!(set("1-5:9").map(|set| set.counted().short()), Ok("6".to_owned()));
        assert_eq!(set("1-9").and_then(|own| Ok(own.count_beyond(&set("1-5:9")?))), Ok(Exact(3)));
    }
}
