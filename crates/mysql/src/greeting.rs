//! Reads a server's greeting, which shows its version and whether it offers TLS before any login.

use std::time::Duration;
use xenon_dialect::Dialect;

use mysql_async::consts::CapabilityFlags;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const LENGTH_MAX: u32 = 1024;

/// The first packet that a supported server sends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Greeting {
    pub(crate) dialect: Dialect,
    /// The server has a certificate.
    pub(crate) offers_tls: bool,
}

impl Greeting {
    /// Returns `None` if no supported server greets within the deadline.
    ///
    /// The server counts the dropped connection against `max_connect_errors` until this host next logs in.
    pub(crate) async fn read(host: &str, port: u16, deadline: Duration) -> Option<Self> {
        let reading = async {
            let mut stream = TcpStream::connect((host, port)).await.ok()?;
            // The fourth byte is the sequence number, which is 0.
            let length = stream.read_u32_le().await.ok().filter(|length| *length <= LENGTH_MAX)?;
            let mut packet = vec![0; usize::try_from(length).ok()?];
            stream.read_exact(&mut packet).await.ok()?;
            Self::parse(&packet)
        };
        tokio::time::timeout(deadline, reading).await.ok()?
    }

    fn parse(packet: &[u8]) -> Option<Self> {
        let mut parts = packet.strip_prefix(&[10])?.splitn(2, |byte| *byte == 0);
        let dialect = Dialect::of(str::from_utf8(parts.next()?).ok()?).ok()?;
        // The connection id, eight bytes of the nonce and a filler precede the capabilities.
        let flags = u16::from_le_bytes(*parts.next()?.get(13..)?.first_chunk()?);
        let offers_tls =
            CapabilityFlags::from_bits_retain(flags.into()).contains(CapabilityFlags::CLIENT_SSL);
        Some(Self { dialect, offers_tls })
    }
}
