//! Parses MariaDB's counterparts of the Gtid and Previous_gtids events into GTID sets.
//!
//! MariaDB GTIDs have no UUID, so [`xenon_gtid::mariadb`] makes one of domain and `server_id`.

use xenon_gtid::mariadb::{Position, insert, server_of, uuid_of};
use xenon_gtid::{Gtid, GtidSet, NUMBER_MAX};

use crate::bytes::Bytes;
use crate::gtid_event::GtidEvent;
use crate::header::{EventKind, Header};

/// Flags of a GTID event.
mod flag {
    /// One statement follows, which commits by itself.
    pub(super) const STANDALONE: u8 = 1;
    /// The whole transaction can be rolled back.
    pub(super) const TRANSACTIONAL: u8 = 4;
    pub(super) const DDL: u8 = 32;
    /// The prepare and completion phases of an XA transaction.
    pub(super) const XA: u8 = 64 | 128;
}

/// The top four bits of a Gtid_list count. They mark an artificial list of GTIDs that a replica skipped.
const LIST_FLAGS: u32 = 0xf << 28;

/// Reads the body of a GTID event. `None` when it is malformed.
pub(crate) fn read_gtid(header: &Header, body: &[u8]) -> Option<GtidEvent> {
    let mut bytes = Bytes(body);
    let number = Some(bytes.u64()?).filter(|number| (1..=NUMBER_MAX).contains(number))?;
    let domain = bytes.u32()?;
    // The optional fields after the flags are not needed.
    let flags = bytes.u8()?;
    let has = |flag: u8| flags & flag != 0;
    Some(GtidEvent {
        gtid: Some(Gtid::untagged(uuid_of(domain, header.server_id), number)),
        original_commit_us: u64::from(header.written_s) * 1_000_000,
        transaction_bytes: 0,
        begun: !has(flag::STANDALONE),
        can_roll_back: has(flag::TRANSACTIONAL) && !has(flag::DDL | flag::XA),
    })
}

/// Parses a Gtid_list body: the last sequence number of each server in each domain. Returns an empty set if any of
/// [`LIST_FLAGS`] is set, and `None` if the body is malformed.
pub(crate) fn read_list(body: &[u8]) -> Option<GtidSet> {
    let mut bytes = Bytes(body);
    let head = bytes.u32()?;
    let mut set = GtidSet::new();
    for _ in 0..head & !LIST_FLAGS {
        let (domain, server_id, number) = (bytes.u32()?, bytes.u32()?, bytes.u64()?);
        if number > NUMBER_MAX {
            return None;
        }
        insert(&mut set, Position { domain, server_id, number });
    }
    Some(if head & LIST_FLAGS == 0 { set } else { GtidSet::new() })
}

/// Adds a GTID to the set. A MariaDB GTID implies all earlier ones of the same server.
pub fn add_received(set: &mut GtidSet, gtid: Gtid) {
    match server_of(&gtid.uuid) {
        Some((domain, server_id)) => insert(set, Position { domain, server_id, number: gtid.number }),
        None => {
            set.insert(gtid);
        }
    }
}

/// The event is compressed (`log_bin_compress`).
pub(crate) fn is_compressed(kind: EventKind) -> bool {
    (EventKind::COMPRESSED_QUERY.0..=EventKind::COMPRESSED_ROWS_LAST.0).contains(&kind.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header() -> Header {
        let mut raw = [0; 19];
        raw[0] = 7;
        raw[4] = 162;
        raw[5] = 3;
        Header::of(&raw).unwrap()
    }

    #[test]
    fn reads_gtid_event_flags() {
        let read = |number: u64, flags: u8| {
            let body = [&number.to_le_bytes()[..], &2_u32.to_le_bytes(), &[flags, 0, 0, 0, 0, 0, 0]].concat();
            read_gtid(&header(), &body)
        };
        let event = read(9, 4 | 8).unwrap();
        assert_eq!(event.gtid, Some(Gtid::untagged(uuid_of(2, 3), 9)));
        assert_eq!((event.begun, event.can_roll_back, event.original_commit_us), (true, true, 7_000_000));
        for (flags, begun, can_roll_back) in
            [(1 | 32, false, false), (4 | 32, true, false), (0, true, false), (4 | 64, true, false)]
        {
            let event = read(9, flags).unwrap();
            assert_eq!((event.begun, event.can_roll_back), (begun, can_roll_back), "{flags}");
        }
        assert_eq!(read(0, 0), None);
        assert_eq!(read(u64::MAX, 0), None);
        assert_eq!(read_gtid(&header(), &[1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]), None);
    }

    #[test]
    fn reads_gtid_lists() {
        let entry = |domain: u32, server: u32, number: u64| {
            [&domain.to_le_bytes()[..], &server.to_le_bytes(), &number.to_le_bytes()].concat()
        };
        let list = |head: u32| [&head.to_le_bytes()[..], &entry(0, 1, 250), &entry(0, 2, 17)].concat();
        let set = xenon_gtid::mariadb::set_of("0-1-250,0-2-17").unwrap();
        assert_eq!(read_list(&list(2)), Some(set));
        assert_eq!(read_list(&list(2 | 1 << 29)), Some(GtidSet::new()), "of what the replica left out");
        assert_eq!(read_list(&list(3)), None);
        assert_eq!(read_list(&[0, 0, 0]), None);
    }
}
