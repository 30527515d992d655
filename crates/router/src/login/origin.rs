//! The client's address: how a server learns it, and which accounts it may use.

use std::net::{IpAddr, SocketAddr};

/// Both ends of a client's connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Origin {
    pub(crate) client: SocketAddr,
    pub(crate) port: SocketAddr,
}

/// How the port presents itself to a server.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Source {
    /// The client, if the server is told its address.
    pub(crate) proxied: Option<Origin>,
    /// The address to connect from if the server's name resolves to a loopback address. Debian maps a host's own name to
    /// 127.0.1.1, and the server would see 127.0.0.1, which the accounts for the nodes' network do not admit.
    pub(crate) instead_of_loopback: Option<IpAddr>,
}

impl Origin {
    /// Returns whether the server chose `account` (`user@host`) only because it saw this node's address.
    pub(crate) fn borrows_node_account(&self, account: &[u8], node: IpAddr) -> bool {
        let client = self.client.ip().to_canonical();
        let is_on_node = client == node.to_canonical()
            || client == self.port.ip().to_canonical()
            || client.is_loopback() && !node.to_canonical().is_loopback();
        if is_on_node {
            return false;
        }
        let account = String::from_utf8_lossy(account);
        let host = account.rsplit('@').next().unwrap_or_default();
        let host = host.trim_end_matches("/32").trim_end_matches("/255.255.255.255");
        let is_network = host.is_empty() || host.contains(['%', '_', '/']);
        !is_network || host.starts_with("127.") && !client.is_loopback()
    }
}

/// Builds the PROXY protocol v1 header with the client's address.
pub(super) fn proxy_header(client: SocketAddr, here: SocketAddr) -> String {
    let (client, here) = (canonical(client), canonical(here));
    match (client, here) {
        (SocketAddr::V4(_), SocketAddr::V4(_)) | (SocketAddr::V6(_), SocketAddr::V6(_)) => {
            let kind = if client.is_ipv4() { "TCP4" } else { "TCP6" };
            format!("PROXY {kind} {} {} {} {}\r\n", client.ip(), here.ip(), client.port(), here.port())
        }
        _ => "PROXY UNKNOWN\r\n".to_owned(),
    }
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_proxy_header() {
        let header = |client: &str, here: &str| {
            proxy_header(client.parse().expect("an address"), here.parse().expect("an address"))
        };
        assert_eq!(header("10.1.2.3:5", "10.0.0.1:6446"), "PROXY TCP4 10.1.2.3 10.0.0.1 5 6446\r\n");
        assert_eq!(
            header("[::ffff:10.1.2.3]:5", "[::ffff:10.0.0.1]:6"),
            "PROXY TCP4 10.1.2.3 10.0.0.1 5 6\r\n"
        );
        assert_eq!(header("[fd00::1]:5", "[fd00::2]:6"), "PROXY TCP6 fd00::1 fd00::2 5 6\r\n");
        assert_eq!(header("[fd00::1]:5", "10.0.0.1:6"), "PROXY UNKNOWN\r\n");
    }

    #[test]
    fn accounts_of_the_node_are_for_clients_on_the_node() {
        let port = SocketAddr::from(([10, 0, 0, 1], 6446));
        for (account, is_of_node) in [
            ("a@localhost", true),
            ("a@10.0.0.1", true),
            ("a@10.0.0.1/32", true),
            ("a@127.0.0.0/255.0.0.0", true),
            ("a@10.0.0.%", false),
            ("a@b@%", false),
        ] {
            let borrows_node_account =
                |client| Origin { client, port }.borrows_node_account(account.as_bytes(), port.ip());
            assert_eq!(borrows_node_account(([10, 0, 0, 9], 5).into()), is_of_node, "{account}");
            assert!(!borrows_node_account(([10, 0, 0, 1], 5).into()), "{account}");
        }
    }
}
