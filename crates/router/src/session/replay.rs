//! Records a session's transaction, and continues it or a single statement on the next server.

use super::context::{Interruption, Retry};
use super::{End, Session};
use crate::command::{CLOSE, Command, LONG_DATA, QUERY};
use crate::continuity::{Continuity, Digest, Fate, Recording, Resumption, Step, permits};
use crate::errors;
use crate::link::{HEADER, PAYLOAD_MAX};
use crate::reply::{Reply, Shape, Summary};
use crate::routes::Port;
use crate::server::Server;
use crate::sql::Kind;
use crate::state::Transaction;
use std::io;
use std::sync::Arc;
use tokio::time::timeout;
use xenon_api::ReplayHazards;

/// The reasons for which a transaction is given up, for the log.
pub(super) const NOT_RECORDED: &str =
    "it has a statement that cannot be replayed, is too large, or was replayed before";
pub(super) const CANNOT_MOVE: &str = "its session cannot move";
const SAME_TERM: &str = "no primary of a later term has opened";
const NO_HAZARDS: &str = "the new primary's agent has not listed its tables and views";
const HAZARD: &str = "it names a view that calls a routine, or writes while a table is outside InnoDB";
const OTHER_REPLY: &str = "its replay has given another reply, or needs a value that was lost";

impl Session {
    pub(super) fn has_continuity(&self) -> bool {
        self.context.shared.options.continuity != Continuity::Off
    }

    /// Starts a recording if the command may begin a transaction, and a digest if its reply is recorded.
    pub(super) fn before_exchange(&mut self, command: &Command) {
        if !self.has_continuity() {
            return;
        }
        let is_first = self.recording.is_none()
            && self.state.transaction == Transaction::None
            && !self.state.commits_each_statement();
        if command.kind() == Some(Kind::Begin) || is_first && command.runs_or_prepares().is_some() {
            self.end_recording();
            // A replica has no term, and may be behind the one that was lost.
            let is_replayable = self.context.port == Port::Primary
                && self.pin().is_none()
                && !self.state.has_next_transaction();
            let recording = Recording::new(&self.context.shared.continuity.budget, is_replayable);
            self.recording = Some(Box::new(recording));
        }
        let is_recorded = self.recording.as_ref().is_some_and(|recording| recording.records(command));
        self.digest = is_recorded.then(|| Box::new(self.context.shared.continuity.digest()));
    }

    /// Takes a reply that the session's state already reflects.
    pub(super) fn record(&mut self, command: &Command, summary: &Summary) {
        let digest = self.digest.take();
        let Some(recording) = &mut self.recording else { return };
        let prepared = &self.state.prepared;
        recording.on_reply(command, summary, digest.as_deref(), || prepared.with_types(command));
        let has_ended = matches!(command.kind(), Some(Kind::Commit | Kind::Rollback));
        let keeps_savepoint = recording.has_savepoint() && !self.state.commits_each_statement();
        if has_ended || self.state.transaction == Transaction::None && !keeps_savepoint {
            self.end_recording();
        } else if recording.steps().is_none() {
            self.close_retained();
        }
    }

    pub(super) fn end_recording(&mut self) {
        self.recording = None;
        self.close_retained();
    }

    fn close_retained(&mut self) {
        for id in self.state.prepared.release_retained() {
            if let Some(server) = &mut self.server {
                server.queue(CLOSE, &id.to_le_bytes());
            }
        }
    }

    /// Forgets a prepared statement unless a replay needs it. Returns the id to close on the server.
    pub(super) fn close_prepared(&mut self, id: u32) -> Option<u32> {
        let Some(recording) = self.recording.as_mut().filter(|recording| recording.executes(id)) else {
            return self.state.prepared.close(id);
        };
        recording.reserve(self.state.prepared.bytes_of(id));
        let awaits_replay = matches!(self.state.transaction, Transaction::Lost { .. });
        self.state.prepared.retain(id, awaits_replay)
    }

    /// Prepares the repetition of a command whose connection broke before any reply. Returns false if there can be none.
    pub(super) fn prepare_repetition(&mut self, command: &Command, retry: &mut Retry) -> bool {
        let Some(statement) = command.runs().filter(|_| self.has_continuity()) else { return false };
        let is_repeatable = statement.is_repeatable() && retry.interruption == Interruption::None;
        let is_row_statement = matches!(statement.kind, Kind::Read | Kind::Write) || statement.only_reads();
        let has_autocommit = self.state.commits_each_statement();
        let may_repeat = match (self.state.transaction, &mut self.recording) {
            (Transaction::None, _) if statement.only_reads() => is_repeatable && !self.state.has_open_work(),
            // Without autocommit, the statement has begun a transaction.
            (Transaction::None, Some(_)) if is_row_statement && is_repeatable && !has_autocommit => {
                self.state.transaction = Transaction::Open;
                true
            }
            (Transaction::Open, Some(recording)) if statement.is_plain_commit => recording.has_only_read(),
            (Transaction::Open, Some(recording)) => {
                if !is_repeatable {
                    recording.stop();
                }
                is_row_statement
            }
            _ => false,
        };
        if may_repeat {
            retry.renew(&self.context);
            retry.on_interrupted();
        }
        may_repeat
    }

    /// Returns whether the lost transaction may continue with this command, as far as is known without a server.
    pub(super) fn may_resume(&self, command: &Command) -> bool {
        self.resumption(command, true).is_some()
    }

    fn resumption(&self, command: &Command, is_later_term: bool) -> Option<Resumption> {
        self.recording.as_ref()?.resumption(command.runs(), is_later_term)
    }

    /// Returns whether the command sends a part of a parameter, which a later replay could use up.
    pub(super) fn must_follow_replay(&self, command: &Command) -> bool {
        command.code == LONG_DATA
            && matches!(self.state.transaction, Transaction::Lost { .. })
            && self.may_resume(command)
    }

    /// Continues a lost transaction on the current server, or ends its recording so that the client gets error 1213.
    pub(super) async fn resume_transaction(
        &mut self,
        command: &Command,
        retry: &mut Retry,
    ) -> Result<(), End> {
        match self.try_resumption(command, retry).await? {
            Ok(()) => {
                self.count(Fate::Replayed, "");
                retry.on_checked();
                retry.renew(&self.context);
                self.close_retained();
            }
            Err(obstacle) => {
                retry.obstacle = obstacle;
                self.end_recording();
            }
        }
        Ok(())
    }

    async fn try_resumption(
        &mut self,
        command: &Command,
        retry: &Retry,
    ) -> Result<Result<(), &'static str>, End> {
        let Some(resumption) = self.resumption(command, self.term > self.lost_term) else {
            return Ok(Err(SAME_TERM));
        };
        let Some(hazards) = self.hazards().await else { return Ok(Err(NO_HAZARDS)) };
        let was_sent = retry.interruption == Interruption::Unchecked;
        if !self.steps_avoid(&hazards) || was_sent && !self.avoids(&hazards, command) {
            return Ok(Err(HAZARD));
        }
        match resumption {
            Resumption::Replay if !self.replay().await? => return Ok(Err(OTHER_REPLY)),
            Resumption::Replay => {}
            Resumption::Commit => self.state.transaction = Transaction::None,
        }
        Ok(Ok(()))
    }

    /// Decides whether a statement outside a transaction is sent again. Returns the client's error if it is not.
    pub(super) async fn check_repetition(
        &mut self,
        command: &Command,
        retry: &mut Retry,
    ) -> Result<Option<Vec<u8>>, End> {
        if !self.hazards().await.is_some_and(|hazards| self.avoids(&hazards, command)) {
            return Err(self.on_lost_statement(command));
        }
        let is_write = command.kind() == Some(Kind::Write);
        if is_write && (retry.was_repeated || self.term <= self.lost_term) {
            self.count(Fate::GivenUp, if retry.was_repeated { NOT_RECORDED } else { SAME_TERM });
            return Ok(Some(errors::rolled_back()));
        }
        self.count(Fate::Replayed, "");
        retry.on_checked();
        Ok(None)
    }

    async fn hazards(&mut self) -> Option<Arc<ReplayHazards>> {
        let (shared, target) = (&self.context.shared, &self.server.as_ref()?.target);
        let hazards = shared.continuity.hazards.of(shared.options.peers.as_deref()?, target, self.lost_term);
        timeout(shared.options.wait, hazards).await.ok()?
    }

    fn avoids(&self, hazards: &ReplayHazards, command: &Command) -> bool {
        let sql = match command.prepared {
            Some(id) => self.state.prepared.text_of(id),
            None => Some(command.argument()),
        };
        command.runs().is_some_and(|statement| permits(hazards, statement, sql))
    }

    fn steps_avoid(&self, hazards: &ReplayHazards) -> bool {
        let Some(steps) = self.recording.as_ref().and_then(|recording| recording.steps()) else {
            // The transaction has only read, and its texts were not kept.
            return hazards.active_views.is_empty();
        };
        steps.iter().all(|step| {
            let sql = match step.prepared {
                Some(id) => self.state.prepared.text_of(id),
                None => step.payload.get(1..),
            };
            permits(hazards, &step.statement, sql)
        })
    }

    /// Runs the recorded steps again. Returns whether all replies were those that the client has seen.
    async fn replay(&mut self) -> Result<bool, End> {
        let steps = self.recording.as_mut().map(|recording| recording.take_steps()).unwrap_or_default();
        self.state.transaction = Transaction::None;
        let mut result = Ok(true);
        for step in &steps {
            result = self.replay_step(step).await;
            if !matches!(result, Ok(true)) {
                break;
            }
        }
        if let Some(recording) = &mut self.recording {
            recording.stop();
        }
        let is_rolled_back = match (result, &mut self.server) {
            (Ok(true), _) => return Ok(true),
            (Ok(false) | Err(End::Unsafe(_)), Some(server)) => {
                server.query("ROLLBACK AND NO CHAIN NO RELEASE").await.is_ok()
            }
            (Err(End::ServerLeft), _) => false,
            (result, _) => {
                self.server = None;
                return result;
            }
        };
        self.state.transaction = Transaction::Lost { reported: false };
        if !is_rolled_back {
            self.on_disconnect().await?;
        }
        Ok(false)
    }

    async fn replay_step(&mut self, step: &Step) -> Result<bool, End> {
        let mut command = Command::of_payload(&step.payload);
        command.statement = Some(Arc::clone(&step.statement));
        command.prepared = step.prepared;
        if self.admit(&mut command).await?.is_some() {
            return Ok(false);
        }
        if self.context.registration.signals.has_lost_lock() {
            return Err(End::Killed);
        }
        let server = self.server.as_mut().ok_or(End::ServerLeft)?;
        if command.code != QUERY && self.state.prepared.address_replay(&mut command).is_none() {
            return Ok(false);
        }
        server.link.put(&command.packet);
        let target = server.target.clone();
        let mut digest = self.context.shared.continuity.digest();
        let summary = tokio::select! {
            biased;
            summary = read_reply(server, &mut digest) => summary.map_err(|_| End::ServerLeft)?,
            () = self.client.closed() => return Err(End::ClientLeft),
            () = self.context.until_server_abandoned(&target) => return Err(End::ServerLeft),
        };
        self.state.on_reply(&command, &summary, self.context.shared.stored_objects.takes_locks());
        Ok(!summary.failed && digest.finish() == Some(step.digest))
    }

    pub(super) fn count(&self, fate: Fate, reason: &'static str) {
        self.context.shared.continuity.tally.count(fate, self.lost_term);
        if self.has_continuity() {
            let user = String::from_utf8_lossy(&self.handshake.user);
            let client = self.context.origin.client;
            let reason = Some(reason).filter(|reason| !reason.is_empty());
            tracing::info!(?user, %client, outcome = fate.name(), reason, "the server of a client's transaction was lost");
        }
    }
}

/// Sends the queued command, and reads its reply into the digest.
async fn read_reply(server: &mut Server, digest: &mut Digest) -> io::Result<Summary> {
    server.link.flush().await?;
    let mut reply = Reply::new(Shape::Results, server.capabilities);
    while !reply.is_done() {
        let head = server.link.next().await?;
        let packet = server.link.take(PAYLOAD_MAX).await?;
        if !reply.is_status_packet(head) {
            reply.on_forwarded(head, &packet[HEADER..]);
            digest.add(&packet);
        } else if let Some(ok) = reply.on_status_packet(&packet[HEADER..])? {
            digest.add_status(&ok);
        }
    }
    Ok(reply.summary)
}
