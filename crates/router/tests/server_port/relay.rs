//! A TCP relay that stands for one server, and can lose what passes through it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use xenon_router::Target;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Health {
    Running,
    Hung,
    Crashed,
    /// Commands are lost.
    Mute,
    /// Commands run, and their replies are lost.
    Deaf,
}

/// The progress of `Health::Mute` and `Health::Deaf`.
#[derive(Default)]
pub(crate) struct Loss {
    /// The number of commands that still pass unharmed.
    pub(crate) spared: AtomicU32,
    pub(crate) has_happened: AtomicBool,
}

pub(crate) struct Relay {
    pub(crate) target: Target,
    pub(crate) health: watch::Sender<Health>,
    pub(crate) loss: Arc<Loss>,
    pub(crate) task: JoinHandle<()>,
}

pub(crate) async fn relay(
    listener: TcpListener,
    server: SocketAddr,
    health: watch::Receiver<Health>,
    loss: Arc<Loss>,
) {
    let (mut connections, mut own_health) = (JoinSet::new(), health.clone());
    loop {
        let client = tokio::select! {
            accepted = listener.accept() => accepted.unwrap().0,
            _ = own_health.wait_for(|health| *health == Health::Crashed) => break,
        };
        let (mut health, loss) = (health.clone(), Arc::clone(&loss));
        connections.spawn(async move {
            let server = TcpStream::connect(server).await.unwrap();
            let _ = (client.set_nodelay(true), server.set_nodelay(true));
            let mut streams = [client, server];
            let current = health.clone();
            tokio::select! {
                biased;
                _ = health.wait_for(|health| *health == Health::Hung) => {}
                _ = forward(&mut streams, current, &loss) => return,
            }
            std::future::pending().await
        });
    }
    drop(listener);
    connections.shutdown().await;
}

async fn forward(
    streams: &mut [TcpStream; 2],
    health: watch::Receiver<Health>,
    loss: &Loss,
) -> std::io::Result<()> {
    let [client, server] = streams;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let is_deaf = AtomicBool::new(false);
    let commands = async {
        let mut buffer = vec![0; 64 << 10];
        let mut is_clients_session = None;
        while let length @ 1.. = from_client.read(&mut buffer).await? {
            // The port's own sessions lose nothing. Their handshake lacks the capability for multiple results.
            let may_lose = *is_clients_session.get_or_insert(buffer[6] & 2 != 0);
            let health = if may_lose { *health.borrow() } else { Health::Running };
            let spare = |count: u32| count.checked_sub(1);
            let is_hit = matches!(health, Health::Mute | Health::Deaf)
                && loss.spared.fetch_update(Ordering::SeqCst, Ordering::SeqCst, spare).is_err();
            is_deaf.fetch_or(is_hit, Ordering::SeqCst);
            if is_hit && health == Health::Mute {
                loss.has_happened.store(true, Ordering::SeqCst);
            } else {
                to_server.write_all(&buffer[..length]).await?;
            }
        }
        to_server.shutdown().await
    };
    let replies = async {
        let mut buffer = vec![0; 64 << 10];
        while let length @ 1.. = from_server.read(&mut buffer).await? {
            if is_deaf.load(Ordering::SeqCst) {
                loss.has_happened.store(true, Ordering::SeqCst);
            } else {
                to_client.write_all(&buffer[..length]).await?;
            }
        }
        to_client.shutdown().await
    };
    tokio::try_join!(commands, replies).map(drop)
}
