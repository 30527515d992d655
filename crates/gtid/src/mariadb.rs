//! Represents MariaDB GTID positions as GTID sets.
//!
//! A MariaDB GTID is `domain-server_id-number`. Numbers only grow within a domain, so a server's last number implies
//! its earlier ones. This becomes `UUID:1-number`, with domain and `server_id` in the UUID's last eight bytes, and the
//! sets compare like MySQL's.
//!
//! The numbers also encode the leader's term: term 5 begins at 5 · 2⁴⁰ (rule L3).

use crate::{GtidSet, NUMBER_MAX, Uuid};

/// The first eight bytes of such a UUID: "mariadb" in letters.
const PREFIX: [u8; 8] = *b"mariadb\0";
/// The number of low bits of a sequence number that count transactions. The higher bits hold the term.
const TERM_SHIFT: u32 = 40;
/// The last term whose marker a GTID set can hold.
pub const TERM_MAX: u64 = term_of(NUMBER_MAX);

/// The last transaction of a domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// `gtid_domain_id`.
    pub domain: u32,
    /// `server_id` of the server that wrote it.
    pub server_id: u32,
    /// The sequence number.
    pub number: u64,
}

impl std::fmt::Display for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}-{}", self.domain, self.server_id, self.number)
    }
}

impl Position {
    /// Reads `0-1-250`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Position> {
        let mut parts = text.trim().split('-');
        let (domain, server_id, number) = (parts.next()?, parts.next()?, parts.next()?);
        let position = Position {
            domain: domain.parse().ok()?,
            server_id: server_id.parse().ok()?,
            number: number.parse().ok()?,
        };
        parts.next().is_none().then_some(position)
    }
}

/// The UUID that stands for a server of MariaDB in a domain.
#[must_use]
pub const fn uuid_of(domain: u32, server_id: u32) -> Uuid {
    let [a, b, c, d, e, f, g, h] = PREFIX;
    let ([i, j, k, l], [m, n, o, p]) = (domain.to_be_bytes(), server_id.to_be_bytes());
    Uuid::from_bytes([a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p])
}

/// Domain and `server_id` that a UUID stands for; `None` for every other UUID.
#[must_use]
pub fn server_of(uuid: &Uuid) -> Option<(u32, u32)> {
    let [.., a, b, c, d, e, f, g, h] = *uuid.as_bytes();
    let found = (u32::from_be_bytes([a, b, c, d]), u32::from_be_bytes([e, f, g, h]));
    uuid.as_bytes().starts_with(&PREFIX).then_some(found)
}

/// The set of `gtid_binlog_state`, `gtid_slave_pos` and their like (`0-1-250,0-2-17`); `None` when the text is no such
/// list.
#[must_use]
pub fn set_of(text: &str) -> Option<GtidSet> {
    let mut set = GtidSet::new();
    for part in text.split(',').filter(|part| !part.trim().is_empty()) {
        insert(&mut set, Position::parse(part)?);
    }
    Some(set)
}

/// Adds a transaction, and with it whatever the same server wrote before it in the domain.
pub fn insert(set: &mut GtidSet, position: Position) {
    if position.number > 0 {
        set.insert_range(uuid_of(position.domain, position.server_id), None, 1, position.number);
    }
}

/// Returns the last transaction of each server in each MariaDB domain of the set, sorted by domain.
pub(crate) fn last_of_servers(set: &GtidSet) -> Vec<Position> {
    let last_of = |uuid| {
        let (domain, server_id) = server_of(&uuid)?;
        Some(Position { domain, server_id, number: set.last_number(&uuid)? })
    };
    set.uuids().filter_map(last_of).collect()
}

/// Returns the last transaction of each MariaDB domain in the set, sorted by domain.
#[must_use]
pub fn last_of_domains(set: &GtidSet) -> Vec<Position> {
    let mut last: Vec<Position> = Vec::new();
    for position in last_of_servers(set) {
        let Position { domain, number, .. } = position;
        match last.iter_mut().find(|known| known.domain == domain) {
            Some(known) if known.number >= number => {}
            Some(known) => *known = position,
            None => last.push(position),
        }
    }
    last
}

/// The number of a term's first transaction, its marker.
#[must_use]
pub const fn first_number(term: u64) -> u64 {
    term << TERM_SHIFT
}

/// The term in which a transaction of this number was written; 0 before the first leader.
#[must_use]
pub const fn term_of(number: u64) -> u64 {
    number >> TERM_SHIFT
}

/// The number of the first transaction in the term of this one.
pub(crate) const fn first_of_term(number: u64) -> u64 {
    first_number(term_of(number))
}

/// The term of the last transaction in a set; `None` when there is none of MariaDB's.
#[must_use]
pub fn last_term(set: &GtidSet) -> Option<u64> {
    last_of_domains(set).into_iter().map(|position| term_of(position.number)).max()
}

/// Returns the part of `received` that a server has applied or can still apply. Strict mode rejects out-of-order GTIDs,
/// permanently once the binary log is in a later term. Such transactions are not part of the cluster's history, because
/// every later leader had all acknowledged transactions.
#[must_use]
pub fn applicable(received: &GtidSet, executed: &GtidSet) -> GtidSet {
    let reached = last_of_domains(executed);
    let is_late = |domain: u32, number: u64| {
        reached.iter().any(|last| last.domain == domain && term_of(last.number) > term_of(number))
    };
    let late = received.uuids().filter(|uuid| {
        let number = received.last_number(uuid).filter(|number| Some(*number) > executed.last_number(uuid));
        server_of(uuid).zip(number).is_some_and(|((domain, _), number)| is_late(domain, number))
    });
    late.fold(received.clone(), |set, uuid| set.without_uuid(&uuid).union(&executed.only_uuid(&uuid)))
}

/// Removes from `before` the domains that `now` lacks altogether, as after `FLUSH BINARY LOGS DELETE_DOMAIN_ID`. The
/// cluster's own domain 0 stays.
#[must_use]
pub fn without_deleted_domains(before: &GtidSet, now: &GtidSet) -> GtidSet {
    let present = last_of_domains(now);
    let is_deleted = |domain: u32| domain != 0 && present.iter().all(|last| last.domain != domain);
    let deleted = before.uuids().filter(|uuid| server_of(uuid).is_some_and(|(domain, _)| is_deleted(domain)));
    deleted.fold(before.clone(), |set, uuid| set.without_uuid(&uuid))
}

/// Adds `markers:1-term` to a MariaDB set, in the form that MySQL sets have. A MySQL set is unchanged.
#[must_use]
pub fn with_terms(mut set: GtidSet, markers: &Uuid) -> GtidSet {
    if let Some(term) = last_term(&set).filter(|term| *term > 0) {
        set.insert_range(*markers, None, 1, term);
    }
    set
}

/// Removes all non-MariaDB GTIDs, which are the term markers.
#[must_use]
pub fn without_terms(set: &GtidSet) -> GtidSet {
    let others = set.uuids().filter(|uuid| server_of(uuid).is_none());
    others.fold(set.clone(), |set, uuid| set.without_uuid(&uuid))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARKERS: Uuid = Uuid::from_bytes([7; 16]);

    #[test]
    fn positions_become_sets_and_sets_positions() {
        let set = set_of("0-1-250, 0-2-17,3-1-4").expect("positions");
        assert_eq!(set.last_number(&uuid_of(0, 1)), Some(250));
        assert!(set.contains_set(&set_of("0-1-249").expect("a position")));
        assert!(!set.contains_set(&set_of("0-3-1").expect("a position")));
        let last: Vec<_> = last_of_domains(&set).iter().map(Position::to_string).collect();
        assert_eq!(last, ["0-1-250", "3-1-4"]);
        assert_eq!(set_of(""), Some(GtidSet::new()));
        for wrong in ["0-1", "0-1-2-3", "a-1-2", "0-1-x", "3e11fa47-71ca-11e1-9e33-c80aa9429562:1"] {
            assert_eq!(set_of(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn late_transactions_of_old_terms_are_not_applicable() {
        let set = |parts: &[(u32, u32, u64)]| {
            let text: Vec<_> =
                parts.iter().map(|(domain, server, number)| format!("{domain}-{server}-{number}")).collect();
            set_of(&text.join(",")).expect("positions")
        };
        let (first, second) = (first_number(1), first_number(2));
        let executed = set(&[(0, 1, first + 9), (0, 2, second), (3, 1, 5)]);
        let late = set(&[(0, 1, first + 10), (3, 1, 6)]);
        assert_eq!(
            applicable(&late, &executed),
            set(&[(0, 1, first + 9), (3, 1, 6)]),
            "another domain goes on"
        );
        let next = set(&[(0, 1, first + 9), (0, 2, second + 1), (0, 3, second + 2)]);
        assert_eq!(applicable(&next, &executed), next, "its own term goes on");
        assert_eq!(
            applicable(&set(&[(0, 3, first)]), &executed),
            GtidSet::new(),
            "of a server that it knows nothing of"
        );
    }

    #[test]
    fn a_server_is_found_in_its_uuid_only() {
        assert_eq!(server_of(&uuid_of(3, u32::MAX)), Some((3, u32::MAX)));
        assert_eq!(uuid_of(0, 1).to_string(), "6d617269-6164-6200-0000-000000000001");
        assert_eq!(server_of(&MARKERS), None);
    }

    #[test]
    fn sequence_numbers_encode_terms() {
        let number = first_number(5) + 3;
        assert_eq!(term_of(number), 5);
        let set = with_terms(set_of(&format!("0-1-{number},0-2-17")).expect("positions"), &MARKERS);
        assert_eq!(set.last_number(&MARKERS), Some(5));
        assert_eq!(without_terms(&set), set.without_uuid(&MARKERS));
        assert_eq!(set_of(&format!("0-1-{number},0-2-17")).expect("positions").count(), 4 + 17);
        let before = set_of("0-1-17").expect("a position");
        assert_eq!(with_terms(before.clone(), &MARKERS), before, "no leader has written yet");
    }
}
