//! Keeps a session on the right server: drains it, leaves a server, and moves it to the next one.

use super::context::{DROPPED_SERVER_TIMEOUT, Retry, unless_temporary};
use super::{End, Session};
use crate::command::Command;
use crate::errors;
use crate::link::{Head, PAYLOAD_MAX};
use crate::login;
use crate::routes::Port;
use crate::server::{Failure, Server};
use crate::sessions::PinReason;
use crate::sql::{Kind, leftover};
use crate::state::Transaction;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The time that a client gets to read warnings or row counts before a capture overwrites them.
const DIAGNOSTICS_GRACE: Duration = Duration::from_millis(50);
/// The deadline for a capture that the session can do without, on a replaced server that may hang.
const OPTIONAL_CAPTURE_TIMEOUT: Duration = Duration::from_millis(200);

impl Session {
    /// Returns whether commands can go to the current server without further checks.
    pub(super) fn is_on_routed_server(&mut self) -> bool {
        let (port, routes) = (self.context.port, self.context.routes.borrow());
        let is_right = |server: &Server| !port.has_replaced(&routes, &server.target);
        // A drain ends when the election begins, which is before the routes name the new primary.
        let has_open_primary = routes.primary.as_ref().is_some_and(|primary| !primary.opens);
        self.awaits_primary = port.is_draining(&routes) || self.awaits_primary && !has_open_primary;
        let is_on_routed_server = !self.awaits_primary && self.server.as_ref().is_some_and(is_right);
        if is_on_routed_server {
            self.unlisted_since = None;
        }
        is_on_routed_server
    }

    fn is_replaced(&self) -> bool {
        self.server.as_ref().is_some_and(|server| self.context.has_replaced(&server.target))
    }

    pub(super) fn replace_server(&mut self, server: Option<Server>) -> Option<Server> {
        let thread = server.as_ref().map(|server| (server.target.clone(), server.greeting.id));
        self.context.registration.update(|entry| entry.thread = thread);
        std::mem::replace(&mut self.server, server)
    }

    /// Reacts to a drain, a new route or a shutdown. Returns the time at which to look again.
    pub(super) async fn follow_routes_while_idle(&mut self) -> Result<Option<Instant>, End> {
        let is_stopping = *self.context.stopping.borrow();
        if is_stopping || self.context.is_draining() || self.is_replaced() {
            let grace_end = self.idle_since + DIAGNOSTICS_GRACE;
            if self.state.leftovers.are_expected()
                && !self.state.is_captured()
                && Instant::now() < grace_end
                && !is_stopping
            {
                return Ok(Some(grace_end));
            }
            self.settle().await?;
        }
        if is_stopping && !self.state.has_open_work() {
            return Err(End::Stopping);
        }
        if self.server.is_some() {
            return Ok(None);
        }
        self.context.set_busy(false);
        match self.idle_since.checked_add(self.state.wait_timeout()) {
            Some(expiry) if Instant::now() >= expiry => Err(End::Killed),
            expiry => Ok(expiry),
        }
    }

    /// Captures the state once the open work is finished, and leaves a replaced server.
    async fn settle(&mut self) -> Result<(), End> {
        self.capture().await?;
        if self.state.has_open_work() && (self.state.may_be_in_transaction() || !self.is_replaced()) {
            return Ok(());
        }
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
        let is_movable = self.pin().is_none();
        let is_optional = self.is_replaced() && self.state.survives_server();
        let (state, Some(server)) = (&mut self.state, &mut self.server) else { return Ok(()) };
        let peers = self.context.shared.options.peers.as_deref();
        let used_by_objects = self.context.shared.stored_objects.used_state();
        let capture = async {
            if state.is_transaction_in_doubt() {
                state.refresh_status(server).await?;
            }
            if is_movable && !state.has_open_work() {
                state.capture(server, peers, used_by_objects).await?;
            }
            Ok(())
        };
        // Each query has a deadline of its own.
        let limit = if is_optional { OPTIONAL_CAPTURE_TIMEOUT } else { Duration::MAX };
        match timeout(limit, Box::pin(capture)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(Failure::Unsupported(reason))) => Err(End::Unsafe(reason)),
            _ => self.drop_server(),
        }
    }

    async fn leave(&mut self) -> Result<(), End> {
        if let Some(server) = self.server.take() {
            server.quit().await;
        }
        self.drop_server()
    }

    /// Continues without the server if the session's state is known.
    fn drop_server(&mut self) -> Result<(), End> {
        self.replace_server(None);
        if let Some(reason) = self.pin() {
            return Err(End::Pinned(reason));
        }
        if !self.state.survives_server() {
            return Err(End::Unsafe("the session's state was lost with its server"));
        }
        self.state.on_server_left();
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
        loop {
            self.context.set_busy(true);
            if self.awaits_primary || self.is_replaced() {
                self.settle().await?;
                if self.server.is_some() && (self.state.has_open_work() || self.context.port == Port::Replica)
                {
                    return Ok(true);
                }
            }
            if self.server.is_none() {
                self.try_move(&mut next, retry).await?;
            }
            self.context.set_busy(true);
            if self.is_on_routed_server() {
                return Ok(true);
            }
            if self.server.is_none() || self.state.is_captured() || self.pin().is_some() {
                self.context.set_busy(false);
            }
            if retry.is_over() {
                return Ok(false);
            }
            let server = async {
                let Some(server) = &mut self.server else { return std::future::pending().await };
                server.link.next().await
            };
            let killed = std::sync::Arc::clone(&self.context.registration.killed);
            tokio::select! {
                biased;
                () = self.client.closed(), if !command.is_partial() => return Err(End::ClientLeft),
                () = killed.notified() => return Err(End::Killed),
                _ = server => self.on_disconnect().await?,
                () = self.context.pause(retry) => {}
            }
        }
    }

    /// Makes one attempt to continue the session on the server that the routes name.
    async fn try_move(&mut self, next: &mut Option<Server>, retry: &Retry) -> Result<(), End> {
        let Some(target) = self.context.claim_target(retry) else { return Ok(()) };
        let Session { context, state, handshake, .. } = self;
        let credential = self.credential.as_ref().ok_or(End::Pinned(PinReason::Login))?;
        let attempt = async {
            let mut server = match next.take().filter(|server| !context.has_replaced(&server.target)) {
                Some(server) => server,
                None => login::log_in(&target, context.proxied(), handshake, credential).await?,
            };
            // Until the promotion is over, the server may lack the session's schema and tables. The routes can also
            // still name a primary that has been fenced.
            if (target.opens || context.port == Port::Primary) && !server.is_writable().await? {
                *next = Some(server);
                return Ok(None);
            }
            let account = state.restore(&mut server).await?;
            context.check_account(&account, &server)?;
            context.shared.stored_objects.wait_for_scan().await;
            if state.leftovers.has_lost(context.shared.stored_objects.used_state()) {
                server.quit().await;
                return Err(Failure::Unsupported(
                    "a stored object uses state that stayed on the previous server",
                ));
            }
            Ok(Some(server))
        };
        if let Some(server) =
            unless_temporary(context.unless_replaced(&target, Box::pin(attempt)).await)?.flatten()
        {
            self.replace_server(Some(server));
            self.awaits_primary = false;
            self.context.shared.counts.moved();
        }
        Ok(())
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
    async fn on_disconnect(&mut self) -> Result<(), End> {
        let target = self.server.take().ok_or(End::ServerLeft)?.target;
        self.drop_server()?;
        let Session { context, handshake, credential: Some(credential), .. } = self else {
            return Err(End::ServerLeft);
        };
        if self.awaits_primary {
            return Ok(());
        }
        let probe = async {
            let mut server = login::log_in(&target, context.proxied(), handshake, credential).await?;
            let was_replica = target.term == 0;
            let still_serves = was_replica || server.is_writable().await?;
            server.quit().await;
            Ok(still_serves)
        };
        match unless_temporary(context.unless_replaced(&target, Box::pin(probe)).await)? {
            Some(true) => Err(End::Killed),
            _ => Ok(()),
        }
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
    pub(super) async fn on_broken(&mut self, command: &Command, retry: &Retry) -> Result<(), End> {
        let was_rolled_back = self.state.transaction == Transaction::Open
            && matches!(command.kind(), Some(Kind::Read | Kind::Write));
        let began_only = !self.state.may_be_in_transaction() && command.kind() == Some(Kind::Begin);
        let mut result = Err(End::ServerLeft);
        if !command.is_partial()
            && (was_rolled_back || (began_only || command.is_harmless()) && !retry.is_over())
        {
            result = self.on_disconnect().await;
        }
        if result.is_err() {
            self.server = None;
            self.context.shared.counts.lost();
            self.client.put_payload(command.number.wrapping_add(1), &errors::outcome_unknown());
        }
        result
    }
}
