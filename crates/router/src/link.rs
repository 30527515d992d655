//! Buffered reading and writing of MySQL packets on a client or server connection.

use crate::continuity::Digest;
use bytes::{Buf, BytesMut};
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::timeout;

/// The size of a packet header: payload length and sequence number.
pub(crate) const HEADER: usize = 4;
/// A payload of this length continues in the next packet.
pub(crate) const PAYLOAD_MAX: usize = 0xFF_FFFF;
const READ_BUFFER_BYTES: usize = 16 << 10;
/// The input buffer of an idle connection.
const IDLE_BUFFER_BYTES: usize = 2 << 10;
const WRITE_BUFFER_BYTES: usize = 32 << 10;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A TCP or TLS connection.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// A packet's header and first payload byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Head {
    /// The payload length.
    pub(crate) len: usize,
    pub(crate) number: u8,
    /// The first payload byte, or 0 if the payload is empty.
    pub(crate) first: u8,
}

/// The side of a session whose connection failed.
#[derive(Debug)]
pub(crate) enum Broken {
    From,
    To,
}

/// A connection with its input and output buffers.
pub(crate) struct Link {
    stream: Box<dyn Stream>,
    input: BytesMut,
    output: BytesMut,
    /// The sequence number for [`Link::send`]: one more than that of the last packet taken or sent.
    sequence: u8,
}

impl Link {
    pub(crate) fn new(stream: Box<dyn Stream>) -> Link {
        Link { stream, input: BytesMut::new(), output: BytesMut::new(), sequence: 0 }
    }

    /// Returns the head of the next packet if it is buffered.
    pub(crate) fn head(&self) -> Option<Head> {
        let [a, b, c, number] = *self.input.first_chunk::<HEADER>()?;
        let len = u32::from_le_bytes([a, b, c, 0]) as usize;
        let first = match len {
            0 => 0,
            _ => *self.input.get(HEADER)?,
        };
        Some(Head { len, number, first })
    }

    /// Waits for the head of the next packet. This method is cancel safe.
    pub(crate) async fn next(&mut self) -> io::Result<Head> {
        loop {
            if let Some(head) = self.head() {
                return Ok(head);
            }
            self.fill().await?;
        }
    }

    async fn fill(&mut self) -> io::Result<()> {
        self.input.reserve(if self.input.is_empty() { IDLE_BUFFER_BYTES } else { READ_BUFFER_BYTES });
        match self.stream.read_buf(&mut self.input).await? {
            0 => Err(ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Buffers at least the requested prefix of the next payload, and returns it for editing in place.
    pub(crate) async fn front(&mut self, least: usize) -> io::Result<&mut [u8]> {
        let wanted = HEADER + self.next().await?.len.min(least);
        while self.input.len() < wanted {
            self.fill().await?;
        }
        Ok(self.input.get_mut(HEADER..wanted).unwrap_or_default())
    }

    /// Reads the next packet, including its header.
    pub(crate) async fn take(&mut self, most: usize) -> io::Result<BytesMut> {
        let Head { len, number, .. } = self.next().await?;
        if len > most {
            return Err(io::Error::new(ErrorKind::InvalidData, "a packet exceeds the size limit"));
        }
        while self.input.len() < HEADER + len {
            self.fill().await?;
        }
        self.sequence = number.wrapping_add(1);
        Ok(self.input.split_to(HEADER + len))
    }

    /// Reads the next packet's payload.
    pub(crate) async fn take_payload(&mut self, most: usize) -> io::Result<BytesMut> {
        let mut packet = self.take(most).await?;
        packet.advance(HEADER);
        Ok(packet)
    }

    /// Returns whether the packet taken last was the first one of a reply.
    pub(crate) fn has_begun_reply(&self) -> bool {
        self.sequence == 2
    }

    /// Queues a packet that already has a header.
    pub(crate) fn put(&mut self, packet: &[u8]) {
        self.output.extend_from_slice(packet);
    }

    /// Queues a packet with this payload.
    pub(crate) fn put_payload(&mut self, number: u8, content: &[u8]) {
        self.output.extend_from_slice(&header(content.len(), number));
        self.output.extend_from_slice(content);
    }

    /// Sends the next packet of an exchange.
    pub(crate) async fn send(&mut self, content: &[u8]) -> io::Result<()> {
        self.put_payload(self.sequence, content);
        self.sequence = self.sequence.wrapping_add(1);
        self.flush().await
    }

    pub(crate) fn discard_output(&mut self) {
        self.output.clear();
    }

    /// Resolves when the peer closes the connection without having sent another packet.
    pub(crate) async fn closed(&mut self) {
        if self.next().await.is_ok() {
            std::future::pending::<()>().await;
        }
    }

    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        if self.output.is_empty() {
            return Ok(());
        }
        self.stream.write_all(&self.output).await?;
        self.stream.flush().await?;
        match self.output.capacity() > 2 * WRITE_BUFFER_BYTES {
            true => self.output = BytesMut::new(),
            false => self.output.clear(),
        }
        Ok(())
    }

    /// Flushes the output and shuts the connection down.
    pub(crate) async fn close(mut self) {
        let goodbye = async {
            let _ = self.flush().await;
            let _ = self.stream.shutdown().await;
        };
        // A peer that does not read in time loses the remaining output.
        let _ = timeout(CLOSE_TIMEOUT, goodbye).await;
    }

    /// Returns the connection for a TLS handshake, which reads any buffered input first.
    pub(crate) fn into_stream(self) -> PrefixedStream {
        PrefixedStream { read: self.input, stream: self.stream }
    }

    /// Frees the buffer space that a large reply needed.
    pub(crate) fn shrink(&mut self) {
        for buffer in [&mut self.input, &mut self.output] {
            if buffer.is_empty() && buffer.capacity() > IDLE_BUFFER_BYTES {
                *buffer = BytesMut::new();
            }
        }
    }
}

/// Builds the header of a single packet.
pub(crate) fn header(len: usize, number: u8) -> [u8; HEADER] {
    let [a, b, c, _] = u32::try_from(len).unwrap_or(u32::MAX).to_le_bytes();
    [a, b, c, number]
}

/// A connection that replays already buffered input before reading more.
pub(crate) struct PrefixedStream {
    read: BytesMut,
    stream: Box<dyn Stream>,
}

impl AsyncRead for PrefixedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.read.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, into);
        }
        let part = self.read.len().min(into.remaining());
        into.put_slice(&self.read.split_to(part));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for PrefixedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Forwards the next packet of any size. A short packet stays buffered until the next flush.
pub(crate) async fn relay(from: &mut Link, to: &mut Link, head: Head) -> Result<(), Broken> {
    relay_and_digest(from, to, head, None).await
}

/// Like [`relay`], and adds the packet to the digest.
pub(crate) async fn relay_and_digest(
    from: &mut Link,
    to: &mut Link,
    head: Head,
    mut digest: Option<&mut Digest>,
) -> Result<(), Broken> {
    let mut left = HEADER + head.len;
    loop {
        let part = left.min(from.input.len());
        let bytes = from.input.get(..part).unwrap_or_default();
        if let Some(digest) = &mut digest {
            digest.add(bytes);
        }
        to.output.extend_from_slice(bytes);
        from.input.advance(part);
        left -= part;
        if to.output.len() >= WRITE_BUFFER_BYTES {
            to.flush().await.map_err(|_| Broken::To)?;
        }
        if left == 0 {
            return Ok(());
        }
        from.fill().await.map_err(|_| Broken::From)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair() -> (Link, Link) {
        let (one, other) = tokio::io::duplex(1 << 10);
        (Link::new(Box::new(one)), Link::new(Box::new(other)))
    }

    #[tokio::test]
    async fn packets_arrive_whole_and_in_order() {
        let (mut one, mut other) = pair();
        one.put_payload(0, b"");
        one.put_payload(1, &[7; 5000]);
        let sent = async { one.flush().await.expect("taken") };
        let read = async {
            assert_eq!(other.next().await.expect("a packet"), Head { len: 0, number: 0, first: 0 });
            assert!(other.take_payload(0).await.expect("empty").is_empty());
            assert!(other.take(4999).await.is_err(), "it is longer");
            assert_eq!(other.take_payload(5000).await.expect("whole"), vec![7; 5000]);
        };
        tokio::join!(sent, read);
        drop(one);
        assert_eq!(other.next().await.expect_err("closed").kind(), ErrorKind::UnexpectedEof);
    }

    #[tokio::test]
    async fn a_long_packet_is_passed_on_in_parts() {
        let (mut source, mut from) = pair();
        let (mut to, mut sink) = pair();
        source.put_payload(3, &vec![1; 200_000]);
        source.put_payload(4, b"next");
        let (sent, passed, read) = tokio::join!(
            source.flush(),
            async {
                let head = from.next().await.expect("a packet");
                relay(&mut from, &mut to, head).await.expect("both live");
                to.flush().await
            },
            sink.take_payload(PAYLOAD_MAX)
        );
        (sent, passed).0.and(Ok(())).expect("sent");
        assert_eq!(read.expect("whole").len(), 200_000);
        assert_eq!(from.take_payload(9).await.expect("the next is still there"), b"next"[..]);
    }
}
