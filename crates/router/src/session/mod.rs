//! One client's session. This file waits for commands and decides whether they may run.

mod commit;
mod confirmation;
mod context;
mod doubt;
mod ending;
mod exchange;
mod kill;
mod lease;
mod locks;
mod pacing;
mod placement;
mod refusals;
mod replay;
mod start;

use crate::closings::AccountUse;
use crate::command::{
    BINLOG_DUMP, BINLOG_DUMP_GTID, CHANGE_USER, CLOSE, Command, INIT_DB, PING, PREPARE, QUERY, QUIT,
    REGISTER_REPLICA, RESET_CONNECTION, SET_OPTION, TABLE_DUMP,
};
use crate::continuity::{Digest, Fate, Recording};
use crate::drain::STALL;
use crate::errors;
use crate::link::{Head, Link, PAYLOAD_MAX};
use crate::listener::Shared;
use crate::login::{Credential, Handshake};
use crate::reason::PinReason;
use crate::reply::{Shape, Summary};
use crate::routes::Port;
use crate::server::Server;
use crate::sql::{Binlog, Kind, leftover};
use crate::state::{State, Transaction};
use context::{Context, Interruption, Retry};
use ending::End;
use exchange::Outcome;
use mysql_common::constants::CapabilityFlags;
use pacing::Writes;
use std::future::pending;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

struct Session {
    context: Context,
    client: Link,
    handshake: Handshake,
    /// The certificate that was offered to this client.
    tls: Option<crate::tls::Tls>,
    credential: Option<Arc<Credential>>,
    /// `None` between leaving a server and the next command.
    server: Option<Server>,
    state: State,
    /// False while the server allows only a change of the expired password.
    is_started: bool,
    /// The session has taken part in a drain, and no primary has been open since.
    awaits_primary: bool,
    /// The routes have lacked a primary since the connection was last checked. The server may have ended its sessions then,
    /// and after a partition that news can arrive much later than the new routes.
    may_be_disconnected: bool,
    idle_since: Instant,
    /// Since when a pinned reader has been on a server that the routes no longer list.
    unlisted_since: Option<Instant>,
    /// The term of the session's current or last server.
    term: u64,
    /// The session has left a server, where its statements of SQL's PREPARE have stayed.
    has_moved: bool,
    /// The session's current or last open work has stalled.
    has_stalled: bool,
    /// The other sessions of the client's host know that this one may hold a lock.
    is_lock_holder: bool,
    /// When the open transaction first sent a statement that may have committed.
    first_write_at: Option<Instant>,
    writes: Writes,
    account_use: Option<AccountUse>,
    /// The open or lost transaction, if the port has seen it begin.
    recording: Option<Box<Recording>>,
    /// The digest of the reply that is being relayed, if it is recorded.
    digest: Option<Box<Digest>>,
    /// The term of the server on which the session has last lost its work.
    lost_term: u64,
    /// The session ends, and its client has yet to learn that its transaction was rolled back.
    owes_rollback_error: bool,
}

/// Serves a client until its session ends.
pub(crate) async fn serve(
    shared: Arc<Shared>,
    port: Port,
    stream: TcpStream,
    stopping: watch::Receiver<bool>,
) -> End {
    // Rare paths are boxed, here and below, so that an idle session does not reserve memory for them.
    let mut session = match Box::pin(Session::accept(shared, port, stream, stopping)).await {
        Ok(session) => session,
        Err(end) => return end,
    };
    let end = loop {
        if let Err(end) = session.turn().await {
            break end;
        }
    };
    Box::pin(session.close(&end)).await;
    end
}

impl Session {
    async fn turn(&mut self) -> Result<(), End> {
        let replied = self.writes.replied_with_row_locks;
        self.context.registration.signals.set_idle_with_row_locks(replied);
        let head = self.idle().await?;
        self.context.registration.signals.set_idle_with_row_locks(None);
        if !self.state.may_be_in_transaction() {
            self.writes.began = Instant::now();
        }
        if self.has_open_work() {
            self.has_stalled |= self.idle_since.elapsed() >= STALL;
        }
        let packet = self.client.take(PAYLOAD_MAX).await.map_err(|_| End::ClientLeft)?;
        let mut command = Command::new(head, packet);
        self.state.analyze(&mut command);
        match command.code {
            QUIT => Err(End::ClientLeft),
            CHANGE_USER | CLOSE if command.is_partial() => {
                Err(End::Unsafe("the client sent a malformed command"))
            }
            CHANGE_USER => Box::pin(self.change_user(&command)).await,
            CLOSE => {
                let id = command.prepared.and_then(|id| self.close_prepared(id));
                if let (Some(id), Some(server)) = (id, &mut self.server) {
                    server.queue(CLOSE, &id.to_le_bytes());
                    // The idle session notices a broken connection.
                    let _ = server.link.flush().await;
                }
                Ok(())
            }
            BINLOG_DUMP | BINLOG_DUMP_GTID | TABLE_DUMP | REGISTER_REPLICA => {
                let text = "the client port is for clients: a replica connects to the server itself";
                self.reject(&mut command, &errors::error(1235, *b"42000", text)).await
            }
            _ => {
                let result = self.execute(&mut command).await;
                if let Err(end) = &result {
                    Box::pin(self.report_rollback(end, &mut command)).await;
                }
                result
            }
        }
    }

    fn pin(&self) -> Option<PinReason> {
        if self.credential.is_none() || !self.is_started { Some(PinReason::Login) } else { self.state.pin() }
    }

    fn publish_pin(&mut self) {
        if self.context.port == Port::Primary {
            self.context.registration.set_pin(self.pin());
        }
    }

    /// Waits for the client's next command, and follows the routes meanwhile.
    async fn idle(&mut self) -> Result<Head, End> {
        self.idle_since = Instant::now();
        self.context.has_pass = false;
        loop {
            let mut wake_at = None;
            if !self.is_on_routed_server() || *self.context.stopping.borrow() {
                wake_at = Box::pin(self.follow_routes_while_idle()).await?;
            } else {
                self.context.registration.set_stalled(false);
            }
            self.client.shrink();
            let server = async {
                let Some(server) = &mut self.server else { return pending().await };
                server.link.shrink();
                server.link.next().await
            };
            let timer = async {
                let Some(at) = wake_at else { return pending().await };
                sleep_until(at).await;
            };
            tokio::select! {
                // A command must not go to a server that is already known to have closed the connection.
                biased;
                head = server => Box::pin(self.on_idle_server(head.ok())).await?,
                () = self.context.registration.signals.killed.notified() => return Err(End::Killed),
                head = self.client.next() => return head.map_err(|_| End::ClientLeft),
                Ok(()) = self.context.routes.changed() => {}
                Ok(()) = self.context.stopping.changed() => {}
                () = timer => {}
            }
        }
    }

    /// Runs a command at most once, on whichever server the routes name.
    async fn execute(&mut self, command: &mut Command) -> Result<(), End> {
        let mut retry = Retry::new(&self.context);
        loop {
            if self.is_part_of_lost_transaction(command) && !self.may_resume(command) {
                return Box::pin(self.report_lost_transaction(command, &retry)).await;
            }
            self.context.set_busy(true);
            if !self.is_on_routed_server() {
                if !Box::pin(self.acquire_server(command, &mut retry)).await? {
                    return Box::pin(self.give_up(command, &retry)).await;
                }
                if self.is_part_of_lost_transaction(command) && !self.may_resume(command) {
                    continue;
                }
            }
            let unconfirmed = self.prepare_confirmation(command).await;
            if self.lacks_lease_for(command) {
                if retry.is_over() {
                    return Box::pin(self.give_up(command, &retry)).await;
                }
                Box::pin(self.await_lease(command, &mut retry)).await?;
                continue;
            }
            if self.may_be_disconnected && self.context.needs_lease(command) {
                Box::pin(self.check_connection(command)).await?;
                if !self.is_on_routed_server() || self.lacks_lease_for(command) {
                    continue;
                }
            }
            // Both steps take time, so the checks above are made again afterwards.
            if self.is_part_of_lost_transaction(command) || self.must_follow_replay(command) {
                Box::pin(self.resume_transaction(command, &mut retry)).await?;
                continue;
            }
            if retry.interruption == Interruption::Unchecked {
                match Box::pin(self.check_repetition(command, &mut retry)).await? {
                    Some(error) => return self.reject(command, &error).await,
                    None => continue,
                }
            }
            if let Some(answer) = self.admit(command).await? {
                return self.reject(command, &answer).await;
            }
            if self.context.registration.signals.has_lost_lock() {
                return Err(End::Killed);
            }
            self.has_stalled &= self.has_open_work() || !self.state.may_open_work(command);
            self.before_exchange(command);
            let outcome = match self.tag_for(command) {
                Some(commit) => {
                    Box::pin(self.exchange_with_tag(command, commit, unconfirmed.as_ref())).await?
                }
                None => self.exchange(command, unconfirmed.as_ref()).await?,
            };
            match outcome {
                Outcome::Answered(summary) => return self.finish(command, &summary).await,
                Outcome::Refused(error) => {
                    Box::pin(self.on_refused(&mut retry)).await?;
                    if retry.is_over() && !self.is_part_of_lost_transaction(command) {
                        return self.reject(command, &error).await;
                    }
                }
                Outcome::Broken => Box::pin(self.on_broken(command, &mut retry)).await?,
                Outcome::Unconfirmed => {
                    self.lost_term = self.term;
                    return Err(self.on_lost_statement(command));
                }
                Outcome::Uncommitted => {
                    retry.renew(&self.context);
                    retry.on_interrupted();
                    Box::pin(self.continue_if(true, command)).await?;
                }
                Outcome::InDoubt(doubt) => {
                    if Box::pin(self.resolve_doubt(command, *doubt, &mut retry)).await? {
                        return Ok(());
                    }
                }
            }
        }
    }

    /// Fails a command for which no server has become available.
    async fn give_up(&mut self, command: &mut Command, retry: &Retry) -> Result<(), End> {
        if self.is_part_of_lost_transaction(command) {
            return self
                .report_lost_transaction(
                    command,
                    &Retry { obstacle: "no primary has opened in time", ..*retry },
                )
                .await;
        }
        if retry.interruption == Interruption::Unchecked {
            return Err(self.on_lost_statement(command));
        }
        // Some applications take an error for an empty result, but reconnect after a closed connection. An open
        // transaction must not commit later without this statement.
        let has_open_work = self.server.is_some() && self.has_open_work();
        if command.kind() == Some(Kind::Read) || has_open_work {
            return Err(End::NoServer);
        }
        self.reject(command, &errors::no_server(self.context.port)).await
    }

    fn is_part_of_lost_transaction(&self, command: &Command) -> bool {
        match (self.state.transaction, command.kind()) {
            (_, None | Some(Kind::Rollback)) => false,
            // BEGIN commits an open transaction, so it may succeed only after the client has been told.
            (Transaction::Lost { reported }, Some(kind)) => !(reported && kind == Kind::Begin),
            _ => false,
        }
    }

    /// Fails a statement of a lost transaction. A client that carries on has swallowed the error and is disconnected.
    async fn report_lost_transaction(&mut self, command: &mut Command, retry: &Retry) -> Result<(), End> {
        self.end_recording();
        // The COMMIT of reads has no tag, and a view may have written.
        if retry.interruption == Interruption::Unchecked && command.kind() == Some(Kind::Commit) {
            return Err(self.on_lost_statement(command));
        }
        if self.state.transaction == (Transaction::Lost { reported: false }) {
            self.count(Fate::GivenUp, retry.obstacle);
        }
        self.reject(command, &errors::rolled_back()).await?;
        self.state.transaction = match (self.state.transaction, command.kind()) {
            (_, Some(Kind::Commit)) => Transaction::None,
            (Transaction::Lost { reported: false }, _) => Transaction::Lost { reported: true },
            _ => return Err(End::Unsafe("the client continued a transaction that was rolled back")),
        };
        Ok(())
    }

    /// Makes the last checks before a command is sent. Returns the answer if the port gives it in place of the server.
    async fn admit(&mut self, command: &mut Command) -> Result<Option<Vec<u8>>, End> {
        // A write depends on sql_log_bin, which a procedure may have changed.
        let needs_settings = command.code == PREPARE
            || command.runs().is_some_and(|it| {
                command.prepared.is_some() && it.reads == 0
                    || it.may_write() && it.reads & leftover::DIAGNOSTICS == 0
            });
        if needs_settings && self.state.has_stale_settings() {
            let server = self.server.as_mut().ok_or(End::ServerLeft)?;
            Box::pin(self.state.refresh_settings(server)).await?;
        }
        if let Some(refusal) = command.runs().and_then(|statement| self.refusal_of(statement)) {
            return Ok(Some(refusal));
        }
        let server = self.server.as_mut().ok_or(End::ServerLeft)?;
        if let Some(statement) = command.runs() {
            if !self.is_started && statement.kind == Kind::Compound {
                // Later statements would run before the account has been checked.
                return Ok(Some(errors::error(
                    1820,
                    *b"HY000",
                    "reset the expired password with a single statement first",
                )));
            }
            if command.prepared.is_some_and(|id| !self.state.may_execute(id)) {
                return Err(End::Unsafe(
                    "a prepared statement has moved and runs under other settings than at first",
                ));
            }
            if self.state.lacks_value_for(statement) {
                return Err(End::Unsafe("the statement reads a value that stayed on the previous server"));
            }
            if self.state.may_lack_insert_id_for(statement) {
                Box::pin(self.state.require_insert_id(server)).await?;
            }
            if self.state.leftovers.are_missing_for(statement) {
                return Ok(Some(errors::diagnostics_lost()));
            }
            if self.state.leftovers.has_wrong_row_count
                && (statement.reads | self.context.shared.stored_objects.used_state()) & leftover::ROW_COUNT
                    != 0
            {
                Box::pin(server.call(PING, &[])).await?;
            }
            if self.state.may_use_next_transaction(statement) {
                Box::pin(self.state.count_commits(server, command)).await?;
            }
        }
        match kill::targets(command) {
            kills if kills.is_empty() => Ok(None),
            kills => Box::pin(self.redirect_kills(command, &kills)).await,
        }
    }

    /// Updates the state after the server's reply, and sends the rest of that reply.
    async fn finish(&mut self, command: &Command, summary: &Summary) -> Result<(), End> {
        if command.shape() == Shape::Nothing {
            // A parameter that is sent in parts is not recorded.
            self.recording.iter_mut().for_each(|recording| recording.stop());
            return Ok(());
        }
        if matches!(self.state.transaction, Transaction::Lost { .. }) && command.runs().is_some() {
            if summary.failed {
                return Err(End::Unsafe("the client failed to end a transaction that was rolled back"));
            }
            self.state.transaction = Transaction::None;
        }
        if self.has_moved && command.code == QUERY && summary.error_code == errors::UNKNOWN_PREPARED_STATEMENT
        {
            // After the error, a pool would keep a connection on which the statement fails every time.
            self.client.discard_output();
            return Err(End::Unsafe("a statement of PREPARE stayed on the previous server"));
        }
        self.state.on_reply(command, summary, self.context.shared.stored_objects.takes_locks());
        self.record(command, summary);
        if command.code == SET_OPTION && !summary.failed {
            let is_on = command.argument().first() == Some(&0);
            self.handshake.capabilities.set(CapabilityFlags::CLIENT_MULTI_STATEMENTS, is_on);
        }
        if command.code == RESET_CONNECTION && !summary.failed {
            (self.state, self.is_started) = (self.state.cleared(), false);
            self.recording = None;
        }
        if !self.is_started {
            Box::pin(self.start()).await?;
        }
        let server = self.server.as_mut().ok_or(End::ServerLeft)?;
        let statement = command.runs();
        if self.context.port == Port::Replica
            && statement.is_some_and(|it| {
                it.allows_writes || it.runs_program() && (summary.reports_change || summary.failed)
            })
        {
            Box::pin(self.state.forbid_writes(server)).await?;
        }
        // Settings that are read now survive a crash of the server.
        let may_be_unlogged = statement.is_some_and(|it| it.binlog != Binlog::Kept);
        if self.state.has_stale_settings()
            && self.is_started
            && (may_be_unlogged || !self.state.leftovers.are_expected())
            && (command.code == INIT_DB || statement.is_some_and(|it| it.only_sets))
        {
            Box::pin(self.state.refresh_settings_after_set(server)).await?;
        }
        if self.state.named_locks.needs_check()
            && !self.state.leftovers.are_expected()
            && matches!(command.kind(), Some(Kind::Read | Kind::Set))
        {
            Box::pin(self.state.check_named_locks(server)).await?;
        }
        if self.is_lock_holder != self.state.may_hold_lock() {
            Box::pin(self.publish_locks()).await?;
        }
        self.publish_pin();
        let wait = self.count_writes(command, summary);
        if !wait.is_zero() {
            Box::pin(self.wait_for_replicas(wait)).await;
        }
        self.client.flush().await.map_err(|_| End::ClientLeft)
    }

    /// Answers a command that does not reach the session's server.
    async fn reject(&mut self, command: &mut Command, answer: &[u8]) -> Result<(), End> {
        if command.shape() == Shape::Nothing {
            return Err(End::Unsafe("a part of a parameter could not be delivered"));
        }
        let mut continues = command.is_partial();
        while continues {
            let head = self.client.next().await.map_err(|_| End::ClientLeft)?;
            self.client.take(PAYLOAD_MAX).await.map_err(|_| End::ClientLeft)?;
            (command.number, continues) = (head.number, head.len == PAYLOAD_MAX);
        }
        if let (Some(id), Some(server)) = (command.prepared, &mut self.server) {
            Box::pin(self.state.prepared.reset(id, server)).await?;
        }
        self.client.put_payload(command.number.wrapping_add(1), answer);
        self.client.flush().await.map_err(|_| End::ClientLeft)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An idle connection may take 16 KiB. Its buffers and settings need the rest.
    #[test]
    fn idle_session_is_small() {
        fn result_size<A, B, C, D, R>(_: impl Fn(A, B, C, D) -> R) -> usize {
            size_of::<R>()
        }
        let bytes = result_size(serve) + size_of::<Session>();
        assert!(bytes < 4 << 10, "{bytes}");
    }
}
