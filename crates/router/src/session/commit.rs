//! Sends a COMMIT together with its tag, and runs an autocommit write as such a transaction. `doubt` looks the tag up.

use super::confirmation::Unconfirmed;
use super::context::Context;
use super::exchange::Outcome;
use super::{End, Session};
use crate::command::{Command, QUERY, SET_OPTION};
use crate::continuity::{Continuity, TaggedCommit};
use crate::errors::is_refusal;
use crate::link::{Link, PAYLOAD_MAX};
use crate::reply::{ERR, FollowedBy, OK, OkPacket, Reply, Shape, Summary};
use crate::routes::{Port, Target};
use crate::server::Server;
use crate::sql::{Kind, leftover};
use bytes::BytesMut;
use mysql_common::constants::{CapabilityFlags, StatusFlags};

const MULTI_STATEMENTS_ON: [u8; 2] = [0, 0];
const MULTI_STATEMENTS_OFF: [u8; 2] = [1, 0];

/// A tagged commit whose reply is lost.
pub(super) struct Doubt {
    pub(super) commit: TaggedCommit,
    /// The server has closed the connection, so the session there runs nothing more.
    pub(super) was_disconnected: bool,
    /// The reply to the autocommit write that the port has committed.
    pub(super) kept: Option<Vec<u8>>,
}

/// Why the port has not got a reply.
enum Lost {
    Disconnected,
    /// The routes have replaced a server that is silent.
    Abandoned,
    Client,
}

/// How the server has ended the text with the tag and the COMMIT.
enum Replied {
    Commit(BytesMut),
    TagFailed(BytesMut),
    /// The reply to the next command. After a `KILL QUERY` between the two statements, the server announces another
    /// result, but neither runs the COMMIT nor sends an error.
    Option(BytesMut),
}

enum Commit {
    /// The OK or error packet.
    Answered(BytesMut, FollowedBy),
    /// The tag has failed or was interrupted. The transaction is still open, and the COMMIT has not run.
    Untagged,
    InDoubt {
        was_disconnected: bool,
    },
}

/// Sends what is queued and reads one packet. Like a client's own command, it may wait for locks or replicas.
async fn receive(context: &Context, client: &mut Link, server: &mut Server) -> Result<BytesMut, Lost> {
    let (link, target): (_, &Target) = (&mut server.link, &server.target);
    let packet = async {
        link.flush().await?;
        link.take_payload(PAYLOAD_MAX - 1).await
    };
    tokio::select! {
        biased;
        packet = packet => packet.map_err(|_| Lost::Disconnected),
        () = client.closed() => Err(Lost::Client),
        () = context.until_server_abandoned(target) => Err(Lost::Abandoned),
    }
}

fn is_error(packet: &[u8]) -> bool {
    packet.first() == Some(&ERR)
}

impl Session {
    /// Returns the tag if the command commits a transaction that may have written, or is a write that the port commits.
    pub(super) fn tag_for(&self, command: &Command) -> Option<TaggedCommit> {
        let shared = &self.context.shared;
        let statement = command.runs().filter(|_| self.context.port == Port::Primary)?;
        let needs_tag = match (shared.options.continuity, statement.kind) {
            (Continuity::Off, _) => false,
            (_, Kind::Commit) => {
                statement.is_plain_commit
                    && self.state.may_be_in_transaction()
                    && !self.recording.as_ref().is_some_and(|recording| recording.has_only_read())
            }
            (Continuity::All, Kind::Write) => {
                statement.is_repeatable()
                    && !command.is_partial()
                    && !statement.returns_changed_rows
                    && self.state.commits_each_statement()
                    && self.pin().is_none()
                    && !self.has_open_work()
                    // BEGIN would overwrite these values.
                    && (statement.reads | shared.stored_objects.used_state()) & leftover::DIAGNOSTICS == 0
            }
            _ => false,
        };
        (needs_tag && self.state.logs_plain_commits()).then(|| shared.continuity.tag_commit())?
    }

    pub(super) async fn exchange_with_tag(
        &mut self,
        command: &mut Command,
        commit: TaggedCommit,
        unconfirmed: Option<&Unconfirmed>,
    ) -> Result<Outcome, End> {
        if command.kind() != Some(Kind::Commit) {
            return Box::pin(self.write_in_transaction(command, commit, unconfirmed)).await;
        }
        // The client's text keeps its comments for the server's logs.
        let text = if command.code == QUERY { command.argument() } else { b"COMMIT" };
        match self.commit(text, &commit, unconfirmed).await? {
            Commit::Answered(reply, followed_by) => self.deliver(command, &reply, followed_by),
            Commit::Untagged => Box::pin(self.exchange(command, unconfirmed)).await,
            Commit::InDoubt { was_disconnected } => {
                Ok(Outcome::InDoubt(Box::new(Doubt { commit, was_disconnected, kept: None })))
            }
        }
    }

    /// Each step waits for the previous one. If BEGIN failed unnoticed, the write would commit without a tag.
    async fn write_in_transaction(
        &mut self,
        command: &mut Command,
        commit: TaggedCommit,
        unconfirmed: Option<&Unconfirmed>,
    ) -> Result<Outcome, End> {
        let Some(begun) = self.run_own(b"BEGIN").await? else { return Ok(Outcome::Uncommitted) };
        if is_error(&begun) {
            return self.deliver(command, &begun, FollowedBy::Nothing);
        }
        let server = self.server.as_mut().ok_or(End::ServerLeft)?;
        let forwarded = self.state.prepared.forward(command, &mut server.link);
        forwarded.ok_or(End::Unsafe("a prepared statement did not survive the move"))?;
        let Some(written) = self.receive_own().await? else { return Ok(Outcome::Uncommitted) };
        if is_error(&written) {
            if self.run_own(b"ROLLBACK").await?.is_none_or(|reply| is_error(&reply)) {
                self.disconnect();
            }
            return self.deliver(command, &written, FollowedBy::EndOfTransaction);
        }
        let written = OkPacket::parse(&written).filter(|_| written.first() == Some(&OK));
        let written = written.ok_or(End::Unsafe("a write has returned rows"))?;
        let committed = match self.commit(b"COMMIT", &commit, unconfirmed).await? {
            Commit::Answered(reply, _) => reply,
            Commit::Untagged => match self.run_own(b"COMMIT").await? {
                Some(reply) if self.may_forward(&reply, unconfirmed).await => reply,
                Some(_) => return Ok(Outcome::Unconfirmed),
                None => return Ok(Outcome::Broken),
            },
            Commit::InDoubt { was_disconnected } => {
                let kept = Some(written.with_autocommit(None));
                return Ok(Outcome::InDoubt(Box::new(Doubt { commit, was_disconnected, kept })));
            }
        };
        if is_error(&committed) {
            // The client knows of no transaction, so none may stay open.
            if self.run_own(b"ROLLBACK").await?.is_none_or(|reply| is_error(&reply)) {
                self.disconnect();
            }
            return self.deliver(command, &committed, FollowedBy::EndOfTransaction);
        }
        let reply = written.with_autocommit(OkPacket::parse(&committed).as_ref());
        self.deliver(command, &reply, FollowedBy::EndOfTransaction)
    }

    /// Sends the tag and the COMMIT as one text, in which an error ends the rest. A COMMIT that was merely queued behind
    /// a failed tag would commit without it.
    async fn commit(
        &mut self,
        text: &[u8],
        commit: &TaggedCommit,
        unconfirmed: Option<&Unconfirmed>,
    ) -> Result<Commit, End> {
        let has_option = self.handshake.capabilities.contains(CapabilityFlags::CLIENT_MULTI_STATEMENTS);
        let (context, client) = (&self.context, &mut self.client);
        let server = self.server.as_mut().ok_or(End::ServerLeft)?;
        if !has_option {
            server.queue(SET_OPTION, &MULTI_STATEMENTS_ON);
        }
        server.queue(QUERY, &[format!("SAVEPOINT {}; ", commit.tag).as_bytes(), text].concat());
        // This restores the client's option, and its reply marks the end of the replies to the text.
        server.queue(SET_OPTION, if has_option { &MULTI_STATEMENTS_ON } else { &MULTI_STATEMENTS_OFF });
        let replies = async {
            if !has_option {
                receive(context, client, server).await?;
            }
            let tagged = receive(context, client, server).await?;
            if is_error(&tagged) {
                return Ok(Replied::TagFailed(tagged));
            }
            let next = receive(context, client, server).await?;
            Ok(if server.link.has_begun_reply() { Replied::Option(next) } else { Replied::Commit(next) })
        };
        let replied = match replies.await {
            Ok(replied) => replied,
            Err(Lost::Client) => return Err(self.on_client_left()),
            Err(lost) => return Ok(Commit::InDoubt { was_disconnected: matches!(lost, Lost::Disconnected) }),
        };
        let is_restored = match &replied {
            Replied::Option(reply) => !is_error(reply),
            _ => self.receive_own().await?.is_some_and(|reply| !is_error(&reply)),
        };
        // A client without that option must not gain it.
        if !is_restored {
            self.disconnect();
        }
        match replied {
            Replied::Commit(reply) if self.may_forward(&reply, unconfirmed).await => {
                Ok(Commit::Answered(reply, FollowedBy::SetOption))
            }
            // The commit has ended, so it cannot run in a later term.
            Replied::Commit(_) => Ok(Commit::InDoubt { was_disconnected: true }),
            Replied::TagFailed(error) => Box::pin(self.after_failed_tag(error)).await,
            Replied::Option(_) => Ok(Commit::Untagged),
        }
    }

    /// D6: returns whether the client may get this reply to a COMMIT.
    async fn may_forward(&mut self, reply: &[u8], unconfirmed: Option<&Unconfirmed>) -> bool {
        let (Some(command), Some(Server { target, .. })) = (unconfirmed, self.server.as_mut()) else {
            return true;
        };
        is_error(reply) || Box::pin(self.context.confirms(command, target)).await
    }

    /// The failure may have rolled the transaction back, and a plain COMMIT would then succeed without committing.
    async fn after_failed_tag(&mut self, error: BytesMut) -> Result<Commit, End> {
        let server = self.server.as_mut().ok_or(End::ServerLeft)?;
        let is_open = |status: StatusFlags| status.contains(StatusFlags::SERVER_STATUS_IN_TRANS);
        Ok(match self.state.forget_own_error(server).await {
            Ok(status) if is_open(status) => Commit::Untagged,
            Ok(_) => Commit::Answered(error, FollowedBy::Nothing),
            Err(_) => Commit::InDoubt { was_disconnected: true },
        })
    }

    async fn run_own(&mut self, sql: &[u8]) -> Result<Option<BytesMut>, End> {
        self.server.as_mut().ok_or(End::ServerLeft)?.queue(QUERY, sql);
        self.receive_own().await
    }

    /// Returns `None` if the server is lost.
    async fn receive_own(&mut self) -> Result<Option<BytesMut>, End> {
        let server = self.server.as_mut().ok_or(End::ServerLeft)?;
        match receive(&self.context, &mut self.client, server).await {
            Ok(packet) => Ok(Some(packet)),
            Err(Lost::Client) => Err(self.on_client_left()),
            Err(Lost::Disconnected | Lost::Abandoned) => Ok(None),
        }
    }

    fn on_client_left(&mut self) -> End {
        self.server = None;
        End::ClientLeft
    }

    /// Closes a connection whose state is unknown. The client still gets its reply, and the idle session then notices.
    fn disconnect(&mut self) {
        if let Some(server) = &mut self.server {
            server.link = Link::new(Box::new(tokio::io::empty()));
        }
    }

    fn deliver(&mut self, command: &Command, reply: &[u8], followed_by: FollowedBy) -> Result<Outcome, End> {
        if is_error(reply) && is_refusal(reply) && self.recovers_from_refusal(command) {
            return Ok(Outcome::Refused(reply.to_vec()));
        }
        let (summary, payload) = self.read_status(reply)?;
        self.client.put_payload(command.number.wrapping_add(1), &payload);
        Ok(Outcome::Answered(Summary { followed_by, ..summary }))
    }

    /// Returns the facts in an OK or error packet, and its form for the client.
    pub(super) fn read_status(&self, packet: &[u8]) -> Result<(Summary, Vec<u8>), End> {
        let mut reply = Reply::new(Shape::Results, self.handshake.capabilities);
        let payload = match reply.on_status_packet(packet).map_err(|_| End::ServerLeft)? {
            Some(ok) if ok.status.contains(StatusFlags::SERVER_SESSION_STATE_CHANGED) => {
                ok.for_client(self.tracking())
            }
            _ => packet.to_vec(),
        };
        Ok((reply.summary, payload))
    }
}
