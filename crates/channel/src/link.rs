//! Ordered one-way messages to a peer. The sender does not wait for delivery.

use crate::client::Client;
use crate::dial::{Dialed, Purpose};
use crate::error::ChannelError;
use crate::limits::deadline_after;
use crate::messages::{self, CONFIRM};
use crate::pool::{Pool, Progress, Stage, Tls};
use hyper::body::Bytes;
use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};

/// A task that sends messages to one path of one peer, in order. Dropping the link discards its queue.
///
/// A message expires after [`crate::ClientOptions::link_deadline`]. A full queue drops its oldest message, which newer
/// ones supersede. Unconfirmed messages are resent once after a disconnect, so they may arrive twice. There is no
/// backoff: each new message triggers a connection attempt, and an idle link does nothing.
#[derive(Debug)]
pub struct Link {
    shared: Arc<Shared>,
    task: AbortHandle,
}

#[derive(Debug)]
struct Shared {
    client: Client,
    peer: String,
    path: String,
    capacity: usize,
    deadline: Duration,
    queue: Mutex<VecDeque<Message>>,
    wake: Notify,
}

#[derive(Debug)]
struct Message {
    until: Instant,
    body: Bytes,
    was_sent: bool,
}

impl Link {
    /// Starts a link to `path` of the node `peer` with a queue of `capacity` messages (at least one); must be called
    /// inside a tokio runtime.
    pub fn spawn(client: Client, peer: &str, path: &str, capacity: usize) -> Self {
        let deadline = client.options().link_deadline;
        let shared = Arc::new(Shared {
            client,
            peer: peer.to_owned(),
            path: path.to_owned(),
            capacity: capacity.max(1),
            deadline,
            queue: Mutex::default(),
            wake: Notify::new(),
        });
        let task = tokio::spawn(Sender { shared: shared.clone(), open: None }.run());
        Self { shared, task: task.abort_handle() }
    }

    /// Queues a message without blocking. A message above [`crate::ClientOptions::max_request_bytes`] is dropped.
    pub fn send(&self, body: Bytes) {
        let Shared { client, peer, deadline, .. } = &*self.shared;
        if body.len() > client.options().max_request_bytes {
            return tracing::warn!(peer, bytes = body.len(), "a message is too large to be sent");
        }
        let until = deadline_after(Instant::now(), *deadline);
        self.shared.queue().push_back(Message { until, body, was_sent: false });
        self.shared.keep_newest(&mut self.shared.queue());
        self.shared.wake.notify_one();
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, VecDeque<Message>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn keep_newest(&self, messages: &mut VecDeque<Message>) {
        messages.drain(..messages.len().saturating_sub(self.capacity));
    }

    /// Waits until the queue has an unexpired message.
    async fn has_message(&self) {
        loop {
            {
                let (mut queue, now) = (self.queue(), Instant::now());
                queue.retain(|message| now < message.until);
                if !queue.is_empty() {
                    return;
                }
            }
            self.wake.notified().await;
        }
    }
}

struct Sender {
    shared: Arc<Shared>,
    open: Option<LinkConnection>,
}

struct LinkConnection {
    stream: Box<Tls>,
    address: IpAddr,
    /// The pool at connection time. Certificate renewal replaces the client's pool.
    pool: Arc<Pool>,
    /// The time of the last confirmation request, and whether the peer has answered it.
    confirmation_request: Option<(Instant, bool)>,
    /// The messages sent before the pending confirmation request, and those sent after it.
    unconfirmed: [VecDeque<Message>; 2],
}

impl Sender {
    async fn run(mut self) {
        loop {
            tokio::select! {
                biased;
                heard = confirmation(self.open.as_mut()) => if let Err(error) = heard {
                    self.close(&error.to_string());
                },
                () = self.shared.has_message() => if let Err(error) = self.send_next().await {
                    tracing::debug!(%error, "a message was not delivered");
                },
            }
        }
    }

    async fn send_next(&mut self) -> Result<(), ChannelError> {
        let shared = self.shared.clone();
        let pool = shared.client.pool(&shared.peer);
        let pool = pool.inspect_err(|_| shared.queue().clear())?;
        if let Some(why) = self.open.as_ref().and_then(|open| open.close_reason(&pool, shared.deadline)) {
            self.close(why);
        }
        let Some(message) = shared.queue().pop_front() else { return Ok(()) };
        let open = match &mut self.open {
            Some(open) => open,
            closed => {
                // The connection and TLS futures are large, so they are boxed.
                let open =
                    closed.insert(Box::pin(LinkConnection::connect(pool, &shared, message.until)).await?);
                if Instant::now() >= message.until {
                    return Ok(());
                }
                open
            }
        };
        if let Err(error) = open.write(message, &shared).await {
            self.close(&error.to_string());
        }
        Ok(())
    }

    fn close(&mut self, why: &str) {
        let Some(open) = self.open.take() else { return };
        tracing::debug!(peer = self.shared.peer, why, "a link's connection has ended");
        let (mut queue, now) = (self.shared.queue(), Instant::now());
        for message in open.unconfirmed.into_iter().flatten().rev().filter(|message| now < message.until) {
            queue.push_front(message);
        }
        self.shared.keep_newest(&mut queue);
    }
}

/// Reads the next confirmation. An error ends the connection.
async fn confirmation(open: Option<&mut LinkConnection>) -> io::Result<()> {
    let Some(open) = open else { return std::future::pending().await };
    open.stream.read_u8().await?;
    let Some((_, has_come @ false)) = &mut open.confirmation_request else {
        return Err(io::Error::other("it sent an unexpected acknowledgement"));
    };
    *has_come = true;
    open.unconfirmed[0].clear();
    Ok(())
}

impl LinkConnection {
    async fn connect(pool: Arc<Pool>, shared: &Shared, until: Instant) -> Result<Self, ChannelError> {
        let progress = Progress::new();
        let handshake_until = deadline_after(Instant::now(), shared.deadline);
        let work = async {
            let mut dialed = pool.dial(Purpose::Link, &progress).await?;
            let written = dialed.stream.write_all(&messages::frame(shared.path.as_bytes())).await;
            written.map_err(|error| ChannelError::from_io(&pool.endpoint, pool.naming, &error))?;
            Ok(dialed)
        };
        let dialed = {
            let mut work = pin!(work);
            match timeout_at(until, &mut work).await {
                // After a partition the oldest message is always about to expire. A distant peer could never finish a
                // handshake in the time that is left.
                Err(_) if progress.stage() == Stage::Handshake => timeout_at(handshake_until, work).await,
                dialed => dialed,
            }
        };
        let Dialed { stream, address } =
            dialed.map_err(|_| pool.unreachable("the connection attempt timed out".to_owned()))??;
        Ok(Self { stream, address, pool, confirmation_request: None, unconfirmed: Default::default() })
    }

    fn close_reason(&self, pool: &Arc<Pool>, deadline: Duration) -> Option<&'static str> {
        if !Arc::ptr_eq(&self.pool, pool) {
            return Some("this node's certificate is renewed");
        }
        if pool.has_left(self.address) {
            return Some("the peer has a new address");
        }
        // TCP cannot detect this: a hung peer still acknowledges, as does a proxy in front of a dead one.
        let is_overdue =
            self.confirmation_request.is_some_and(|(at, has_come)| !has_come && at.elapsed() >= deadline);
        is_overdue.then_some("the peer does not confirm")
    }

    async fn write(&mut self, message: Message, shared: &Shared) -> io::Result<()> {
        let (mut bytes, until) = (messages::frame(&message.body), message.until);
        let [awaited, later] = &mut self.unconfirmed;
        if !message.was_sent {
            later.push_back(Message { was_sent: true, ..message });
            shared.keep_newest(later);
        }
        // Confirm in batches, because a confirmation costs both sides as much as a message.
        if self
            .confirmation_request
            .is_none_or(|(at, has_come)| has_come && at.elapsed() >= shared.deadline / 2)
        {
            bytes.extend(CONFIRM.to_be_bytes());
            self.confirmation_request = Some((Instant::now(), false));
            std::mem::swap(awaited, later);
        }
        let write = async {
            self.stream.write_all(&bytes).await?;
            self.stream.flush().await
        };
        timeout_at(until, write).await?
    }
}
