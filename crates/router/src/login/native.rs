//! mysql_native_password. A client sends `SHA1(password) XOR SHA1(nonce, stored hash)`. With the stored hash the port
//! computes `SHA1(password)` as the server does, so the client needs no other method to get a movable session.

use super::backend::{connect, prove, read_greeting};
use super::credentials::{Challenge, Secret};
use super::handshake::Handshake;
use super::origin::Source;
use crate::link::Link;
use crate::routes::Target;
use crate::server::{Answer, Failure, Server, hex};
use mysql_common::constants::CapabilityFlags;
use sha1::{Digest as _, Sha1};
use sha2::{Digest as _, Sha256};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::time::timeout;
use zeroize::Zeroizing;

/// The longest delay of a login by the agent's own server, which may hang while the primary works.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The agent's account on its own server. Clones share the password.
#[derive(Clone)]
pub struct AgentAccount {
    target: Target,
    socket: Option<PathBuf>,
    user: String,
    secret: watch::Sender<Secret>,
}

impl AgentAccount {
    /// Describes an account that may read `mysql.user`. A socket takes precedence over host and port.
    pub fn new(host: &str, port: u16, socket: Option<PathBuf>, user: &str, password: &str) -> AgentAccount {
        let target = Target::new(host.to_owned(), port);
        let secret = watch::Sender::new(Secret::password(password.as_bytes()));
        AgentAccount { target, socket, user: user.to_owned(), secret }
    }

    /// Changes the password of later logins.
    pub fn set_password(&self, password: &str) {
        self.secret.send_replace(Secret::password(password.as_bytes()));
    }

    /// Lists the user variables of a thread on the agent's own MySQL server. Returns `None` if it cannot.
    pub async fn user_variables(&self, thread: u32) -> Option<Vec<String>> {
        let sql = format!(
            "SELECT variable_name FROM performance_schema.threads LEFT JOIN performance_schema.user_variables_by_thread \
             USING (thread_id) WHERE processlist_id = {thread} LIMIT 1000"
        );
        let answer = timeout(LOOKUP_TIMEOUT, Box::pin(self.query(&sql))).await.ok()?.ok()?;
        answer.names().ok().filter(|_| !answer.rows.is_empty())
    }

    async fn stored_hashes(&self, user: &[u8]) -> Result<Answer, Failure> {
        self.query(&format!("SELECT authentication_string FROM mysql.user WHERE user = X'{}'", hex(user)))
            .await
    }

    async fn query(&self, sql: &str) -> Result<Answer, Failure> {
        let mut server = self.log_in().await?;
        let answer = server.query(sql).await;
        server.quit().await;
        answer
    }

    pub(crate) async fn log_in(&self) -> Result<Server, Failure> {
        let mut handshake = Handshake::own(&self.user);
        handshake.capabilities |= CapabilityFlags::CLIENT_SSL;
        let server = match &self.socket {
            Some(path) => {
                let link = Link::new(Box::new(UnixStream::connect(path).await?));
                let server = read_greeting(link, &self.target, Ipv4Addr::LOCALHOST.into()).await?;
                if super::old_tls::may_use_yassl(&server.greeting.version) {
                    handshake.capabilities.remove(CapabilityFlags::CLIENT_SSL);
                }
                server
            }
            None => connect(&self.target, Source::default()).await?,
        };
        let secret = self.secret.borrow().clone();
        prove(server, handshake, &secret).await
    }
}

fn mask(value: &[u8; 20], nonce: &[u8], stored: &[u8]) -> [u8; 20] {
    let mask = Sha1::new().chain_update(nonce).chain_update(stored).finalize();
    std::array::from_fn(|index| value[index] ^ mask[index])
}

pub(super) fn proof(sha1: &[u8; 20], nonce: &[u8]) -> [u8; 20] {
    mask(sha1, nonce, &Sha1::digest(sha1))
}

/// Derives the secret of a client that the server has just accepted.
pub(super) async fn derive(
    server: &mut Server,
    agent: Option<&AgentAccount>,
    user: &[u8],
    challenge: &Challenge,
) -> Result<Option<Secret>, Failure> {
    if let Some(agent) = agent
        && !server.greeting.behaviour().shows_own_hash
    {
        return Ok(derive_by_agent(agent, user, challenge).await);
    }
    match server.query("SHOW CREATE USER CURRENT_USER()").await {
        Err(refusal @ Failure::Refused(_)) if !refusal.is_temporary() => Ok(None),
        answer => Ok(matching_secret(&answer?, challenge)),
    }
}

/// Derives a client's secret from the hashes on the agent's own server.
pub(super) async fn derive_by_agent(
    agent: &AgentAccount,
    user: &[u8],
    challenge: &Challenge,
) -> Option<Secret> {
    let hashes = timeout(LOOKUP_TIMEOUT, Box::pin(agent.stored_hashes(user))).await.ok()?.ok()?;
    matching_secret(&hashes, challenge)
}

fn matching_secret(hashes: &Answer, challenge: &Challenge) -> Option<Secret> {
    let candidate = |text: &[u8]| {
        let byte = |digits| u8::from_str_radix(str::from_utf8(digits).ok()?, 16).ok();
        let stored: Vec<u8> = text.get(..40)?.chunks(2).map(byte).collect::<Option<_>>()?;
        let sha1 = mask(challenge.proof.as_ref()?.first_chunk()?, &challenge.nonce, &stored);
        Some(Secret::Sha1(Zeroizing::new(sha1))).filter(|secret| secret.matches_challenge(challenge))
    };
    hashes.rows.iter().flat_map(|row| row[..].split(|byte| *byte == b'*')).find_map(candidate)
}

/// Returns the message with which MariaDB 11.4 vouches for a self-signed certificate at the end of a login.
pub(super) fn certificate_proof(secret: &Secret, nonce: &[u8], fingerprint: &[u8]) -> Vec<u8> {
    let stored = match secret {
        Secret::Password(password) => Sha1::digest(Sha1::digest(password)),
        Secret::Sha1(sha1) => Sha1::digest(sha1),
    };
    let digest = Sha256::new().chain_update(stored).chain_update(nonce).chain_update(fingerprint).finalize();
    [&[1], hex(&digest).as_bytes()].concat()
}
