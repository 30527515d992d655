//! Connects to a server, and logs in without the client's help.

use super::credentials::{Credential, Secret};
use super::handshake::{FIXED_PART, Greeting, Handshake, auth_switch};
use super::old_tls;
use super::origin::{Source, proxy_header};
use super::{CLEAR_TEXT, KEY_WANTED, PACKET_MAX, PASSWORD_WANTED, PROOF_ACCEPTED, UNKNOWN_METHOD};
use crate::link::Link;
use crate::reply::{ERR, OK};
use crate::routes::Target;
use crate::server::{Failure, MALFORMED, Server, with_deadline};
use crate::{listener, tls};
use mysql_common::constants::CapabilityFlags as Flags;
use mysql_common::crypto;
use rustls::pki_types::ServerName;
use std::io;
use std::net::{IpAddr, SocketAddr};
use tokio::net::{TcpSocket, TcpStream, lookup_host};
use tokio_rustls::TlsConnector;
use zeroize::Zeroizing;

/// The longest password, with its terminator, that a 2048-bit key can encrypt.
const ENCRYPTED_MAX: usize = 214;
const OTHER_METHOD: Failure = Failure::Unsupported("the account needs another authentication method");

/// Connects and reads the greeting.
pub(crate) async fn connect(target: &Target, source: Source) -> Result<Server, Failure> {
    with_deadline(async {
        let mut server = open(target, source).await?;
        if old_tls::is_too_old(&server.greeting, &server.target).await? {
            server.greeting.capabilities.remove(Flags::CLIENT_SSL);
        }
        Ok(server)
    })
    .await
}

pub(super) async fn open(target: &Target, source: Source) -> Result<Server, Failure> {
    let stream = open_socket(target, source.instead_of_loopback).await?;
    listener::set_tcp_options(&stream);
    let node_address = stream.local_addr()?.ip();
    let mut link = Link::new(Box::new(stream));
    if let Some(origin) = source.proxied {
        link.put(proxy_header(origin.client, origin.port).as_bytes());
        link.flush().await?;
    }
    read_greeting(link, target, node_address).await
}

async fn open_socket(target: &Target, instead_of_loopback: Option<IpAddr>) -> io::Result<TcpStream> {
    let mut addresses: Vec<_> = target.addresses.iter().map(|ip| SocketAddr::new(*ip, target.port)).collect();
    if addresses.is_empty() {
        addresses.extend(lookup_host((target.host.as_str(), target.port)).await?);
    }
    if let Some(own) = instead_of_loopback
        && let Some(server) =
            addresses.iter().find(|it| it.ip().is_loopback() && it.is_ipv4() == own.is_ipv4())
    {
        let socket = if own.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.bind(SocketAddr::new(own, 0))?;
        return socket.connect(*server).await;
    }
    TcpStream::connect(addresses.as_slice()).await
}

pub(super) async fn read_greeting(
    mut link: Link,
    target: &Target,
    node_address: IpAddr,
) -> Result<Server, Failure> {
    let content = link.take_payload(PACKET_MAX).await?;
    if content.first() == Some(&ERR) {
        return Err(Failure::Refused(content.to_vec()));
    }
    let greeting = Greeting::parse(&content).ok_or(MALFORMED)?;
    Ok(Server { link, target: target.clone(), greeting, capabilities: Flags::empty(), node_address })
}

/// Sends the handshake response, over TLS if both the client and the server use it.
pub(super) async fn respond(mut server: Server, mut handshake: Handshake) -> Result<Server, Failure> {
    let offered = server.greeting.capabilities;
    if handshake.capabilities.difference(offered).contains(Flags::CLIENT_DEPRECATE_EOF)
        || handshake.mariadb_capabilities & !server.greeting.mariadb_capabilities != 0
    {
        return Err(Failure::Unsupported("the server lacks a capability that the client uses"));
    }
    handshake.capabilities = (handshake.capabilities | Flags::CLIENT_SESSION_TRACK) & offered;
    server.capabilities = handshake.capabilities;
    let response = Zeroizing::new(handshake.serialize());
    if server.is_encrypted() {
        server.link.send(&response[..FIXED_PART]).await?;
        let name = ServerName::try_from(server.target.host.clone())
            .map_err(|_| Failure::Unsupported("the server's name is not valid for TLS"))?;
        let connecting = TlsConnector::from(tls::client()).connect(name, server.link.into_stream());
        server.link = Link::new(Box::new(Box::pin(connecting).await?));
    }
    server.link.put_payload(if server.is_encrypted() { 2 } else { 1 }, &response);
    server.link.flush().await?;
    Ok(server)
}

/// Logs a session in on another server. The schema is selected later, because it may need a role.
pub(crate) async fn log_in(
    target: &Target,
    source: Source,
    handshake: &Handshake,
    credential: &Credential,
) -> Result<Server, Failure> {
    credential.attempt(Box::pin(log_in_with(target, source, handshake, &credential.secret))).await
}

/// Logs a session in on a server that is being promoted.
pub(crate) async fn log_in_early(
    target: &Target,
    source: Source,
    handshake: &Handshake,
    credential: &Credential,
) -> Result<Server, Failure> {
    credential
        .attempt_early(target.term, Box::pin(log_in_with(target, source, handshake, &credential.secret)))
        .await
}

/// Opens a session of the port itself.
pub(crate) async fn log_in_as(
    target: &Target,
    source: Source,
    user: &str,
    password: &str,
) -> Result<Server, Failure> {
    let mut handshake = Handshake::own(user);
    handshake.capabilities |= Flags::CLIENT_SSL;
    log_in_with(target, source, &handshake, &Secret::password(password.as_bytes())).await
}

async fn log_in_with(
    target: &Target,
    source: Source,
    handshake: &Handshake,
    secret: &Secret,
) -> Result<Server, Failure> {
    let server = connect(target, source).await?;
    with_deadline(prove(server, handshake.clone(), secret)).await
}

/// Ends a connection that no client has used. A server counts dropped handshakes against `max_connect_errors` and would
/// block this node, so the handshake is completed as a failing login.
pub(crate) async fn abandon(server: Server) {
    let secret = Secret::password(&[]);
    let _ = with_deadline(Box::pin(prove(server, Handshake::own("xenon_no_client"), &secret))).await;
}

pub(super) async fn prove(
    server: Server,
    mut handshake: Handshake,
    secret: &Secret,
) -> Result<Server, Failure> {
    handshake.capabilities.remove(Flags::CLIENT_CONNECT_WITH_DB);
    Ok(prove_with_schema(server, handshake, secret).await?.0)
}

/// Also returns the server's OK packet.
pub(super) async fn prove_with_schema(
    server: Server,
    mut handshake: Handshake,
    secret: &Secret,
) -> Result<(Server, Vec<u8>), Failure> {
    let mut nonce = server.greeting.nonce.clone();
    handshake.capabilities.insert(Flags::CLIENT_PLUGIN_AUTH);
    (handshake.method, handshake.proof) = match secret.proof(&server.greeting.method, &nonce) {
        Some(proof) => (server.greeting.method.clone(), proof),
        None => (UNKNOWN_METHOD.to_vec(), Vec::new()),
    };
    let mut server = respond(server, handshake).await?;
    loop {
        match &*server.link.take_payload(PACKET_MAX).await? {
            ok @ [OK, ..] => return Ok((server, ok.to_vec())),
            error @ [ERR, ..] => return Err(Failure::Refused(error.to_vec())),
            PROOF_ACCEPTED => {}
            PASSWORD_WANTED => send_password(&mut server, secret, &nonce).await?,
            content => {
                let (method, next) = auth_switch(content).ok_or(OTHER_METHOD)?;
                nonce = next.to_vec();
                if CLEAR_TEXT.contains(&method) && server.is_encrypted() {
                    send_password(&mut server, secret, &nonce).await?;
                } else {
                    server.link.send(&secret.proof(method, &nonce).ok_or(OTHER_METHOD)?).await?;
                }
            }
        }
    }
}

/// Sends the password over TLS, or encrypted with the server's public key.
pub(super) async fn send_password(server: &mut Server, secret: &Secret, nonce: &[u8]) -> Result<(), Failure> {
    let Secret::Password(password) = secret else { return Err(OTHER_METHOD) };
    let mut password = Zeroizing::new([&password[..], &[0]].concat());
    if server.is_encrypted() {
        return Ok(server.link.send(&password).await?);
    }
    if password.len() > ENCRYPTED_MAX {
        return Err(Failure::Unsupported("the password is too long for a connection without TLS"));
    }
    server.link.send(KEY_WANTED).await?;
    match &*server.link.take_payload(PACKET_MAX).await? {
        [1, key @ ..] if key.starts_with(b"-----BEGIN") => {
            password.iter_mut().zip(nonce.iter().cycle()).for_each(|(byte, mix)| *byte ^= mix);
            Ok(server.link.send(&crypto::encrypt(&password, key)).await?)
        }
        error @ [ERR, ..] => Err(Failure::Refused(error.to_vec())),
        _ => Err(MALFORMED),
    }
}
