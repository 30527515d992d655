//! Asks the local server for its binary log as a semi-sync replica would, and hangs up.
//!
//! The driver cannot read a semi-sync stream, so this module speaks the few packets itself.

use std::io;
use std::path::PathBuf;

use mysql_async::Opts;
use mysql_async::consts::{CapabilityFlags, Command};
use sha1::{Digest, Sha1};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::{Instant, timeout_at};

const SESSION: &str = "SET @rpl_semi_sync_slave = 1, @mariadb_slave_capability = 4, @master_binlog_checksum = @@global.binlog_checksum";
const NATIVE_PASSWORD: &[u8] = b"mysql_native_password\0";
const NONCE_BYTES: usize = 20;
const UTF8MB4: u8 = 45;
/// The flag that ends the dump at the end of the log.
const DUMP_NON_BLOCK: u16 = 1;
/// The server ends other dumps with the same server ID, unless that is 0.
const NO_SERVER_ID: u32 = 0;
const PAYLOAD_BYTES_MAX: u32 = 0xFF_FFFF;
const REPLY_AUTH_SWITCH: u8 = 0xFE;
const REPLY_ERROR: u8 = 0xFF;

/// A request for the binary log from `offset` in `file`.
pub(super) struct DumpRequest {
    /// The address and account of a working connection.
    pub(super) login: Opts,
    /// The server's socket. It takes the place of TLS, because it satisfies `require_secure_transport` too.
    pub(super) socket: PathBuf,
    pub(super) file: String,
    pub(super) offset: u32,
}

impl DumpRequest {
    /// Returns when the server has begun the dump.
    pub(super) async fn send(&self, until: Instant) -> io::Result<()> {
        timeout_at(until, self.connect_and_send()).await?
    }

    async fn connect_and_send(&self) -> io::Result<()> {
        let login = &self.login;
        match (login.socket(), login.ssl_opts()) {
            (Some(socket), _) => self.send_on(UnixStream::connect(socket).await?).await,
            (None, Some(_)) => self.send_on(UnixStream::connect(&self.socket).await?).await,
            (None, None) => {
                self.send_on(TcpStream::connect((login.ip_or_hostname(), login.tcp_port())).await?).await
            }
        }
    }

    async fn send_on(&self, stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
        let mut session = Session { stream, sequence: 0 };
        session.log_in(self.login.user().unwrap_or_default(), self.login.pass().unwrap_or_default()).await?;
        session.command(Command::COM_QUERY, SESSION.as_bytes()).await?;
        session.read().await?;
        let mut arguments = self.offset.to_le_bytes().to_vec();
        arguments.extend(DUMP_NON_BLOCK.to_le_bytes());
        arguments.extend(NO_SERVER_ID.to_le_bytes());
        arguments.extend(self.file.as_bytes());
        session.command(Command::COM_BINLOG_DUMP, &arguments).await?;
        // A dump thread ends, and flushes its output, only after an event on a semi-sync socket. This is such an event.
        session.stream.shutdown().await?;
        session.read().await.map(drop)
    }
}

struct Session<S> {
    stream: S,
    sequence: u8,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Session<S> {
    async fn log_in(&mut self, user: &str, password: &str) -> io::Result<()> {
        let greeting = self.read().await?;
        let nonce =
            nonce_of(&greeting).ok_or_else(|| io::Error::other("the server's greeting is too short"))?;
        let capabilities = CapabilityFlags::CLIENT_PROTOCOL_41
            | CapabilityFlags::CLIENT_SECURE_CONNECTION
            | CapabilityFlags::CLIENT_PLUGIN_AUTH;
        let proof = scramble(password, &nonce);
        let mut response = capabilities.bits().to_le_bytes().to_vec();
        response.extend(PAYLOAD_BYTES_MAX.to_le_bytes());
        response.push(UTF8MB4);
        // Reserved bytes.
        response.extend([0; 23]);
        response.extend(user.as_bytes());
        response.push(0);
        response.push(proof.len() as u8);
        response.extend(proof);
        response.extend(NATIVE_PASSWORD);
        self.write(&response).await?;

        let reply = self.read().await?;
        let [REPLY_AUTH_SWITCH, switch @ ..] = reply.as_slice() else { return Ok(()) };
        let nonce = switch.strip_prefix(NATIVE_PASSWORD).and_then(|rest| rest.get(..NONCE_BYTES));
        let nonce = nonce.ok_or_else(|| {
            io::Error::other("mysql.admin uses neither mysql_native_password nor unix_socket")
        })?;
        self.write(&scramble(password, nonce)).await?;
        self.read().await.map(drop)
    }

    async fn command(&mut self, command: Command, arguments: &[u8]) -> io::Result<()> {
        self.sequence = 0;
        self.write(&[&[command as u8], arguments].concat()).await
    }

    async fn write(&mut self, payload: &[u8]) -> io::Result<()> {
        let [low, middle, high, ..] = payload.len().to_le_bytes();
        self.stream.write_all(&[&[low, middle, high, self.sequence], payload].concat()).await
    }

    /// Reads a packet, and turns an error packet into an error.
    async fn read(&mut self) -> io::Result<Vec<u8>> {
        let header = self.stream.read_u32_le().await?;
        let [.., sequence] = header.to_le_bytes();
        self.sequence = sequence.wrapping_add(1);
        let mut payload = vec![0; (header & PAYLOAD_BYTES_MAX) as usize];
        self.stream.read_exact(&mut payload).await?;
        if let [REPLY_ERROR, low, high, message @ ..] = payload.as_slice() {
            let code = u16::from_le_bytes([*low, *high]);
            return Err(io::Error::other(format!("error {code}: {}", String::from_utf8_lossy(message))));
        }
        Ok(payload)
    }
}

/// The nonce has two parts, at fixed offsets after the server's version.
fn nonce_of(greeting: &[u8]) -> Option<Vec<u8>> {
    let rest = greeting.splitn(2, |byte| *byte == 0).nth(1)?;
    Some([rest.get(4..12)?, rest.get(31..43)?].concat())
}

/// Computes the proof of `mysql_native_password`.
fn scramble(password: &str, nonce: &[u8]) -> Vec<u8> {
    if password.is_empty() {
        return Vec::new();
    }
    let hash = Sha1::digest(password);
    let mask = Sha1::new().chain_update(nonce).chain_update(Sha1::digest(hash)).finalize();
    hash.iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect()
}
