//! Relays the login between a client and its first server.

use super::backend::{prove_with_schema, respond, send_password};
use super::credentials::{Challenge, Credential, Secret};
use super::handshake::{Greeting, Handshake, auth_switch};
use super::{
    CACHING_SHA2, CLEAR_TEXT, KEY_WANTED, NATIVE, PACKET_MAX, PASSWORD_WANTED, PROOF_ACCEPTED, native,
};
use crate::link::Link;
use crate::listener::Shared;
use crate::reply::{ERR, OK, OkPacket, Tracking};
use crate::server::{Failure, MALFORMED, Server};
use crate::tls::Tls;
use mysql_common::constants::CapabilityFlags as Flags;
use std::io;
use std::sync::Arc;
use tokio::task::spawn_blocking;
use tokio_rustls::TlsAcceptor;
use zeroize::Zeroizing;

/// Drivers that, by default, fail when they are asked for the password without TLS. The port asks them only if the server
/// does, although their sessions then cannot move.
const DRIVERS_WITHOUT_KEY_RETRIEVAL: [&str; 7] = [
    "libmysql",
    "pymysql",
    "MySQL Connector/J",
    "MariaDB Connector/J",
    "MariaDB connector/Node",
    "MySqlConnector",
    "mysql-connector-net",
];

fn refuses_key_retrieval(handshake: &Handshake) -> bool {
    match handshake.driver().unwrap_or_default() {
        // Older versions of mysql2 fetch the key.
        b"Node-MySQL-2" => handshake.driver_version().is_none_or(|version| version >= (3, 26)),
        driver => {
            DRIVERS_WITHOUT_KEY_RETRIEVAL.iter().any(|name| driver.eq_ignore_ascii_case(name.as_bytes()))
        }
    }
}

/// Sends the server's greeting with the port's connection id, and reads the client's response.
pub(crate) async fn greet(
    mut client: Link,
    mut greeting: Greeting,
    id: u32,
    tls: Option<&Tls>,
) -> io::Result<(Link, Handshake)> {
    let tls = tls.filter(|tls| tls.is_configured || greeting.capabilities.contains(Flags::CLIENT_SSL));
    greeting.capabilities.set(Flags::CLIENT_SSL, tls.is_some());
    greeting.id = id;
    client.send(&greeting.serialize()).await?;
    let mut response = client.take_payload(PACKET_MAX).await?;
    let flags = response.first_chunk().map_or(0, |four| u32::from_le_bytes(*four));
    let is_encrypted = Flags::from_bits_retain(flags).contains(Flags::CLIENT_SSL);
    if is_encrypted {
        let tls = tls.ok_or_else(|| io::Error::other("TLS was not offered"))?;
        let accepting = TlsAcceptor::from(Arc::clone(&tls.config)).accept(client.into_stream());
        client = Link::new(Box::new(Box::pin(accepting).await?));
        response = client.take_payload(PACKET_MAX).await?;
    }
    let mut handshake =
        Handshake::parse(&response).ok_or_else(|| io::Error::other("a malformed handshake"))?;
    let knows_mariadb = !handshake.capabilities.contains(Flags::CLIENT_LONG_PASSWORD);
    handshake.mariadb_capabilities &= if knows_mariadb { greeting.mariadb_capabilities } else { 0 };
    handshake.capabilities &= greeting.capabilities;
    handshake.capabilities.set(Flags::CLIENT_SSL, is_encrypted);
    Ok((client, handshake))
}

pub(crate) struct Authenticated {
    pub(crate) server: Server,
    /// `None` if the login cannot be repeated.
    pub(crate) credential: Option<Arc<Credential>>,
    /// The OK packet that the client still waits for.
    pub(crate) ok: Vec<u8>,
}

/// A client's login. It can outlast a server that closes meanwhile, because the client gets its OK packet last.
pub(crate) struct ClientLogin {
    shared: Arc<Shared>,
    handshake: Handshake,
    tls: Option<Tls>,
    challenge: Challenge,
    secret: Option<Secret>,
    /// The port has answered the client's proof of caching_sha2_password.
    is_proof_answered: bool,
}

impl ClientLogin {
    /// `handshake` is the client's response to `greeting`.
    pub(crate) fn new(
        shared: Arc<Shared>,
        greeting: &Greeting,
        handshake: Handshake,
        tls: Option<Tls>,
    ) -> Self {
        let challenge = Challenge {
            method: handshake.method.clone(),
            nonce: greeting.nonce.clone(),
            proof: Some(handshake.proof.clone().into()),
        };
        Self { shared, handshake, tls, challenge, secret: None, is_proof_answered: false }
    }

    /// Logs in at the server that has greeted the client, or at any server after [`Self::prepare_repetition`].
    pub(crate) async fn attempt(
        &mut self,
        client: &mut Link,
        server: Server,
    ) -> Result<Authenticated, Failure> {
        let Some(secret) = &self.secret else { return self.relay(client, server).await };
        let (server, ok) = prove_with_schema(server, self.handshake.clone(), secret).await?;
        let has_proof = self.challenge.proof.as_ref().is_some_and(|proof| !proof.is_empty());
        if self.challenge.method == CACHING_SHA2 && has_proof && !self.is_proof_answered {
            self.is_proof_answered = true;
            client.send(PROOF_ACCEPTED).await?;
        }
        self.accept(server, &ok)
    }

    /// Returns whether the port has the secret that the client has proved. Drivers do not answer a second challenge.
    pub(crate) async fn prepare_repetition(&mut self) -> bool {
        let Self { shared, handshake, challenge, secret, .. } = self;
        if secret.is_none() {
            *secret = shared.credentials.find(&handshake.user, challenge);
        }
        if secret.is_none()
            && challenge.method == NATIVE
            && let Some(agent) = &shared.options.agent_account
        {
            *secret = native::derive_by_agent(agent, &handshake.user, challenge).await;
        }
        secret.is_some()
    }

    /// Lets the server authenticate the client, by any method.
    async fn relay(&mut self, client: &mut Link, server: Server) -> Result<Authenticated, Failure> {
        let Self { shared, handshake, challenge, secret, is_proof_answered, .. } = self;
        let loses_tls = handshake.is_encrypted() && !server.greeting.capabilities.contains(Flags::CLIENT_SSL);
        let check_method =
            |method: &[u8]| match loses_tls && (CLEAR_TEXT.contains(&method) || method == b"dialog") {
                true => Err(Failure::Unsupported("this authentication method needs TLS on the server")),
                false => Ok(()),
            };
        check_method(&challenge.method)?;
        let mut server = respond(server, handshake.clone()).await?;
        // Some drivers send their first commands without waiting for the OK. A command has the sequence number 0.
        let mut sent_command = false;
        let ok = loop {
            let content = tokio::select! {
                biased;
                content = server.link.take_payload(PACKET_MAX) => content?,
                head = client.next(), if !sent_command => {
                    sent_command = head?.number == 0;
                    if !sent_command {
                        let content = client.take_payload(PACKET_MAX).await?;
                        challenge.proof.get_or_insert_with(|| content.to_vec().into());
                        server.link.send(&content).await?;
                    }
                    continue;
                }
            };
            match &*content {
                [OK, ..] => break content,
                [ERR, ..] => return Err(Failure::Refused(content.to_vec())),
                PROOF_ACCEPTED | PASSWORD_WANTED if challenge.method == CACHING_SHA2 => {
                    let asking = (content == PASSWORD_WANTED).then_some(&mut server);
                    *is_proof_answered = true;
                    *secret = caching_sha2(shared, client, asking, handshake, challenge).await?;
                }
                _ => {
                    if let Some((method, nonce)) = auth_switch(&content) {
                        check_method(method)?;
                        *challenge =
                            Challenge { method: method.to_vec(), nonce: nonce.to_vec(), proof: None };
                    }
                    client.send(&content).await?;
                }
            }
        };
        if secret.is_none() {
            *secret = secret_from_proof(shared, &mut server, &handshake.user, challenge).await?;
        }
        self.accept(server, &ok)
    }

    fn accept(&self, server: Server, ok: &[u8]) -> Result<Authenticated, Failure> {
        let Self { shared, handshake, tls, challenge, secret, .. } = self;
        let mut ok = OkPacket::parse(ok).ok_or(MALFORMED)?;
        let voucher;
        if let ([1, ..], Some(secret), Some(tls)) = (ok.message, secret, tls) {
            voucher = native::certificate_proof(secret, &challenge.nonce, &tls.fingerprint);
            ok.message = &voucher;
        }
        let tracks = handshake.capabilities.contains(Flags::CLIENT_SESSION_TRACK);
        let ok = ok.for_client(if tracks { Tracking::All } else { Tracking::Nothing });
        let credential = secret.clone().map(|secret| shared.credentials.keep(&handshake.user, secret));
        Ok(Authenticated { server, credential, ok })
    }
}

async fn secret_from_proof(
    shared: &Shared,
    server: &mut Server,
    user: &[u8],
    challenge: &Challenge,
) -> Result<Option<Secret>, Failure> {
    let Some(proof) = &challenge.proof else { return Ok(None) };
    match (&challenge.method[..], &proof[..]) {
        (NATIVE | CACHING_SHA2, [] | [0]) => Ok(Some(Secret::password(&[]))),
        (NATIVE, _) => match shared.credentials.find(user, challenge) {
            None => native::derive(server, shared.options.agent_account.as_ref(), user, challenge).await,
            known => Ok(known),
        },
        (method, _) => {
            Ok((CLEAR_TEXT.contains(&method) && server.is_encrypted()).then(|| Secret::password(proof)))
        }
    }
}

/// Finishes caching_sha2_password. The next server will want the password itself, so the port asks for it even if this
/// server is content with the proof. `asking` is the server if it wants the password too.
async fn caching_sha2(
    shared: &Shared,
    client: &mut Link,
    asking: Option<&mut Server>,
    handshake: &Handshake,
    challenge: &Challenge,
) -> Result<Option<Secret>, Failure> {
    let may_fail = !handshake.is_encrypted() && refuses_key_retrieval(handshake);
    let mut secret = shared.credentials.find(&handshake.user, challenge);
    let mut answer = Zeroizing::default();
    if secret.is_some() || asking.is_none() && may_fail {
        client.send(PROOF_ACCEPTED).await?;
    } else {
        answer = ask(client, PASSWORD_WANTED).await?;
        if handshake.is_encrypted() {
            secret = Some(Secret::password(&answer));
        } else if *answer == KEY_WANTED {
            secret = Some(ask_with_key(shared, client, &challenge.nonce).await?);
        }
    }
    match (asking, &secret) {
        (Some(server), Some(secret)) => send_password(server, secret, &challenge.nonce).await?,
        // The client has its own copy of the server's public key.
        (Some(server), None) => server.link.send(&answer).await?,
        (None, _) => return Ok(secret.filter(|secret| secret.matches_challenge(challenge))),
    }
    Ok(secret)
}

async fn ask_with_key(shared: &Shared, client: &mut Link, nonce: &[u8]) -> io::Result<Secret> {
    let key = Arc::clone(&shared.key);
    let public = spawn_blocking(move || key.public().map(str::to_owned)).await?;
    let public = public.ok_or_else(|| io::Error::other("no key could be generated"))?;
    let encrypted = ask(client, &[&[1], public.as_bytes()].concat()).await?;
    let (key, nonce) = (Arc::clone(&shared.key), nonce.to_vec());
    let password = spawn_blocking(move || key.decrypt(&encrypted, &nonce)).await?;
    Ok(Secret::password(
        &password.ok_or_else(|| io::Error::other("the password was encrypted with another key"))?,
    ))
}

async fn ask(client: &mut Link, content: &[u8]) -> io::Result<Zeroizing<Vec<u8>>> {
    client.send(content).await?;
    Ok(client.take_payload(PACKET_MAX).await?.to_vec().into())
}
