//! One-way messages.

use crate::fixture::{LONG, OwnCa, client, free_addr, identity, serve};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use xenon_channel::{Bytes, Client, ClientOptions, Handler, Incoming, Limits, Link, Outgoing, Server};

const LINK: &str = "xenon-link/1";
const CONFIRM: u32 = u32::MAX;

fn message(number: u32) -> Bytes {
    Bytes::from(number.to_string())
}

fn within(link_deadline: Duration) -> ClientOptions {
    ClientOptions { link_deadline, ..ClientOptions::default() }
}

/// The messages that a server has received.
struct Inbox(UnboundedReceiver<Incoming>);

impl Inbox {
    /// The handler rejects every message, which must not close the link.
    fn new() -> (impl Handler, Inbox) {
        let (hears, inbox) = unbounded_channel();
        let handler = move |incoming: Incoming| {
            let _ = hears.send(incoming);
            std::future::ready(Outgoing::text(503, "no"))
        };
        (handler, Inbox(inbox))
    }

    async fn next(&mut self) -> Incoming {
        timeout(LONG, self.0.recv()).await.unwrap().unwrap()
    }
}

/// A raw TLS peer, and a link to it.
struct Raw {
    ca: OwnCa,
    listener: TcpListener,
    acceptor: TlsAcceptor,
    client: Client,
    link: Link,
}

impl Raw {
    async fn new(ip: &str, protocol: &str, deadline: Duration) -> Raw {
        let ca = OwnCa::new();
        let listener = TcpListener::bind((ip, 0)).await.unwrap();
        let (addr, issued) = (listener.local_addr().unwrap(), ca.issue("node", &[ip]));
        let client = Client::new(ca.identity(&issued, addr), within(deadline));
        let link = Link::spawn(client.clone(), &addr.to_string(), "/peer", 10);
        Raw { acceptor: ca.raw_acceptor_of(&issued, &[protocol]), ca, listener, client, link }
    }

    async fn accept(&self) -> TlsStream<TcpStream> {
        let (stream, _) = timeout(LONG, self.listener.accept()).await.unwrap().unwrap();
        self.acceptor.accept(stream).await.unwrap()
    }

    /// The next connection, which begins with these frames.
    async fn accept_with(&self, expected: &[&str]) -> TlsStream<TcpStream> {
        let mut stream = self.accept().await;
        expect(&mut stream, expected).await;
        stream
    }
}

/// `?` asks for a confirmation.
fn frames(texts: &[&str]) -> Vec<u8> {
    let frame = |text: &&str| match *text {
        "?" => CONFIRM.to_be_bytes().to_vec(),
        text => [&(text.len() as u32).to_be_bytes(), text.as_bytes()].concat(),
    };
    texts.iter().flat_map(frame).collect()
}

async fn expect(stream: &mut TlsStream<TcpStream>, texts: &[&str]) {
    let mut got = vec![0; frames(texts).len()];
    timeout(LONG, stream.read_exact(&mut got)).await.unwrap().unwrap();
    assert_eq!(got, frames(texts));
}

#[tokio::test]
async fn messages_arrive_in_order_on_one_connection() {
    let addr = free_addr("127.0.106.1");
    let (handler, mut inbox) = Inbox::new();
    let _server = serve(addr, handler);
    let link = Link::spawn(Client::new(identity("a:1"), within(LONG)), &addr.to_string(), "/peer", 200);
    (0..200).for_each(|number| link.send(message(number)));
    let mut from = None;
    for number in 0..200 {
        let Incoming { peer, path, body } = inbox.next().await;
        assert_eq!((path.as_str(), body), ("/peer", message(number)));
        assert!(peer.is_named("a:1") && !peer.is_named("b:1"));
        assert_eq!(*from.get_or_insert(peer.addr()), peer.addr());
    }
}

#[tokio::test]
async fn throttles_warnings_about_refused_messages() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let lines = tracing_subscriber::fmt().with_ansi(false).with_writer(log.reopen().unwrap());
    let _logs = tracing::subscriber::set_default(lines.finish());
    let addr = free_addr("127.0.106.1");
    let (hears, inbox) = unbounded_channel();
    let _server = serve(addr, move |incoming: Incoming| {
        let (status, why) = if incoming.body == message(0) { (503, "behind") } else { (403, "not\nyou") };
        let _ = hears.send(incoming);
        std::future::ready(Outgoing::text(status, why))
    });
    let link = Link::spawn(Client::new(identity("a:1"), within(LONG)), &addr.to_string(), "/", 10);
    (0..4).for_each(|number| link.send(message(number)));
    let mut inbox = Inbox(inbox);
    while inbox.next().await.body != message(3) {}
    let text = std::fs::read_to_string(log.path()).unwrap();
    let [line] = text.lines().collect::<Vec<_>>()[..] else { panic!("{text}") };
    assert!(line.contains("WARN") && line.contains(r#"why="not\nyou""#), "{line}");
}

#[tokio::test]
async fn a_peer_that_comes_back_gets_the_next_message() {
    let addr = free_addr("127.0.106.2");
    let link = Link::spawn(Client::new(identity("a:1"), within(LONG)), &addr.to_string(), "/", 10);
    link.send(message(0));
    assert!(client("b:1").call::<_, ()>(&addr.to_string(), "/", &(), LONG).await.is_err());
    for number in 1..=5 {
        let (handler, mut inbox) = Inbox::new();
        let server = serve(addr, handler);
        link.send(message(number));
        // Earlier messages may be resent.
        while inbox.next().await.body != message(number) {}
        server.shutdown().await;
    }
}

#[tokio::test]
async fn drops_oldest_and_oversized_messages() {
    let addr = free_addr("127.0.106.3");
    let (handler, mut inbox) = Inbox::new();
    let _server = serve(addr, handler);
    let options = ClientOptions { max_request_bytes: 1, ..within(LONG) };
    let link = Link::spawn(Client::new(identity("a:1"), options), &addr.to_string(), "/", 2);
    [1, 2, 3, 4, 55].into_iter().for_each(|number| link.send(message(number)));
    assert_eq!([inbox.next().await.body, inbox.next().await.body], [message(3), message(4)]);
}

#[tokio::test]
async fn resends_unconfirmed_messages_once() {
    let raw = Raw::new("127.0.106.4", LINK, 10 * LONG).await;
    raw.link.send(message(1));
    let mut first = raw.accept_with(&["/peer", "1", "?"]).await;
    raw.link.send(message(2));
    expect(&mut first, &["2"]).await;
    first.write_u8(0).await.unwrap();
    first.shutdown().await.unwrap();
    drop(raw.accept_with(&["/peer", "2", "?"]).await);
    raw.link.send(message(3));
    raw.accept_with(&["/peer", "3", "?"]).await;
}

#[tokio::test]
async fn a_peer_that_does_not_confirm_gets_a_new_connection_without_the_old_messages() {
    let deadline = Duration::from_secs(1);
    let raw = Raw::new("127.0.106.5", LINK, deadline).await;
    raw.link.send(message(1));
    let mut silent = raw.accept_with(&["/peer", "1", "?"]).await;
    // Let the message expire.
    sleep(deadline).await;
    raw.link.send(message(2));
    let mut second = raw.accept_with(&["/peer", "2", "?"]).await;
    assert!(timeout(LONG, silent.read_u8()).await.unwrap().is_err());

    second.write_u8(0).await.unwrap();
    sleep(deadline).await;
    raw.link.send(message(3));
    expect(&mut second, &["3", "?"]).await;
}

#[tokio::test]
async fn reconnects_after_renewal_and_closes_on_drop() {
    let raw = Raw::new("127.0.106.6", LINK, LONG).await;
    raw.link.send(message(1));
    let _first = raw.accept_with(&["/peer", "1", "?"]).await;
    let renewed = raw.ca.issue("renewed", &["127.0.106.6"]);
    raw.client.renew(raw.ca.identity(&renewed, raw.listener.local_addr().unwrap()));
    raw.link.send(message(2));
    let mut second = raw.accept_with(&["/peer", "1", "?", "2"]).await;
    drop(raw.link);
    assert!(timeout(LONG, second.read_u8()).await.unwrap().is_err());
}

#[tokio::test]
async fn a_server_confirms_and_ends_a_link_that_breaks_a_limit() {
    let (ca, addr) = (OwnCa::new(), free_addr("127.0.106.8"));
    let issued = ca.issue("node", &["127.0.106.8"]);
    let (handler, mut inbox) = Inbox::new();
    let limits =
        Limits { max_body_bytes: 4, request_timeout: Duration::from_millis(100), ..Limits::default() };
    let _server = Server::bind(addr, &ca.identity(&issued, addr), limits, Arc::new(handler)).unwrap();
    let (too_large, unfinished) = (frames(&["12345"]), frames(&["1234"])[..6].to_vec());
    for bad in [too_large, unfinished] {
        let mut stream = ca.raw_client_of(addr, &issued, &[LINK]).await;
        stream.write_all(&frames(&["/", "1234", "?"])).await.unwrap();
        assert_eq!(timeout(LONG, stream.read_u8()).await.unwrap().unwrap(), 0);
        assert_eq!(inbox.0.try_recv().unwrap().body, "1234");
        stream.write_all(&bad).await.unwrap();
        assert!(timeout(LONG, stream.read_u8()).await.unwrap().is_err());
        assert!(inbox.0.is_empty());
    }
}

/// After a failed attempt, the next message expires one pause later.
#[tokio::test]
async fn reconnects_when_a_handshake_takes_longer_than_the_pause_between_messages() {
    const PAUSE: Duration = Duration::from_millis(100);
    let raw = Raw::new("127.0.106.20", LINK, 20 * PAUSE).await;
    let send = async {
        loop {
            raw.link.send(message(1));
            sleep(PAUSE).await;
        }
    };
    let receive = async {
        let _unanswered = raw.listener.accept().await.unwrap();
        let (stream, _) = raw.listener.accept().await.unwrap();
        sleep(3 * PAUSE).await;
        let mut stream = raw.acceptor.accept(stream).await.unwrap();
        expect(&mut stream, &["/peer", "1"]).await;
    };
    tokio::select! {
        () = send => {}
        received = timeout(LONG, receive) => received.unwrap(),
    }
}
