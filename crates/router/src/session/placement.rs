//! Keeps a session on the right server: drains it, leaves a server, and moves it to the next one.

use super::context::{DROPPED_SERVER_TIMEOUT, Retry};
use super::{End, Session};
use crate::command::Command;
use crate::continuity::Fate;
use crate::drain::{Held, STALL};
use crate::errors::Obstacle;
use crate::link::{Head, PAYLOAD_MAX};
use crate::login;
use crate::reason::PinReason;
use crate::routes::{Port, Routes, Target};
use crate::server::{Failure, Server};
use crate::sql::{Kind, leftover};
use crate::state::Transaction;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The time that a client gets to read warnings or row counts before a capture overwrites them.
const DIAGNOSTICS_GRACE: Duration = Duration::from_millis(50);
/// The longer grace period after `SQL_CALC_FOUND_ROWS`, which `FOUND_ROWS()` nearly always follows.
const FOUND_ROWS_GRACE: Duration = Duration::from_millis(500);
/// The deadline for a capture that the session can do without, on a replaced server that may hang.
const OPTIONAL_CAPTURE_TIMEOUT: Duration = Duration::from_millis(200);

impl Session {
    /// Returns whether commands can go to the current server without further checks.
    pub(super) fn is_on_routed_server(&mut self) -> bool {
        let routes = self.context.routes.borrow();
        let is_right = |server: &Server| !self.is_replaced_in(&routes, server);
        // A drain ends when the election begins, which is before the routes name the new primary.
        let has_open_primary = routes.primary.as_ref().is_some_and(|primary| !primary.opens);
        let awaits_primary = self.context.is_held_by(&routes) || self.awaits_primary && !has_open_primary;
        let is_on_routed_server = !awaits_primary && self.server.as_ref().is_some_and(is_right);
        self.awaits_primary = awaits_primary;
        self.may_be_disconnected |= self.context.port == Port::Primary && routes.primary.is_none();
        if is_on_routed_server {
            self.unlisted_since = None;
        }
        is_on_routed_server
    }

    fn is_replaced(&self) -> bool {
        self.server.as_ref().is_some_and(|server| self.is_replaced_in(&self.context.routes.borrow(), server))
    }

    fn is_replaced_in(&self, routes: &Routes, server: &Server) -> bool {
        // A reader's host stays with its lock, so only the holder itself follows the routes.
        if self.is_lock_holder {
            self.context.port.has_replaced(routes, &server.target)
        } else {
            self.context.is_replaced_in(routes, &server.target)
        }
    }

    pub(super) fn replace_server(&mut self, server: Option<Server>) -> Option<Server> {
        self.may_be_disconnected = false;
        self.term = server.as_ref().map_or(self.term, |server| server.target.term);
        self.context
            .registration
            .set_thread(server.as_ref().map(|server| (server.target.clone(), server.greeting.id)));
        std::mem::replace(&mut self.server, server)
    }

    /// Reacts to a drain, a new route or a shutdown. Returns the time at which to look again.
    pub(super) async fn follow_routes_while_idle(&mut self) -> Result<Option<Instant>, End> {
        // A deadline that passes during this call must still wake the session.
        let began = Instant::now();
        let is_stopping = *self.context.stopping.borrow();
        if is_stopping || self.context.is_draining() || self.is_replaced() {
            let grace =
                if self.state.leftovers.has_calculated_rows { FOUND_ROWS_GRACE } else { DIAGNOSTICS_GRACE };
            let grace_end = self.idle_since + grace;
            if self.state.leftovers.are_expected()
                && self.state.transaction != Transaction::Open
                && !self.state.is_captured()
                && Instant::now() < grace_end
                && !is_stopping
            {
                return Ok(Some(grace_end));
            }
            self.settle().await?;
        }
        if is_stopping && !self.has_open_work() {
            return Err(End::Stopping);
        }
        let stall_at = self.publish_stall();
        if self.server.is_some() {
            // An idle lock holder must not keep its host on a dropped replica.
            let stay_end = self
                .unlisted_since
                .filter(|_| self.is_lock_holder)
                .map(|since| since + DROPPED_SERVER_TIMEOUT);
            return Ok([stall_at, self.short_lock_end(), stay_end]
                .into_iter()
                .flatten()
                .filter(|at| *at > began)
                .min());
        }
        self.context.set_busy(false);
        match self.idle_since.checked_add(self.state.wait_timeout()) {
            Some(expiry) if Instant::now() >= expiry => Err(End::Killed),
            expiry => Ok(expiry),
        }
    }

    /// Tells a drain whether the session's open work has stalled. Returns the time at which it would.
    fn publish_stall(&mut self) -> Option<Instant> {
        let is_awaited = self.context.is_draining() && self.has_open_work();
        let stall_at = self.idle_since + STALL;
        self.has_stalled |= is_awaited && Instant::now() >= stall_at;
        self.context.registration.set_stalled(is_awaited && self.has_stalled);
        is_awaited.then_some(stall_at)
    }

    /// Captures the state once the open work is finished, and leaves a replaced server.
    async fn settle(&mut self) -> Result<(), End> {
        self.capture().await?;
        if !self.state.may_hold_lock() {
            self.withdraw_locks();
        }
        if self.has_open_work() && (self.state.may_be_in_transaction() || !self.is_replaced()) {
            return Ok(());
        }
        self.context.registration.set_stalled(false);
        self.publish_pin();
        self.context.set_busy(false);
        if self.is_replaced() && !self.may_stay_as_reader() {
            self.leave().await?;
        }
        Ok(())
    }

    /// A reader that cannot move stays on any server that is fresh, and sits out short gaps in the list of replicas.
    fn may_stay_as_reader(&mut self) -> bool {
        if self.context.port == Port::Primary || self.pin().is_none() && self.state.survives_server() {
            return false;
        }
        if self.server.as_ref().is_some_and(|server| self.context.routes.borrow().lists(&server.target)) {
            self.unlisted_since = None;
            return true;
        }
        self.unlisted_since.get_or_insert_with(Instant::now).elapsed() < DROPPED_SERVER_TIMEOUT
    }

    async fn capture(&mut self) -> Result<(), End> {
        let can_log_in = self.credential.is_some() && self.is_started;
        let is_optional = self.is_replaced() && self.state.survives_server();
        let (state, Some(server)) = (&mut self.state, &mut self.server) else { return Ok(()) };
        let peers = self.context.shared.options.peers.as_deref();
        let used_by_objects = self.context.shared.stored_objects.used_state();
        let capture = async {
            state.resolve_doubts(server).await?;
            if state.has_open_work() {
                return Ok(());
            }
            if can_log_in && state.pin().is_none() {
                state.capture(server, peers, used_by_objects).await?;
            }
            state.rule_out_locks(server).await
        };
        // Each query has a deadline of its own.
        let limit = if is_optional { OPTIONAL_CAPTURE_TIMEOUT } else { Duration::MAX };
        match timeout(limit, Box::pin(capture)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(Failure::Unsupported(reason))) => Err(End::Unsafe(reason)),
            _ => self.drop_server(),
        }
    }

    pub(super) async fn leave(&mut self) -> Result<(), End> {
        if let Some(server) = self.server.take() {
            server.quit().await;
        }
        self.drop_server()
    }

    /// Continues without the server if the session's state is known.
    fn drop_server(&mut self) -> Result<(), End> {
        self.server = None;
        let obstacle = self.pin().or((!self.state.survives_server()).then_some(PinReason::LostServer));
        if let Some(reason) = obstacle {
            self.lost_term = self.term;
            self.owes_rollback_error = self.has_continuity() && self.state.rolls_back_with_server();
            return Err(End::Pinned(reason));
        }
        self.replace_server(None);
        match (self.state.transaction, &self.recording) {
            (Transaction::None, Some(recording)) if recording.has_savepoint() => {
                self.state.transaction = Transaction::Open;
            }
            (Transaction::None, Some(_)) => self.end_recording(),
            _ => {}
        }
        if !matches!(self.state.transaction, Transaction::Lost { .. }) {
            self.lost_term = self.term;
        }
        self.state.on_server_left();
        self.has_moved = true;
        Ok(())
    }

    /// Waits until the session has a server for the command. Returns false when the time is up.
    pub(super) async fn acquire_server(&mut self, command: &Command, retry: &mut Retry) -> Result<bool, End> {
        let reads_diagnostics = command
            .statement
            .as_ref()
            .is_some_and(|it| it.reads & leftover::DIAGNOSTICS != 0 && it.kind != Kind::Compound);
        // Such statements may not keep a session on a replaced server one after the other.
        let may_stay = !self.is_replaced() || !self.state.leftovers.were_just_read;
        if reads_diagnostics && may_stay && self.server.is_some() && !self.state.is_captured() {
            return Ok(true);
        }
        // A new connection on which the state is not restored yet.
        let mut next = None;
        let held = Held {
            since: retry.since,
            opens_work: self.state.may_open_work(command),
            has_stalled: self.has_stalled,
        };
        // Other sessions may be waiting for the lock, however old it is.
        let releases_lock = self.state.named_locks.held_since.is_some()
            && command.runs().is_some_and(|it| it.releases_lock());
        loop {
            self.context.set_busy(true);
            self.context.check_pass(held);
            self.context.has_pass |= releases_lock;
            if self.is_on_routed_server() {
                return Ok(true);
            }
            if self.awaits_primary || self.is_replaced() {
                self.settle().await?;
                if self.server.is_some() && (self.has_open_work() || self.context.port == Port::Replica) {
                    return Ok(true);
                }
            }
            let refusal = if self.server.is_none() { self.try_move(&mut next).await? } else { None };
            self.context.set_busy(true);
            if self.is_on_routed_server() {
                return Ok(true);
            }
            if self.server.is_none() || self.state.is_captured() || self.pin().is_some() {
                self.context.set_busy(false);
            }
            if retry.is_over() {
                let Some(error) = refusal else { return Ok(false) };
                self.client.put_payload(command.number.wrapping_add(1), &error);
                return Err(Failure::Refused(error).into());
            }
            let server = async {
                let Some(server) = &mut self.server else { return std::future::pending().await };
                server.link.next().await
            };
            let signals = std::sync::Arc::clone(&self.context.registration.signals);
            tokio::select! {
                biased;
                () = self.client.closed(), if !command.is_partial() => return Err(End::ClientLeft),
                () = signals.killed.notified() => return Err(End::Killed),
                _ = server => self.on_disconnect().await?,
                () = self.context.pause(retry) => {}
            }
        }
    }

    /// Makes one attempt to continue the session on the server that the routes name. Returns the error of a server that
    /// is open and refuses the session for now, which the client gets if no time is left.
    async fn try_move(&mut self, next: &mut Option<Server>) -> Result<Option<Vec<u8>>, End> {
        let Some(target) = self.context.claim_target() else { return Ok(None) };
        let Session { context, state, handshake, .. } = self;
        let credential = self.credential.as_ref().ok_or(End::Pinned(PinReason::Login))?;
        let attempt = async {
            let mut server = match next.take().filter(|server| !context.has_replaced(&server.target)) {
                Some(server) => server,
                None if target.opens => {
                    login::log_in_early(&target, context.source(&target), handshake, credential).await?
                }
                None => login::log_in(&target, context.source(&target), handshake, credential).await?,
            };
            // Until the promotion is over, the server may lack the session's schema and tables. The routes can also
            // still name a primary that has been fenced.
            if (target.opens || context.port == Port::Primary) && !server.is_writable().await? {
                *next = Some(server);
                return Ok(None);
            }
            let account = state.restore(&mut server, &context.shared.variables).await?;
            context.check_account(&account, &server)?;
            context.shared.stored_objects.wait_for_scan().await;
            if state.lacks_state_for(context.shared.stored_objects.used_state()) {
                server.quit().await;
                return Err(Failure::Unsupported(
                    "a stored object uses state that stayed on the previous server",
                ));
            }
            Ok(Some(server))
        };
        match context.unless_replaced(&target, Box::pin(attempt)).await {
            Ok(Some(server)) => {
                self.replace_server(Some(server));
                self.state.on_moved();
                self.awaits_primary = false;
                // The session must learn of a lock on the previous primary before it runs a command.
                self.context.shared.check_locks();
                self.context.shared.counts.moved();
            }
            Ok(None) => {}
            Err(failure) if failure.is_temporary() => {
                self.context.avoid(&target, &failure);
                let is_open = !target.opens && failure.obstacle() != Some(Obstacle::Unavailable);
                if is_open && let Failure::Refused(error) = failure {
                    return Ok(Some(error));
                }
            }
            Err(failure) => return Err(failure.into()),
        }
        Ok(None)
    }

    /// Leaves a server that has closed the connection, so that the command does not get lost there.
    pub(super) async fn check_connection(&mut self, command: &Command) -> Result<(), End> {
        self.may_be_disconnected = false;
        let reads = command.runs_or_prepares().map_or(0, |statement| statement.reads);
        // A ping would overwrite these values.
        if (reads | self.context.shared.stored_objects.used_state()) & leftover::DIAGNOSTICS != 0 {
            return Ok(());
        }
        let server = self.server.as_mut().ok_or(End::ServerLeft)?;
        let target = server.target.clone();
        match self.context.unless_replaced(&target, self.state.ping(server)).await {
            Ok(()) => Ok(()),
            Err(_) => self.drop_server(),
        }
    }

    /// Handles a server that closes an idle session. If the session ends, the client gets the server's last error.
    pub(super) async fn on_idle_server(&mut self, head: Option<Head>) -> Result<(), End> {
        let mut farewell = None;
        if let (Some(_), Some(server)) = (head, &mut self.server) {
            farewell = timeout(OPTIONAL_CAPTURE_TIMEOUT, server.link.take(PAYLOAD_MAX))
                .await
                .ok()
                .and_then(Result::ok);
        }
        self.on_disconnect().await.inspect_err(|_| self.client.put(&farewell.unwrap_or_default()))
    }

    /// Handles a closed connection. A server that still serves others has ended this session on purpose, by KILL or a
    /// timeout, and then the client's connection ends too.
    pub(super) async fn on_disconnect(&mut self) -> Result<(), End> {
        let target = self.server.take().ok_or(End::ServerLeft)?.target;
        let was_expected = self.may_be_disconnected;
        let dropped = self.drop_server();
        if !was_expected && self.still_serves(&target).await? { Err(End::Killed) } else { dropped }
    }

    /// Returns whether a server that has closed this session's connection still serves other sessions.
    pub(super) async fn still_serves(&mut self, target: &Target) -> Result<bool, Failure> {
        let Session { context, handshake, credential: Some(credential), awaits_primary: false, .. } = self
        else {
            return Ok(false);
        };
        let probe = async {
            let mut server = login::log_in(target, context.source(target), handshake, credential).await?;
            let was_replica = target.term == 0;
            // An offline MariaDB replica refuses only this query, and not the login.
            let still_serves = server.is_writable().await? || was_replica;
            server.quit().await;
            Ok(still_serves)
        };
        context.unless_replaced(target, Box::pin(probe)).await.or_else(|failure| match failure.obstacle() {
            Some(Obstacle::Unavailable | Obstacle::InitConnect) => Ok(false),
            Some(Obstacle::Full) => Ok(true),
            None => Err(failure),
        })
    }

    /// Returns whether the session can recover if a read-only primary refuses this command.
    pub(super) fn recovers_from_refusal(&self, command: &Command) -> bool {
        let Some(statement) = command.runs() else { return false };
        let has_committed_nothing = match self.state.transaction {
            Transaction::None => statement.kind != Kind::Compound && !self.state.has_open_work(),
            _ => {
                matches!(statement.kind, Kind::Read | Kind::Write | Kind::Commit)
                    && self.state.survives_server()
            }
        };
        let changes_session = !statement.effects.is_empty() || !statement.kills.is_empty();
        self.context.port == Port::Primary
            && has_committed_nothing
            && !changes_session
            && !command.is_partial()
            && self.pin().is_none()
    }

    /// Leaves a primary that has stopped accepting writes without a drain.
    pub(super) async fn on_refused(&mut self, retry: &mut Retry) -> Result<(), End> {
        if !self.state.may_be_in_transaction() {
            self.capture().await?;
            self.context.shared.counts.repeated();
        }
        self.leave().await?;
        self.context.set_busy(false);
        if std::mem::replace(&mut retry.was_refused, true) {
            self.context.pause(retry).await;
        }
        Ok(())
    }

    /// Handles a connection that broke before any reply. The session continues only if the command cannot have committed.
    /// Otherwise the connection closes without an error packet, as a dead server's does, so that the client reconnects.
    pub(super) async fn on_broken(&mut self, command: &Command, retry: &mut Retry) -> Result<(), End> {
        let was_rolled_back = self.state.transaction == Transaction::Open
            && matches!(command.kind(), Some(Kind::Read | Kind::Write));
        let began_only = !self.state.may_be_in_transaction() && command.kind() == Some(Kind::Begin);
        let commits_nothing = self.has_continuity()
            && self.state.transaction == Transaction::None
            && command.runs().is_some_and(|it| it.is_plain_commit);
        let may_continue = self.prepare_repetition(command, retry)
            || was_rolled_back
            || (began_only || commits_nothing || command.is_harmless()) && !retry.is_over();
        self.continue_if(may_continue && !command.is_partial(), command).await
    }

    /// Leaves a broken connection, and ends the session unless it can continue without it.
    pub(super) async fn continue_if(&mut self, may_continue: bool, command: &Command) -> Result<(), End> {
        let result = if may_continue { self.on_disconnect().await } else { Err(End::ServerLeft) };
        // The COMMIT of reads has no tag, and a view may have written.
        self.owes_rollback_error &= command.kind() != Some(Kind::Commit);
        if result.is_err() {
            self.lost_term = self.term;
            self.on_lost_statement(command);
        }
        result
    }

    /// Counts a command whose client loses its connection.
    pub(super) fn on_lost_statement(&mut self, command: &Command) -> End {
        self.server = None;
        self.context.shared.counts.lost();
        let is_in_transaction = self.state.transaction != Transaction::None;
        let may_have_committed = command.runs().is_some_and(|it| match it.kind {
            Kind::Read | Kind::Write | Kind::Set => it.may_write() && !is_in_transaction,
            Kind::Begin | Kind::Commit => is_in_transaction,
            Kind::Rollback => false,
            Kind::Compound | Kind::Other => !it.only_reads(),
        });
        if may_have_committed {
            self.count(Fate::Unknown, "its statement may have committed without a tag");
        }
        End::ServerLeft
    }
}
