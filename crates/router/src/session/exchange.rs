//! Sends one command to the server and relays its reply.

use super::commit::Doubt;
use super::confirmation::Unconfirmed;
use super::context::Context;
use super::{End, Session};
use crate::command::{Command, RESET_CONNECTION};
use crate::continuity::Digest;
use crate::errors::is_refusal;
use crate::link::{Broken, HEADER, Head, Link, PAYLOAD_MAX, relay, relay_and_digest};
use crate::reply::{self, ERR, Reply, Shape, Summary, Tracking};
use crate::routes::Target;
use crate::sql::Kind;
use crate::state::{State, Transaction};
use mysql_common::constants::{CapabilityFlags, StatusFlags};

/// The length of a binary row with one 64-bit integer.
const LOCK_ROW_MAX: usize = 10;

pub(super) enum Outcome {
    /// The reply was relayed. Its end is still in the client's buffer.
    Answered(Summary),
    /// The server is read-only and has not run the command. The client has not been told.
    Refused(Vec<u8>),
    /// The connection broke, or the lease ended, before the reply began.
    Broken,
    /// The connection broke during an autocommit write, before the port sent its COMMIT.
    Uncommitted,
    /// The server has reported a commit without a tag, and nothing proves that a replica has it.
    Unconfirmed,
    /// The connection broke during a tagged COMMIT, or nothing proves that a replica has it.
    InDoubt(Box<Doubt>),
}

struct Exchange<'a> {
    context: &'a Context,
    target: &'a Target,
    client: &'a mut Link,
    server: &'a mut Link,
    state: &'a mut State,
    command: &'a mut Command,
    reply: Reply,
    digest: Option<&'a mut Digest>,
    tracking: Tracking,
    intercepts_refusal: bool,
    has_reply: bool,
    unconfirmed: Option<&'a Unconfirmed>,
    /// The client's buffer has the end of a result, which may report a commit.
    has_unconfirmed_result: bool,
}

impl Session {
    pub(super) fn tracking(&self) -> Tracking {
        match self.handshake.capabilities.contains(CapabilityFlags::CLIENT_SESSION_TRACK) {
            false => Tracking::Nothing,
            true if self.state.client_tracks_changes => Tracking::All,
            true => Tracking::WithoutStateChange,
        }
    }

    pub(super) async fn exchange(
        &mut self,
        command: &mut Command,
        unconfirmed: Option<&Unconfirmed>,
    ) -> Result<Outcome, End> {
        let intercepts_refusal = self.recovers_from_refusal(command);
        let tracking = self.tracking();
        let server = self.server.as_mut().ok_or(End::ServerLeft)?;
        let mut exchange = Exchange {
            context: &self.context,
            target: &server.target,
            reply: Reply::new(command.shape(), server.capabilities),
            digest: self.digest.as_deref_mut(),
            client: &mut self.client,
            server: &mut server.link,
            state: &mut self.state,
            command,
            tracking,
            intercepts_refusal,
            has_reply: false,
            unconfirmed,
            has_unconfirmed_result: false,
        };
        let result = tokio::select! {
            biased;
            result = exchange.run() => result,
            () = self.context.until_server_abandoned(&server.target) => Err(End::ServerLeft),
        };
        match result {
            Err(End::ServerLeft) if !exchange.has_reply => Ok(Outcome::Broken),
            Ok(Outcome::Unconfirmed) => {
                self.client.discard_output();
                Ok(Outcome::Unconfirmed)
            }
            Err(end) => {
                // Either side may be in the middle of a packet, which any further byte would falsify.
                self.server = None;
                self.client.discard_output();
                Err(end)
            }
            outcome => outcome,
        }
    }
}

impl Exchange<'_> {
    async fn run(&mut self) -> Result<Outcome, End> {
        self.state
            .prepared
            .forward(self.command, self.server)
            .ok_or(End::Unsafe("a prepared statement did not survive the move"))?;
        let mut sent = Ok(());
        if self.command.is_partial() {
            sent = Box::pin(self.upload(|head| head.len < PAYLOAD_MAX)).await;
        }
        if sent.is_ok() {
            sent = self.server.flush().await.map_err(|_| End::ServerLeft);
        }
        // A server that rejects an oversized packet closes the connection, but sends its error first.
        if self.reply.is_done() || self.command.is_partial() {
            sent?;
        }
        while !self.reply.is_done() {
            // Waiting and relaying rows both flush the client's buffer.
            let may_flush = self.server.head().is_none_or(|head| !self.reply.is_status_packet(head));
            if may_flush && !self.confirm_results().await {
                return Ok(Outcome::Unconfirmed);
            }
            let head = match self.server.head() {
                Some(head) => head,
                None => self.wait_for_server().await?,
            };
            if !self.has_reply
                && self.must_hold_reply()
                && !Box::pin(self.context.regains_lease(self.target)).await
            {
                return Err(End::ServerLeft);
            }
            let is_first = !std::mem::replace(&mut self.has_reply, true);
            if !self.reply.is_status_packet(head) {
                self.relay_data(head).await?;
                continue;
            }
            let mut packet = self.server.take(PAYLOAD_MAX).await.map_err(|_| End::ServerLeft)?;
            if is_first && head.first == ERR && self.intercepts_refusal && is_refusal(&packet[HEADER..]) {
                return Ok(Outcome::Refused(packet[HEADER..].to_vec()));
            }
            self.relay_status(head, &mut packet)?;
            let ends_result = head.first != ERR && (self.reply.is_first() || self.reply.is_done());
            let status = self.reply.summary.status;
            self.has_unconfirmed_result |=
                ends_result && self.unconfirmed.is_some_and(|it| it.may_have_committed(status));
        }
        Ok(if self.confirm_results().await {
            Outcome::Answered(self.reply.summary)
        } else {
            Outcome::Unconfirmed
        })
    }

    /// D6: returns whether the client may get the results in its buffer.
    async fn confirm_results(&mut self) -> bool {
        match self.unconfirmed {
            Some(command) if std::mem::take(&mut self.has_unconfirmed_result) => {
                Box::pin(self.context.confirms(command, self.target)).await
            }
            _ => true,
        }
    }

    /// L8: only a read's reply needs the lease. An acknowledged commit is true under any later primary (I2), and withholding
    /// its reply would leave the client in doubt.
    fn must_hold_reply(&self) -> bool {
        let only_reads = self.command.runs().is_some_and(|it| it.kind == Kind::Read && !it.changes_data);
        only_reads && self.context.needs_lease(self.command) && !self.context.has_lease(self.target)
    }

    async fn wait_for_server(&mut self) -> Result<Head, End> {
        self.client.flush().await.map_err(|_| End::ClientLeft)?;
        tokio::select! {
            biased;
            head = self.server.next() => head.map_err(|_| End::ServerLeft),
            // The server then drops a statement that still waits for a lock, as it would on a direct connection.
            () = self.client.closed() => Err(End::ClientLeft),
        }
    }

    async fn relay_data(&mut self, head: Head) -> Result<(), End> {
        let is_row = !self.reply.is_first() && !self.reply.is_column();
        if is_row && self.command.runs().is_some_and(|it| it.returns_lock_result) {
            let row = self.server.front(LOCK_ROW_MAX).await.map_err(|_| End::ServerLeft)?;
            self.reply.summary.refuses_lock = reply::is_false(row);
        }
        let mut column_count = &mut [][..];
        if self.reply.is_first() {
            column_count = self.server.front(9).await.map_err(|_| End::ServerLeft)?;
        }
        self.reply.on_forwarded(head, column_count);
        relay_and_digest(self.server, self.client, head, self.digest.as_deref_mut()).await.map_err(
            |broken| match broken {
                Broken::From => End::ServerLeft,
                Broken::To => End::ClientLeft,
            },
        )?;
        if self.reply.expects_file() {
            self.client.flush().await.map_err(|_| End::ClientLeft)?;
            let mut previous = 0;
            Box::pin(
                self.upload(|head| std::mem::replace(&mut previous, head.len) < PAYLOAD_MAX && head.len == 0),
            )
            .await?;
            self.server.flush().await.map_err(|_| End::ServerLeft)?;
            self.reply.file_sent();
        }
        Ok(())
    }

    fn relay_status(&mut self, head: Head, packet: &mut [u8]) -> Result<(), End> {
        let content = &mut packet[HEADER..];
        if self.command.shape() == Shape::Prepared
            && let Some(ok) = reply::prepared(content)
        {
            content[1..5].copy_from_slice(&self.state.on_prepared(self.command, ok).to_le_bytes());
        }
        // Drivers skip COMMIT and ROLLBACK when the status shows no transaction, and would never learn of the loss.
        let hides_loss = matches!(self.state.transaction, Transaction::Lost { .. })
            && self.command.runs().is_none()
            && self.command.code != RESET_CONNECTION;
        let ok = self.reply.on_status_packet(content).map_err(|_| End::ServerLeft)?;
        if let (Some(digest), Some(ok)) = (&mut self.digest, &ok) {
            digest.add_status(ok);
        }
        match ok {
            Some(mut ok) if hides_loss || ok.status.contains(StatusFlags::SERVER_SESSION_STATE_CHANGED) => {
                if hides_loss {
                    ok.status.insert(StatusFlags::SERVER_STATUS_IN_TRANS);
                }
                self.client.put_payload(head.number, &ok.for_client(self.tracking));
            }
            _ => self.client.put(packet),
        }
        Ok(())
    }

    /// Streams the client's packets to the server, up to and including the last one.
    async fn upload(&mut self, mut is_last: impl FnMut(Head) -> bool) -> Result<(), End> {
        loop {
            let head = self.client.next().await.map_err(|_| End::ClientLeft)?;
            self.command.number = head.number;
            relay(self.client, self.server, head).await.map_err(|broken| match broken {
                Broken::From => End::ClientLeft,
                Broken::To => End::ServerLeft,
            })?;
            if is_last(head) {
                return Ok(());
            }
        }
    }
}
