//! One end of a session: packets in, packets out.

use bytes::{Buf, BytesMut};
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::timeout;

/// Length and number of a packet.
pub(crate) const HEADER: usize = 4;
/// A packet of this length goes on in the next one.
pub(crate) const PART_MAX: usize = 0xFF_FFFF;
/// Read at once.
const READ: usize = 16 << 10;
/// Room for what a client that is quiet sends next.
const READ_FIRST: usize = 2 << 10;
/// Written at once.
const WRITE: usize = 32 << 10;

/// How long a goodbye may take.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection, encrypted or not.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// The beginning of a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Head {
    /// Without the header.
    pub(crate) len: usize,
    pub(crate) number: u8,
    /// The first byte of its content; 0 when it is empty.
    pub(crate) first: u8,
}

/// Which end of a session is gone.
#[derive(Debug)]
pub(crate) enum Broken {
    From,
    To,
}

/// A connection with what has come in and was not taken, and what is to go out.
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

    /// The next packet's beginning, when it has come in.
    pub(crate) fn head(&self) -> Option<Head> {
        let [a, b, c, number] = *self.input.first_chunk::<HEADER>()?;
        let len = u32::from_le_bytes([a, b, c, 0]) as usize;
        let first = match len {
            0 => 0,
            _ => *self.input.get(HEADER)?,
        };
        Some(Head { len, number, first })
    }

    /// Waits for the next packet's beginning. May be given up and called again.
    pub(crate) async fn next(&mut self) -> io::Result<Head> {
        loop {
            if let Some(head) = self.head() {
                return Ok(head);
            }
            self.fill().await?;
        }
    }

    async fn fill(&mut self) -> io::Result<()> {
        self.input.reserve(if self.input.is_empty() { READ_FIRST } else { READ });
        match self.stream.read_buf(&mut self.input).await? {
            0 => Err(ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// At least so many bytes of the next packet's content, or all of it, to be changed in place.
    pub(crate) async fn front(&mut self, least: usize) -> io::Result<&mut [u8]> {
        let wanted = HEADER + self.next().await?.len.min(least);
        while self.input.len() < wanted {
            self.fill().await?;
        }
        Ok(self.input.get_mut(HEADER..wanted).unwrap_or_default())
    }

    /// Takes the next packet, header and all.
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

    /// Takes the next packet's content.
    pub(crate) async fn take_content(&mut self, most: usize) -> io::Result<BytesMut> {
        let mut packet = self.take(most).await?;
        packet.advance(HEADER);
        Ok(packet)
    }

    /// Adds a packet, header and all.
    pub(crate) fn put(&mut self, packet: &[u8]) {
        self.output.extend_from_slice(packet);
    }

    /// Adds a packet with this content.
    pub(crate) fn put_content(&mut self, number: u8, content: &[u8]) {
        self.output.extend_from_slice(&header(content.len(), number));
        self.output.extend_from_slice(content);
    }

    /// Sends the next packet of an exchange.
    pub(crate) async fn send(&mut self, content: &[u8]) -> io::Result<()> {
        self.put_content(self.sequence, content);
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
        match self.output.capacity() > 2 * WRITE {
            true => self.output = BytesMut::new(),
            false => self.output.clear(),
        }
        Ok(())
    }

    /// Sends what is left, and says that nothing follows.
    pub(crate) async fn close(mut self) {
        let goodbye = async {
            let _ = self.flush().await;
            let _ = self.stream.shutdown().await;
        };
        // An end that does not read is left without it.
        let _ = timeout(CLOSE_TIMEOUT, goodbye).await;
    }

    /// The connection, for TLS to begin on it. What has come in already is read first.
    pub(crate) fn into_stream(self) -> Begun {
        Begun { read: self.input, stream: self.stream }
    }

    /// Gives back what a long answer has taken.
    pub(crate) fn shrink(&mut self) {
        for buffer in [&mut self.input, &mut self.output] {
            if buffer.is_empty() && buffer.capacity() > READ_FIRST {
                *buffer = BytesMut::new();
            }
        }
    }
}

/// Of a packet that is no part of a longer one.
pub(crate) fn header(len: usize, number: u8) -> [u8; HEADER] {
    let [a, b, c, _] = u32::try_from(len).unwrap_or(u32::MAX).to_le_bytes();
    [a, b, c, number]
}

/// A connection of which something was read.
pub(crate) struct Begun {
    read: BytesMut,
    stream: Box<dyn Stream>,
}

impl AsyncRead for Begun {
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

impl AsyncWrite for Begun {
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

/// Passes the next packet on, however long it is. What is short leaves with the next flush.
pub(crate) async fn relay(from: &mut Link, to: &mut Link, head: Head) -> Result<(), Broken> {
    let mut left = HEADER + head.len;
    loop {
        let part = left.min(from.input.len());
        to.output.extend_from_slice(from.input.get(..part).unwrap_or_default());
        from.input.advance(part);
        left -= part;
        if to.output.len() >= WRITE {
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
        one.put_content(0, b"");
        one.put_content(1, &[7; 5000]);
        let sent = async { one.flush().await.expect("taken") };
        let read = async {
            assert_eq!(other.next().await.expect("a packet"), Head { len: 0, number: 0, first: 0 });
            assert!(other.take_content(0).await.expect("empty").is_empty());
            assert!(other.take(4999).await.is_err(), "it is longer");
            assert_eq!(other.take_content(5000).await.expect("whole"), vec![7; 5000]);
        };
        tokio::join!(sent, read);
        drop(one);
        assert_eq!(other.next().await.expect_err("closed").kind(), ErrorKind::UnexpectedEof);
    }

    #[tokio::test]
    async fn a_long_packet_is_passed_on_in_parts() {
        let (mut source, mut from) = pair();
        let (mut to, mut sink) = pair();
        source.put_content(3, &vec![1; 200_000]);
        source.put_content(4, b"next");
        let (sent, passed, read) = tokio::join!(
            source.flush(),
            async {
                let head = from.next().await.expect("a packet");
                relay(&mut from, &mut to, head).await.expect("both live");
                to.flush().await
            },
            sink.take_content(PART_MAX)
        );
        (sent, passed).0.and(Ok(())).expect("sent");
        assert_eq!(read.expect("whole").len(), 200_000);
        assert_eq!(from.take_content(9).await.expect("the next is still there"), b"next"[..]);
    }
}
