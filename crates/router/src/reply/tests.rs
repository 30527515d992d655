//! Tests the parsing of server replies.

use super::*;

const MODERN: CapabilityFlags = CapabilityFlags::CLIENT_DEPRECATE_EOF
    .union(CapabilityFlags::CLIENT_SESSION_TRACK)
    .union(CapabilityFlags::CLIENT_PROTOCOL_41);
const OLD: CapabilityFlags = CapabilityFlags::CLIENT_SESSION_TRACK.union(CapabilityFlags::CLIENT_PROTOCOL_41);

fn head(content: &[u8]) -> Head {
    Head { len: content.len(), number: 1, first: content.first().copied().unwrap_or(0) }
}

/// Feeds a reply, and returns where it ended and its last status.
fn follow(shape: Shape, capabilities: CapabilityFlags, packets: &[&[u8]]) -> (usize, Summary) {
    let mut reply = Reply::new(shape, capabilities);
    for (place, content) in packets.iter().enumerate() {
        if reply.is_done() {
            return (place, reply.summary);
        }
        match reply.is_status_packet(head(content)) {
            true => _ = reply.on_status_packet(content).expect("in order"),
            false => reply.on_forwarded(head(content), content),
        }
    }
    assert!(reply.is_done(), "{reply:?}");
    (packets.len(), reply.summary)
}

/// Builds an OK packet with autocommit and the given status flags.
fn ok(status: u16) -> Vec<u8> {
    let [low, high] = (2 | status).to_le_bytes();
    vec![0, 1, 5, low, high, 0, 0]
}

fn end(status: u16) -> Vec<u8> {
    let [low, high] = (2 | status).to_le_bytes();
    vec![EOF, 0, 0, low, high, 0, 0]
}

fn short_end(status: u16) -> Vec<u8> {
    let [low, high] = (2 | status).to_le_bytes();
    vec![EOF, 0, 0, low, high]
}

#[test]
fn finds_end_of_reply() {
    let column = b"\x03def".as_slice();
    // An empty first value starts like an OK packet, and a long one like an EOF packet.
    let (row, long_row) = (b"\0\x01x".as_slice(), [&[EOF][..], &[0; 20]].concat());
    let next = ok(0);

    let (count, info) = follow(Shape::Results, MODERN, &[&ok(1), &next]);
    assert_eq!(count, 1);
    assert!(info.status.expect("an OK").contains(StatusFlags::SERVER_STATUS_IN_TRANS));

    assert_eq!(follow(Shape::Results, MODERN, &[b"\x02", column, column, row, &end(0), &next]).0, 5);
    assert_eq!(
        follow(Shape::Results, OLD, &[b"\x01", column, &short_end(0), row, &long_row, &short_end(1), &next])
            .0,
        6
    );
    // Two result sets and the OK of a procedure.
    let more = end(8);
    assert_eq!(
        follow(Shape::Results, MODERN, &[b"\x01", column, &more, b"\x01", column, row, &more, &ok(0)]).0,
        8
    );
    // An error among rows.
    assert_eq!(follow(Shape::Results, MODERN, &[b"\x01", column, row, b"\xff\x28\x04#HY000x", &next]).0, 4);
    // With a cursor, the reply has no rows.
    assert_eq!(follow(Shape::Results, OLD, &[b"\x01", column, &short_end(0x40), &next]).0, 3);
    assert_eq!(follow(Shape::Results, MODERN, &[b"\x01", column, &end(0x40), &next]).0, 3);
    assert_eq!(follow(Shape::Rows, MODERN, &[row, &end(0x80), &next]).0, 2);
    assert_eq!(follow(Shape::One, MODERN, &[b"Uptime: 1", &next]).0, 1);
    assert_eq!(follow(Shape::Nothing, MODERN, &[&next]).0, 0);
}

#[test]
fn a_prepared_statement_is_described_first() {
    let answer = [0, 9, 0, 0, 0, 1, 0, 2, 0, 0, 0, 0];
    assert_eq!(prepared(&answer), Some(PreparedOk { id: 9, parameters: 2 }));
    let column = b"\x03def".as_slice();
    assert_eq!(follow(Shape::Prepared, MODERN, &[&answer, column, column, column, &ok(0)]).0, 4);
    let ends = short_end(0);
    assert_eq!(follow(Shape::Prepared, OLD, &[&answer, column, column, &ends, column, &ends, &ok(0)]).0, 6);
    assert_eq!(follow(Shape::Prepared, OLD, &[&[0, 9, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0], &ok(0)]).0, 1);
}

#[test]
fn continued_row_does_not_end_reply() {
    let mut reply = Reply::new(Shape::Rows, MODERN);
    let part = Head { len: PAYLOAD_MAX, number: 1, first: b'x' };
    assert!(!reply.is_status_packet(part));
    reply.on_forwarded(part, b"x");
    // The continuation starts like an EOF packet.
    let rest = Head { len: 7, number: 2, first: EOF };
    assert!(!reply.is_status_packet(rest));
    reply.on_forwarded(rest, &end(0));
    assert!(reply.is_status_packet(rest) && !reply.is_done());
}

#[test]
fn a_client_gets_only_the_tracker_entries_that_it_asked_for() {
    let content = b"\0\x01\x05\x02\x40\0\0\0\x07\x01\x02\x01b\x02\x011";
    let ok = OkPacket::parse(content).expect("an OK");
    assert!(ok.reports_change());
    assert_eq!(ok.for_client(Tracking::All), content);
    assert_eq!(ok.for_client(Tracking::WithoutStateChange), b"\0\x01\x05\x02\x40\0\0\0\x04\x01\x02\x01b");
    assert_eq!(ok.for_client(Tracking::Nothing), [0, 1, 5, 2, 0, 0, 0]);
    let eof = short_end(0x4000);
    let eof = OkPacket::parse(&eof).expect("an EOF");
    assert!(eof.reports_change());
    assert_eq!(eof.for_client(Tracking::Nothing), short_end(0));
}
