//! C6.4: chooses the term of a forced election.

use xenon_api::Refusal;
use xenon_election::Term;

/// The term jumps by this much, which the lost members would reach only after eleven days of one election per second.
const MARGIN: Term = 1_000_000;
/// The margin when every member has reported its term, and the smallest margin that is accepted.
const MARGIN_MIN: Term = 1_000;
/// One forced election uses at most one of this many parts of the remaining terms.
const PARTS: Term = 64;

/// Returns a term well after `known`. `limit` is the last term for which the servers can write a marker (L3).
pub(super) fn forced_term(known: Term, limit: Term, removes_members: bool) -> Result<Term, Refusal> {
    let available = limit.saturating_sub(known) / PARTS;
    if available < MARGIN_MIN {
        return Err(Refusal::new(
            format!(
                "too few terms are left for a forced election: the term is {known}, and the GTIDs allow {limit}"
            ),
            "bring the lost nodes back, or load an SQL dump without GTIDs into a new cluster",
        ));
    }
    let wanted = if removes_members { MARGIN } else { MARGIN_MIN };
    Ok(known + wanted.min(available))
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_gtid::mariadb::TERM_MAX;

    fn forced_elections_on_mariadb(mut term: Term) -> usize {
        let mut count = 0;
        while let Ok(next) = forced_term(term, TERM_MAX, true) {
            assert!(next >= term + MARGIN_MIN);
            term = next + 1;
            count += 1;
        }
        assert!(term + 60_000 < TERM_MAX, "ordinary elections need terms too");
        count
    }

    #[test]
    fn mariadb_has_terms_for_hundreds_of_forced_elections() {
        assert!(forced_elections_on_mariadb(1) >= 300);
        // Earlier releases used a million terms each time.
        assert!(forced_elections_on_mariadb(8_000_100) >= 100);
        assert!(forced_term(9_000_026, TERM_MAX, true).is_err());
    }

    #[test]
    fn mysql_gets_the_whole_margin() {
        assert_eq!(forced_term(9_000_026, Term::MAX, true).ok(), Some(10_000_026));
        assert_eq!(forced_term(7, Term::MAX, false).ok(), Some(1_007));
    }
}
