//! The entry point for fuzzing the private parsers.

use crate::command::{Command, PREPARE};
use crate::link::{HEADER, Head, Link, header};
use crate::login::{Greeting, Handshake, auth_switch};
use crate::reply::{self, OkPacket, PreparedOk, Reply, Shape, Summary, Tracking};
use crate::server::Answer;
use crate::sql::{Statement, Syntax};
use crate::state::State;
use mysql_common::constants::CapabilityFlags;

/// Reads `data` as a stream of packets and gives each to every parser.
///
/// # Panics
/// A parser panics, or a packet changes when it is written and parsed again.
pub fn packets(mut data: &[u8]) {
    let mut replies: Vec<Reply> = [Shape::Results, Shape::Rows, Shape::Prepared]
        .into_iter()
        .flat_map(|shape| {
            [CapabilityFlags::empty(), CapabilityFlags::CLIENT_DEPRECATE_EOF]
                .map(|flags| Reply::new(shape, flags))
        })
        .collect();
    let (mut state, mut previous) = (State::default(), &[][..]);
    while let Some((&[low, high, _, number], rest)) = data.split_first_chunk::<HEADER>() {
        let content;
        (content, data) = rest.split_at(usize::from(u16::from_le_bytes([low, high])).min(rest.len()));
        let head = Head { len: content.len(), number, first: content.first().copied().unwrap_or(0) };
        round_trips(content);
        command(&mut state, head, content);
        for reply in &mut replies {
            match reply.is_status_packet(head) {
                true => _ = reply.on_status_packet(content),
                false => reply.on_forwarded(head, content),
            }
        }
        let answer =
            Answer { columns: vec![previous.into(); 2], rows: vec![content.into()], ..Answer::default() };
        let _ = (answer.row(0), auth_switch(content), reply::prepared(content));
        previous = content;
    }
}

fn round_trips(content: &[u8]) {
    if let Some(greeting) = Greeting::parse(content) {
        assert_eq!(Greeting::parse(&greeting.serialize()), Some(greeting));
    }
    if let Some(handshake) = Handshake::parse(content) {
        let _ = (handshake.driver(), handshake.change_user(content));
        assert!(Handshake::parse(&handshake.serialize()) == Some(handshake));
    }
    if let Some(ok) = OkPacket::parse(content) {
        for tracking in [Tracking::Nothing, Tracking::WithoutStateChange] {
            let written = ok.for_client(tracking);
            let read = OkPacket::parse(&written).map(|ok| (ok.warnings, ok.message, ok.reports_change()));
            assert_eq!(read, Some((ok.warnings, ok.message, false)));
        }
    }
}

/// The sequence number stands in for the choices of the server.
fn command(state: &mut State, head: Head, content: &[u8]) {
    let bit = |index: u8| head.number >> index & 1 == 1;
    let syntax = Syntax { no_backslash_escapes: bit(0), ansi_quotes: bit(1), double_byte: bit(2) };
    for kill in Statement::parse(content, syntax).kills {
        assert_eq!(String::from_utf8_lossy(&content[kill.at..][..kill.len]).parse(), Ok(kill.id));
    }
    let mut command = Command::new(head, [&header(head.len, 0), content].concat()[..].into());
    state.analyze(&mut command);
    if command.code == PREPARE {
        state.on_prepared(&command, PreparedOk { id: 1, parameters: head.number.into() });
    }
    if !bit(3) {
        state.prepared.forward(&mut command, &mut Link::new(Box::new(tokio::io::empty())));
        state.on_reply(&command, &Summary { failed: bit(4), ..Summary::default() }, bit(5));
    }
}
