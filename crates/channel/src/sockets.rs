//! TCP socket options, listening and DNS lookups.

use rustix::net::sockopt;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::sync::oneshot;

pub(crate) use tokio::net::{TcpListener, TcpStream};

const BACKLOG: u32 = 1024;

/// `TCP_USER_TIMEOUT`. By default the kernel takes 15 minutes to detect a dead host.
const TCP_USER_TIMEOUT_MS: u32 = 10_000;
/// An idle connection is probed after this long, so that a vanished host frees its slot.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_PROBES: u32 = 3;

/// Disables Nagle's algorithm and enables the detection of dead peers.
pub(crate) fn set_tcp_options(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_tcp_user_timeout(stream, TCP_USER_TIMEOUT_MS)?;
    sockopt::set_tcp_keepidle(stream, KEEPALIVE_IDLE)?;
    sockopt::set_tcp_keepintvl(stream, KEEPALIVE_INTERVAL)?;
    sockopt::set_tcp_keepcnt(stream, KEEPALIVE_PROBES)?;
    sockopt::set_socket_keepalive(stream, true)?;
    Ok(())
}

/// Listens; must be called inside a tokio runtime.
pub(crate) fn listen(addr: SocketAddr) -> io::Result<TcpListener> {
    let socket = if addr.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // An agent that restarts must not wait for the old one's closed connections.
    socket.set_reuseaddr(true)?;
    socket.bind(addr)?;
    socket.listen(BACKLOG)
}

/// Resolves a host on a dedicated thread, because a hung lookup cannot be cancelled and would occupy one of the
/// runtime's few blocking threads. Each peer has one lookup at a time.
///
/// # Errors
/// The name has no address, or no name server answers.
pub async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let name = (host.to_owned(), port);
    let (answer, answered) = oneshot::channel();
    let work = move || {
        // The caller may have timed out.
        let _ = answer.send(name.to_socket_addrs().map(Iterator::collect));
    };
    std::thread::Builder::new().name("name-lookup".to_owned()).spawn(work)?;
    answered.await.unwrap_or_else(|_| Err(io::Error::other("the thread of the lookup has failed")))
}
