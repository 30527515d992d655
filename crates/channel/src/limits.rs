//! The channel's size limits, connection limits and timeouts.

use std::time::Duration;
use tokio::time::Instant;

/// The cap on timeouts, which prevents an `Instant` from overflowing.
const TIMEOUT_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// Returns `start + wait`, capped to avoid overflow.
pub(crate) fn deadline_after(start: Instant, wait: Duration) -> Instant {
    start.checked_add(wait.min(TIMEOUT_MAX)).unwrap_or(start)
}

/// The limits for every queue, buffer and wait of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Largest body of a request, in bytes; more is answered with 413.
    pub max_body_bytes: usize,
    /// The total bytes of large bodies held at once; further requests get 503. A body counts as soon as its length is
    /// known, even if it never arrives.
    pub max_bodies_bytes: usize,
    /// Bodies up to this size, in bytes, are small: bounded by [`Limits::max_connections`] only. Otherwise a peer that
    /// announces large ones and sends nothing would block all heartbeats.
    pub small_body_bytes: usize,
    /// Largest head of a request (request line and headers), in bytes, at least 8 KiB; more is answered with 431.
    pub max_head_bytes: usize,
    /// Concurrent authenticated connections. Further ones are closed after their handshake.
    pub max_connections: usize,
    /// Connections per certificate, so that one faulty peer cannot lock out the others.
    pub max_connections_per_peer: usize,
    /// Concurrent streams; further requests get 503. Each uses a connection, so this must be far below
    /// [`Limits::max_connections`] to leave some for heartbeats.
    pub max_streams: usize,
    /// Concurrent streams per certificate.
    pub max_streams_per_peer: usize,
    /// Concurrent TLS handshakes. At the limit, a new one evicts the oldest.
    pub max_handshakes: usize,
    /// The time limit from accepting a connection to the end of its TLS handshake.
    pub handshake_timeout: Duration,
    /// The time limit from the first byte of a request to the end of its head.
    pub head_timeout: Duration,
    /// The time limit from the first byte of a request to the last byte of its body.
    pub request_timeout: Duration,
    /// The time limit for a handler. Callers have shorter deadlines, so this only contains bugs.
    pub handler_timeout: Duration,
    /// The time limit for writing a response.
    pub response_timeout: Duration,
    /// How long the socket of a stream may accept no data. Socket buffers hold several megabytes, so a very slow reader
    /// can appear stalled.
    pub stream_stall_timeout: Duration,
    /// How long the source of a stream may be silent.
    pub stream_source_timeout: Duration,
    /// How long a connection is kept without a request.
    pub idle_timeout: Duration,
    /// How long [`crate::Server::shutdown`] waits for requests in progress.
    pub shutdown_grace: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_body_bytes: 4 << 20,
            max_bodies_bytes: 64 << 20,
            small_body_bytes: 64 << 10,
            max_head_bytes: 16 << 10,
            max_connections: 256,
            max_connections_per_peer: 64,
            max_streams: 8,
            max_streams_per_peer: 4,
            max_handshakes: 64,
            handshake_timeout: Duration::from_secs(5),
            head_timeout: Duration::from_secs(5),
            request_timeout: Duration::from_secs(15),
            handler_timeout: Duration::from_secs(600),
            response_timeout: Duration::from_secs(15),
            stream_stall_timeout: Duration::from_secs(120),
            stream_source_timeout: Duration::from_secs(600),
            idle_timeout: Duration::from_secs(90),
            shutdown_grace: Duration::from_secs(2),
        }
    }
}

/// A client's limits and timeouts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientOptions {
    /// Largest body of a request, in bytes; checked before anything is sent.
    pub max_request_bytes: usize,
    /// Largest body of an answer, in bytes.
    pub max_response_bytes: usize,
    /// Longest wait for a TCP connection and its TLS handshake; a call's own deadline also bounds it.
    pub connect_timeout: Duration,
    /// Concurrent calls to one peer, each on its own connection. Further calls wait.
    pub max_connections_per_peer: usize,
    /// Concurrent streams from one peer, in addition to calls. Further streams wait.
    pub max_streams_per_peer: usize,
    /// Connections to one peer that are kept open between calls.
    pub max_idle_per_peer: usize,
    /// The time after `send` at which a [`crate::Link`] discards an undelivered message.
    pub link_deadline: Duration,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            max_request_bytes: 4 << 20,
            max_response_bytes: 4 << 20,
            connect_timeout: Duration::from_secs(3),
            max_connections_per_peer: 16,
            max_streams_per_peer: 4,
            max_idle_per_peer: 2,
            link_deadline: Duration::from_secs(1),
        }
    }
}
