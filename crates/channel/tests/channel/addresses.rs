//! Peers that are not where their name leads. The name is `localhost`, so that no name server is asked.

use crate::fixture::{LONG, OwnCa, client, identity};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::time::timeout;
use xenon_channel::{Bytes, Client, ClientOptions, Identity, Incoming, Limits, Link, Outgoing, Server};

/// An endpoint whose name leads to a listener that never answers.
struct OutdatedName {
    endpoint: String,
    listener: TcpListener,
    requests: mpsc::UnboundedSender<IpAddr>,
    /// The address of the server that has received each request.
    received: mpsc::UnboundedReceiver<IpAddr>,
    servers: Vec<Server>,
}

impl OutdatedName {
    fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("localhost:{}", listener.local_addr().unwrap().port());
        let (requests, received) = mpsc::unbounded_channel();
        Self { endpoint, listener, requests, received, servers: Vec::new() }
    }

    /// Starts a server on the endpoint's port, and returns its address.
    fn serve(&mut self, octet: u8, identity: &Identity) -> IpAddr {
        let (ip, requests) = (IpAddr::from(Ipv4Addr::new(127, 0, 119, octet)), self.requests.clone());
        let handler = move |_: Incoming| {
            requests.send(ip).unwrap();
            async { Outgoing::text(404, "there is no such path") }
        };
        let address = SocketAddr::new(ip, self.listener.local_addr().unwrap().port());
        self.servers.push(Server::bind(address, identity, Limits::default(), Arc::new(handler)).unwrap());
        ip
    }

    async fn next_receiver(&mut self) -> IpAddr {
        timeout(LONG, self.received.recv()).await.unwrap().unwrap()
    }

    async fn probe(&mut self, client: &Client) -> IpAddr {
        client.probe(&self.endpoint, "/", Bytes::new(), LONG).await.unwrap_err();
        self.next_receiver().await
    }
}

#[tokio::test]
async fn only_the_peer_itself_confirms_a_hint() {
    let (mut name, client) = (OutdatedName::new(), client("127.0.119.100:1"));
    let other_member = name.serve(1, &identity("other:1"));
    let other_cluster = name.serve(2, &Identity::from_secret(b"another secret", &name.endpoint).unwrap());
    let peer = name.serve(3, &identity(&name.endpoint));
    for hint in [other_member, peer, other_cluster] {
        client.book().observe(&name.endpoint, hint);
    }
    assert!(client.book().host_addresses("localhost").is_empty());
    assert_eq!(name.probe(&client).await, peer);
    assert_eq!(*client.book().host_addresses("localhost"), [peer]);
}

#[tokio::test]
async fn calls_and_links_leave_their_connections_to_the_old_address() {
    let mut name = OutdatedName::new();
    let options = ClientOptions { link_deadline: LONG, ..ClientOptions::default() };
    let client = Client::new(identity("127.0.119.100:1"), options);
    let link = Link::spawn(client.clone(), &name.endpoint, "/", 1);
    for octet in [4, 5] {
        let peer = name.serve(octet, &identity(&name.endpoint));
        client.book().set_location(&name.endpoint, peer);
        client.call_bytes(&name.endpoint, "/", Bytes::new(), LONG).await.unwrap_err();
        assert_eq!(name.next_receiver().await, peer);
        link.send(Bytes::new());
        assert_eq!(name.next_receiver().await, peer);
    }
}

#[tokio::test]
async fn members_that_share_a_certificate_are_told_apart() {
    let (mut name, ca) = (OutdatedName::new(), OwnCa::new());
    let shared = ca.issue("all", &["localhost", "other", "caller"]);
    let other_member = name.serve(6, &ca.identity(&shared, "other:1"));
    let peer = name.serve(7, &ca.identity(&shared, &name.endpoint));
    let client = Client::new(ca.identity(&shared, "caller:1"), ClientOptions::default());
    client.book().set_location(&name.endpoint, other_member);
    client.book().report(&name.endpoint, peer);
    assert_eq!(name.probe(&client).await, peer);
}
