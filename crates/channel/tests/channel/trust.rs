//! Mutual authentication.

use crate::fixture::{LONG, OwnCa, client, echo, free_addr, identity, provider, serve};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use xenon_channel::{
    BindError, ChannelError, Client, ClientOptions, Guest, Handler, HandlerFuture, Identity, IdentityError,
    Incoming, Limits, Outgoing, Server, ServerState, secret_digest,
};

#[tokio::test]
async fn both_sides_report_secret_mismatch() {
    let ours = free_addr("127.0.102.1");
    let theirs = free_addr("127.0.102.2");
    let non_member = |name: &str| Identity::from_secret(b"another secret", name).unwrap();
    let server = serve(ours, echo);
    let other = non_member(&theirs.to_string());
    let _theirs = Server::bind(theirs, &other, Limits::default(), Arc::new(echo)).unwrap();

    let from_there = Client::new(non_member("a:1"), ClientOptions::default());
    let error = from_there.call::<_, ()>(&ours.to_string(), "/", &(), LONG).await.unwrap_err();
    assert_eq!(error, ChannelError::WrongSecret { peer: ours.to_string() });
    let text = error.to_string();
    assert!(text.contains("does not share this cluster's secret"), "{text}");
    assert!(!text.contains("another secret"), "{text}");

    let error = client("a:1").call::<_, ()>(&theirs.to_string(), "/", &(), LONG).await.unwrap_err();
    assert_eq!(error, ChannelError::WrongSecret { peer: theirs.to_string() });

    // The server records the failed handshake too.
    tokio::time::timeout(LONG, async {
        while server.state().untrusted == 0 {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
    })
    .await
    .unwrap();
    assert_eq!(server.state(), ServerState { untrusted: 1, ..ServerState::default() });
}

#[tokio::test]
async fn reports_name_of_wrong_peer() {
    let addr = free_addr("127.0.102.3");
    let elsewhere = identity("127.0.102.3:1");
    let _server = Server::bind(addr, &elsewhere, Limits::default(), Arc::new(echo)).unwrap();
    let error = client("a:1").call::<_, ()>(&addr.to_string(), "/", &(), LONG).await.unwrap_err();
    let ChannelError::WrongPeer { presented, .. } = &error else { panic!("{error:?}") };
    assert_eq!(presented, "127.0.102.3:1");
}

#[tokio::test]
async fn a_client_that_the_server_alone_refuses_learns_why() {
    let (ours, theirs) = (OwnCa::new(), OwnCa::new());
    let addr = free_addr("127.0.102.4");
    let server = ours.identity(&ours.issue("server", &["127.0.102.4"]), addr);
    let _server = Server::bind(addr, &server, Limits::default(), Arc::new(echo)).unwrap();

    // This client trusts both CAs, the server only its own: the refusal comes after the client's side is done.
    let both = ours.dir.path().join("both.pem");
    let pem = std::fs::read_to_string(&ours.ca).unwrap() + &std::fs::read_to_string(&theirs.ca).unwrap();
    std::fs::write(&both, pem).unwrap();
    let issued = theirs.issue("client", &["127.0.0.1"]);
    let identity = Identity::from_files(&both, &issued.cert, &issued.key, "cli").unwrap();
    let client = Client::new(identity, ClientOptions::default());
    for _ in 0..20 {
        let error =
            client.call::<_, ()>(&addr.to_string(), "/", &[0; 5000].as_slice(), LONG).await.unwrap_err();
        let ChannelError::Untrusted { reason, .. } = &error else { panic!("{error:?}") };
        assert!(reason.contains("does not accept this host's certificate"), "{reason}");
    }
}

#[tokio::test]
async fn rejects_client_without_certificate() {
    let ca = OwnCa::new();
    let addr = free_addr("127.0.102.5");
    let server = ca.identity(&ca.issue("server", &["127.0.102.5"]), addr);
    let _server = Server::bind(addr, &server, Limits::default(), Arc::new(echo)).unwrap();
    for versions in [&[&rustls::version::TLS13], &[&rustls::version::TLS12]] {
        let mut roots = RootCertStore::empty();
        let pem = std::fs::read(&ca.ca).unwrap();
        roots.add(rustls::pki_types::pem::PemObject::from_pem_slice(&pem).unwrap()).unwrap();
        let config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(versions)
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let tcp = TcpStream::connect(addr).await.unwrap();
        let connected = TlsConnector::from(Arc::new(config)).connect(ServerName::from(addr.ip()), tcp).await;
        // With TLS 1.3 the client's side is done before the server has looked.
        if let Ok(mut stream) = connected {
            let _ = stream.write_all(b"POST / HTTP/1.1\r\nContent-Length: 0\r\n\r\n").await;
            let mut answer = Vec::new();
            stream.read_to_end(&mut answer).await.unwrap_err();
            assert!(answer.is_empty());
        }
    }
}

#[tokio::test]
async fn a_peer_that_speaks_no_tls_is_a_protocol_error() {
    let listener = tokio::net::TcpListener::bind("127.0.102.6:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            stream.write_all(b"J\0\0\0\x0a9.7.4\0 this is a database\0").await.unwrap();
            let mut rest = Vec::new();
            let _ = stream.read_to_end(&mut rest).await;
        }
    });
    let error = client("a:1").call::<_, ()>(&addr.to_string(), "/", &(), LONG).await.unwrap_err();
    assert!(matches!(error, ChannelError::Protocol { .. }), "{error:?}");
}

#[test]
fn identities_need_a_secret_and_a_name() {
    assert_eq!(Identity::from_secret(b"", "a:1").unwrap_err(), IdentityError::EmptySecret);
    for bad in ["", "db1", "db 1:8801", "db1:x", "a\n:1"] {
        let error = Identity::from_secret(b"s", bad).unwrap_err();
        assert!(matches!(error, IdentityError::BadName { .. }), "{bad:?}: {error:?}");
    }
    let shown = format!("{:?}", Identity::from_secret(b"hush", "a:1").unwrap());
    assert!(shown.contains("a:1") && !shown.contains("hush"), "{shown}");
    let long = format!("{}:8801", "h".repeat(250));
    assert_eq!(Identity::from_secret(b"s", &long).unwrap().name(), long);
}

#[tokio::test]
async fn an_address_that_cannot_be_listened_on_is_explained() {
    let addr = free_addr("127.0.102.7");
    let _server = serve(addr, echo);
    let bind = |addr| Server::bind(addr, &identity("a:1"), Limits::default(), Arc::new(echo)).unwrap_err();
    assert_eq!(bind(addr), BindError::AddressInUse { addr });
    assert!(bind(addr).to_string().contains("ss -ltnp"));
    let foreign = "192.0.2.1:8801".parse().unwrap();
    assert_eq!(bind(foreign), BindError::AddressNotHere { addr: foreign });
}

#[test]
fn a_server_without_a_runtime_is_an_error_not_a_panic() {
    let addr = free_addr("127.0.102.8");
    let error = Server::bind(addr, &identity(addr), Limits::default(), Arc::new(echo)).unwrap_err();
    assert_eq!(error, BindError::NoRuntime);
}

#[tokio::test]
async fn a_former_secret_is_accepted_until_it_is_dropped() {
    let addr = free_addr("127.0.102.9");
    let node = |accepted: &[&[u8]]| Identity::from_secrets(b"new", accepted, &addr.to_string()).unwrap();
    let server = Server::bind(addr, &node(&[b"old"]), Limits::default(), Arc::new(echo)).unwrap();
    let [old, new] = [b"old", b"new"].map(|secret| {
        Client::new(
            Identity::from_secrets(secret, &[b"old", b"new"], "a:1").unwrap(),
            ClientOptions::default(),
        )
    });
    let call = async |client: &Client| client.call::<_, u8>(&addr.to_string(), "/", &1, LONG).await;
    assert_eq!((call(&old).await, call(&new).await), (Ok(1), Ok(1)));

    server.renew(node(&[]));
    let closed = async {
        while server.state().connections != 1 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LONG, closed).await.expect("the connection with the old secret is closed");
    assert_eq!(call(&old).await, Err(ChannelError::WrongSecret { peer: addr.to_string() }));
    assert_eq!(call(&new).await, Ok(1));
}

/// Answers members with "member", and the guest of one secret with "guest".
struct WithGuest;

const GUEST_SECRET: &[u8] = b"a token of one peer";

impl Handler for WithGuest {
    fn handle(&self, _: Incoming) -> HandlerFuture<'_> {
        Box::pin(async { Outgoing::json("member").into() })
    }

    fn guest(&self, digest: &str) -> Option<Guest> {
        let handler = Arc::new(|_: Incoming| async { Outgoing::json("guest") });
        let is_known = digest == secret_digest(GUEST_SECRET) || digest == secret_digest(b"overheard");
        is_known.then(|| Guest { secret: GUEST_SECRET.to_vec(), handler })
    }
}

#[tokio::test]
async fn a_guest_reaches_only_its_own_handler() {
    let call = async |identity: Identity, addr: SocketAddr| {
        let client = Client::new(identity, ClientOptions::default());
        client.call::<_, String>(&addr.to_string(), "/", &(), LONG).await
    };
    let guest = |secret: &[u8]| Identity::of_guest(secret).unwrap();
    let with_secret = free_addr("127.0.102.21");
    let _server = serve(with_secret, WithGuest);
    assert_eq!(call(identity("a:1"), with_secret).await.unwrap(), "member");

    let with_ca = free_addr("127.0.102.22");
    let ca = OwnCa::new();
    let files = ca.issue("node", &["127.0.102.22"]);
    let own = Identity::from_files(&ca.ca, &files.cert, &files.key, &with_ca.to_string()).unwrap();
    let _other = Server::bind(with_ca, &own, Limits::default(), Arc::new(WithGuest)).unwrap();

    for addr in [with_secret, with_ca] {
        assert_eq!(call(guest(GUEST_SECRET), addr).await.unwrap(), "guest");
        assert!(call(guest(b"unknown"), addr).await.is_err());
        // A digest that the server knows does not replace the secret.
        assert!(call(guest(b"overheard"), addr).await.unwrap_err().is_distrust());
        let as_member = Identity::from_secret(GUEST_SECRET, "a:1").unwrap();
        assert!(call(as_member, addr).await.unwrap_err().is_distrust());
    }
}
