//! A session's view of its router: the routes, its entry in the list, and waiting for a server.

use crate::drain::{Held, Pass};
use crate::errors::{self, ACCESS_DENIED, Obstacle};
use crate::listener::Shared;
use crate::login::{self, Origin, Source};
use crate::readers::ReaderHost;
use crate::routes::{Port, Routes, Target};
use crate::server::{Failure, Server};
use crate::sessions::Registration;
use std::future::pending;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

/// The pause between attempts doubles from the first to the second value. A change of the routes ends it early.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(50);
/// How long a reader may keep using a server that the routes have dropped.
pub(super) const DROPPED_SERVER_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a command waits for a replaced primary. That server commits nothing more, but a reply may be on its way.
const REPLACED_PRIMARY_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct Context {
    pub(super) shared: Arc<Shared>,
    pub(super) port: Port,
    pub(super) origin: Origin,
    pub(super) registration: Registration,
    pub(super) routes: watch::Receiver<Routes>,
    pub(super) stopping: watch::Receiver<bool>,
    /// Present at the read port.
    pub(super) reader_host: Option<Arc<ReaderHost>>,
    pub(super) passes: watch::Receiver<Option<Pass>>,
    /// The drain does not hold the current command back.
    pub(super) has_pass: bool,
}

/// The progress of one command's or login's wait for a server.
pub(super) struct Retry {
    pub(super) since: Instant,
    pub(super) until: Instant,
    pub(super) attempts: u32,
    /// A primary has refused the command before.
    pub(super) was_refused: bool,
    pub(super) interruption: Interruption,
    /// The command has been sent again after an interruption.
    pub(super) was_repeated: bool,
    /// Why the command's transaction has not continued, if it has not.
    pub(super) obstacle: &'static str,
}

/// Whether a command has reached a server that was lost before it answered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Interruption {
    None,
    /// The command may have left something behind through a stored object.
    Unchecked,
    Harmless,
}

impl Retry {
    pub(super) fn new(context: &Context) -> Retry {
        let since = Instant::now();
        Retry {
            since,
            until: since + context.shared.options.wait,
            attempts: 0,
            was_refused: false,
            interruption: Interruption::None,
            was_repeated: false,
            obstacle: super::replay::NOT_RECORDED,
        }
    }

    /// Starts the wait anew, because the command's own time on a server does not count.
    pub(super) fn renew(&mut self, context: &Context) {
        self.until = Instant::now() + context.shared.options.wait;
    }

    pub(super) fn on_interrupted(&mut self) {
        self.interruption = Interruption::Unchecked;
    }

    pub(super) fn on_checked(&mut self) {
        if self.interruption == Interruption::Unchecked {
            self.interruption = Interruption::Harmless;
            self.was_repeated = true;
        }
    }

    pub(super) fn is_over(&self) -> bool {
        Instant::now() >= self.until
    }
}

impl Context {
    /// Tells a drain whether to wait for this session. A session becomes busy before it checks for a drain.
    pub(super) fn set_busy(&mut self, busy: bool) {
        self.registration.set_busy(busy && self.port == Port::Primary);
    }

    pub(super) fn host(&self) -> IpAddr {
        self.origin.client.ip().to_canonical()
    }

    pub(super) fn is_draining(&self) -> bool {
        self.is_held_by(&self.routes.borrow())
    }

    pub(super) fn is_held_by(&self, routes: &Routes) -> bool {
        self.port.is_draining(routes) && !self.has_pass
    }

    /// Returns whether the primary of this term is being replaced, or has been.
    pub(super) fn is_ending(&self, term: u64) -> bool {
        let routes = self.routes.borrow();
        routes.draining || routes.primary.as_ref().is_none_or(|primary| primary.term != term)
    }

    /// Finds out whether the current round of a drain lets a command through. The session must be busy.
    pub(super) fn check_pass(&mut self, held: Held) {
        let host = self.host();
        self.has_pass = self.passes.borrow_and_update().as_ref().is_some_and(|pass| pass.admits(host, held));
    }

    pub(super) fn has_replaced(&self, target: &Target) -> bool {
        self.is_replaced_in(&self.routes.borrow(), target)
    }

    pub(super) fn is_replaced_in(&self, routes: &Routes, target: &Target) -> bool {
        match &self.reader_host {
            Some(host) => host.server(routes).is_some_and(|server| !server.is_same_server(target)),
            None => self.port.has_replaced(routes, target),
        }
    }

    pub(super) fn source(&self, target: &Target) -> Source {
        let options = &self.shared.options;
        let proxied = options.proxy_protocol.then_some(self.origin);
        if target.host == "localhost" || target.host.parse::<IpAddr>().is_ok() {
            return Source { proxied, instead_of_loopback: None };
        }
        // A single node has no other member to find its address by.
        let listening = Some(self.origin.port.ip().to_canonical()).filter(|address| !address.is_loopback());
        let own = options.peers.as_ref().and_then(|peers| peers.own_address());
        Source { proxied, instead_of_loopback: own.or(listening) }
    }

    /// Chooses a server and marks the session as busy, unless a drain is under way or no server is known.
    pub(super) fn claim_target(&mut self) -> Option<Target> {
        self.set_busy(true);
        let routes = self.routes.borrow();
        let target = match &self.reader_host {
            Some(host) => host.server(&routes),
            None if self.is_held_by(&routes) => None,
            None => routes.primary.clone(),
        };
        drop(routes);
        self.set_busy(target.is_some());
        target
    }

    /// Notes that a server has not accepted a connection.
    pub(super) fn avoid(&self, target: &Target, failure: &Failure) {
        tracing::debug!(?failure, "a server is not available for a session");
        if let Some(host) = &self.reader_host {
            host.avoid(&self.routes.borrow(), target);
        }
    }

    pub(super) async fn pause(&mut self, retry: &mut Retry) {
        if self.routes.borrow().is_removed {
            retry.until = Instant::now();
        }
        let mut until = retry.until;
        // Only a change of the routes or a pass ends the wait in a drain.
        if !self.is_draining() {
            until = until.min(Instant::now() + PAUSE_MAX.min(PAUSE_MIN * (1 << retry.attempts.min(8))));
            retry.attempts += 1;
        }
        tokio::select! {
            Ok(()) = self.routes.changed() => retry.attempts = 0,
            Ok(()) = self.passes.changed() => {}
            () = sleep_until(until) => {}
        }
    }

    pub(super) async fn until_routes(&self, condition: impl FnMut(&Routes) -> bool) {
        let is_closed = self.routes.clone().wait_for(condition).await.is_err();
        if is_closed {
            pending::<()>().await;
        }
    }

    /// Runs a call to a server, and gives it up when the routes name another one.
    pub(super) async fn unless_replaced<T>(
        &self,
        target: &Target,
        call: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        tokio::select! {
            biased;
            () = self.until_routes(|routes| self.is_replaced_in(routes, target)) => Err(io::Error::other("the routes have changed").into()),
            result = call => result,
        }
    }

    /// Resolves when a running command should no longer wait for its server.
    pub(super) async fn until_server_abandoned(&self, target: &Target) {
        let is_dropped = |routes: &Routes| match self.port {
            Port::Primary => self.port.has_replaced(routes, target),
            Port::Replica => !routes.lists(target),
        };
        let grace_period = match self.port {
            Port::Primary => REPLACED_PRIMARY_TIMEOUT,
            Port::Replica => DROPPED_SERVER_TIMEOUT,
        };
        loop {
            self.until_routes(is_dropped).await;
            sleep(grace_period).await;
            let is_still_dropped = is_dropped(&self.routes.borrow());
            // A long read may finish on a replica that only lags.
            if is_still_dropped && (self.port == Port::Primary || !Box::pin(self.responds(target)).await) {
                return;
            }
        }
    }

    async fn responds(&self, target: &Target) -> bool {
        match login::connect(target, self.source(target)).await {
            Ok(server) => login::abandon(server).await,
            Err(Failure::Broken(_)) => return false,
            Err(_) => {}
        }
        true
    }

    /// Waits for a server and reads its greeting.
    pub(super) async fn connect(&mut self, retry: &mut Retry) -> Result<Server, Failure> {
        loop {
            self.set_busy(true);
            self.check_pass(Held { since: retry.since, opens_work: false, has_stalled: false });
            // Not every login can be repeated, and a server that is not open may be offline or lack the account.
            if let Some(target) = self.claim_target().filter(|target| !target.opens) {
                let connected =
                    self.unless_replaced(&target, login::connect(&target, self.source(&target))).await;
                let failure = match connected {
                    Ok(server) => return Ok(server),
                    Err(failure) => failure,
                };
                self.avoid(&target, &failure);
                if failure.obstacle() != Some(Obstacle::Unavailable) {
                    return Err(failure);
                }
            }
            if retry.is_over() {
                return Err(Failure::Refused(errors::no_server(self.port)));
            }
            self.pause(retry).await;
        }
    }

    /// Refuses an account that is restricted to this node if the client is elsewhere.
    pub(super) fn check_account(&self, account: &[u8], server: &Server) -> Result<(), Failure> {
        let options = &self.shared.options;
        if options.proxy_protocol
            || options.allow_node_accounts
            || !self.origin.borrows_node_account(account, server.node_address)
        {
            return Ok(());
        }
        let (account, client) = (String::from_utf8_lossy(account), self.origin.client.ip());
        tracing::warn!(%account, %client, "refused a remote client whose account is restricted to this node; see client.allow-node-accounts");
        // The server's wording for a wrong password, so that the text does not confirm the password.
        let user = account.rsplit_once('@').map_or("", |(user, _)| user);
        let text = format!("Access denied for user '{user}'@'{}' (using password: YES)", server.node_address);
        Err(Failure::Refused(errors::error(ACCESS_DENIED, *b"28000", &text)))
    }
}
