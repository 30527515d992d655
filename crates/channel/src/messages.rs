//! The wire format and the receiving side of a [`crate::Link`].
//!
//! The TLS handshake selects this protocol by [`ALPN`]. Each frame is a big-endian 32-bit length and a payload. The
//! first frame is the path, and later ones are messages. The receiver sends only one byte for each [`CONFIRM`].

use crate::handler::{Answer, Incoming, Outgoing, Peer};
use crate::phase::{Phase, PhaseClock};
use crate::serve::Shared;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::SemaphorePermit;

pub(crate) const ALPN: &[u8] = b"xenon-link/1";
/// A reserved length that requests a one-byte confirmation of all earlier messages.
pub(crate) const CONFIRM: u32 = u32::MAX;

pub(crate) fn frame(body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len()).unwrap_or(CONFIRM - 1);
    let mut bytes = Vec::with_capacity(body.len() + 8);
    bytes.extend(length.to_be_bytes());
    bytes.extend(body);
    bytes
}

/// Passes messages to the handler, and returns the error that ends the connection.
pub(crate) async fn receive<IO>(
    mut io: IO,
    peer: &Peer,
    shared: &Shared,
    clock: &PhaseClock,
) -> io::Result<()>
where
    IO: AsyncRead + AsyncWrite + Unpin,
{
    clock.enter(Phase::Head);
    let length = io.read_u32().await?;
    let (path, _) = read(&mut io, length, shared.limits.max_head_bytes, shared).await?;
    let path = String::from_utf8(path).map_err(io::Error::other)?;
    loop {
        clock.enter(Phase::Idle);
        let length = io.read_u32().await?;
        if length == CONFIRM {
            clock.enter(Phase::Responding);
            // Continue after a failed write, because the sender's last messages may still be buffered.
            let _ = io.write_u8(0).await.and(io.flush().await);
            continue;
        }
        clock.enter(Phase::Body);
        let (body, _bodies) = read(&mut io, length, shared.limits.max_body_bytes, shared).await?;
        clock.enter(Phase::Handling);
        let incoming = Incoming { peer: peer.clone(), path: path.clone(), body: body.into() };
        if let Answer::Whole(answer) = shared.handler.handle(incoming).await {
            log_refusal(&answer, peer, shared);
        }
    }
}

/// Logs a refusal. An invalid message gets a warning, because the fault will recur and keep the sender out of the
/// cluster.
fn log_refusal(answer: &Outgoing, peer: &Peer, shared: &Shared) {
    let why = || String::from_utf8_lossy(&answer.body);
    if answer.status >= 500 {
        tracing::debug!(peer = %peer.addr(), why = ?why(), "a message was rejected");
    } else if answer.status >= 300
        && let Some(suppressed) = shared.refusals.allow()
    {
        tracing::warn!(peer = %peer.addr(), why = ?why(), left_out = suppressed, "refused a message");
    }
}

async fn read<'a>(
    io: &mut (impl AsyncRead + Unpin),
    length: u32,
    limit: usize,
    shared: &'a Shared,
) -> io::Result<(Vec<u8>, SemaphorePermit<'a>)> {
    if length as usize > limit {
        return Err(io::Error::other(format!("a frame has {length} bytes; this node's limit is {limit}")));
    }
    let bodies =
        shared.reserve_body(length).ok_or_else(|| io::Error::other("too many large requests at once"))?;
    let mut bytes = vec![0; length as usize];
    io.read_exact(&mut bytes).await?;
    Ok((bytes, bodies))
}
