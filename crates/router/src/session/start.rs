//! Starts a session: at the first login, and again after COM_CHANGE_USER or COM_RESET_CONNECTION.

use super::context::{Context, Retry};
use super::pacing::Writes;
use super::{End, Session};
use crate::command::Command;
use crate::errors::{self, Obstacle};
use crate::link::Link;
use crate::listener::Shared;
use crate::login::{self, Authenticated, ClientLogin, Origin};
use crate::routes::Port;
use crate::server::{Failure, MALFORMED, Server};
use crate::state::State;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// The deadline for each half of a login. It is below the servers' default `connect_timeout`, so that the port can still
/// complete the handshake of a silent client.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(9);
/// The routes soon drop a server that its agent has taken offline. If one stays in them and `init_connect` keeps failing for
/// this long, the operator's own statement fails, and the client should see that error before its own timeout.
const INIT_CONNECT_GRACE: Duration = Duration::from_secs(2);
const MUST_CHANGE_PASSWORD: u16 = 1820;

fn error_packet(failure: &Failure) -> Vec<u8> {
    match failure {
        Failure::Refused(error) => error.clone(),
        Failure::Unsupported(reason) => errors::error(1251, *b"08004", reason),
        Failure::Broken(error) => {
            errors::error(1043, *b"08S01", &format!("the login was interrupted: {error}"))
        }
    }
}

impl Session {
    pub(super) async fn accept(
        shared: Arc<Shared>,
        port: Port,
        stream: TcpStream,
        stopping: watch::Receiver<bool>,
    ) -> Result<Box<Session>, End> {
        let (Ok(from), Ok(to)) = (stream.peer_addr(), stream.local_addr()) else {
            return Err(End::ClientLeft);
        };
        let routes = shared.routes.clone();
        let node_index = routes.borrow().node_index;
        let registration = shared.sessions.register(node_index, from, port);
        let mut context = Context {
            reader_host: (port == Port::Replica).then(|| shared.readers.host(from.ip().to_canonical())),
            passes: shared.pass.subscribe(),
            has_pass: false,
            shared,
            port,
            origin: Origin { client: from, port: to },
            registration,
            routes,
            stopping,
        };
        let mut client = Link::new(Box::new(stream));
        let mut retry = Retry::new(&context);
        let server = match context.connect(&mut retry).await {
            Ok(server) => server,
            Err(failure) => {
                client.put_payload(0, &errors::before_greeting(&error_packet(&failure)));
                client.close().await;
                return Err(failure.into());
            }
        };
        let tls = context.shared.tls.borrow().clone();
        let greeting = login::greet(client, server.greeting.clone(), context.registration.id, tls.as_ref());
        let Ok(Ok((client, handshake))) = timeout(LOGIN_TIMEOUT, greeting).await else {
            login::abandon(server).await;
            return Err(End::ClientLeft);
        };
        let mut session = Box::new(Session {
            context,
            client,
            handshake,
            tls,
            credential: None,
            server: None,
            state: State::default(),
            is_started: false,
            awaits_primary: false,
            may_be_disconnected: false,
            idle_since: Instant::now(),
            unlisted_since: None,
            term: 0,
            has_moved: false,
            has_stalled: false,
            is_lock_holder: false,
            first_write_at: None,
            writes: Writes::new(),
            account_use: None,
            recording: None,
            digest: None,
            lost_term: 0,
            owes_rollback_error: false,
        });
        let result = session.authenticate(server, retry).await;
        match session.answer_login(result).await {
            Ok(()) => Ok(session),
            Err(end) => {
                session.close(&end).await;
                Err(end)
            }
        }
    }

    pub(super) async fn change_user(&mut self, command: &Command) -> Result<(), End> {
        self.handshake = self
            .handshake
            .change_user(command.argument())
            .ok_or(End::Unsafe("the client sent a malformed command"))?;
        if let Some(server) = self.replace_server(None) {
            server.quit().await;
        }
        (self.state, self.is_started) = (self.state.cleared(), false);
        self.account_use = None;
        self.recording = None;
        self.withdraw_locks();
        let mut retry = Retry::new(&self.context);
        let result = match self.context.connect(&mut retry).await {
            Ok(server) => self.authenticate(server, retry).await,
            Err(failure) => Err(failure),
        };
        self.answer_login(result).await
    }

    /// Logs the client in, on another server if this one closes meanwhile. Returns the OK packet for the client.
    async fn authenticate(&mut self, mut server: Server, mut retry: Retry) -> Result<Vec<u8>, Failure> {
        let shared = Arc::clone(&self.context.shared);
        let mut login = ClientLogin::new(shared, &server.greeting, self.handshake.clone(), self.tls.clone());
        let mut refused_since = None;
        loop {
            let target = server.target.clone();
            let failure = match Box::pin(self.try_login(&mut login, server)).await {
                Ok(ok) => return Ok(ok),
                Err(failure) => failure,
            };
            let may_pass = match failure.obstacle() {
                None => return Err(failure),
                Some(Obstacle::Unavailable) => true,
                Some(Obstacle::InitConnect) => {
                    refused_since.get_or_insert_with(Instant::now).elapsed() < INIT_CONNECT_GRACE
                }
                // A pool relies on this error to limit itself.
                Some(Obstacle::Full) => false,
            };
            self.context.avoid(&target, &failure);
            if !may_pass || retry.is_over() || !login.prepare_repetition().await {
                return Err(failure);
            }
            self.replace_server(None);
            self.state = self.state.cleared();
            self.context.set_busy(false);
            self.context.pause(&mut retry).await;
            server = self.context.connect(&mut retry).await?;
        }
    }

    async fn try_login(&mut self, login: &mut ClientLogin, server: Server) -> Result<Vec<u8>, Failure> {
        let attempt = Box::pin(login.attempt(&mut self.client, server));
        let Authenticated { mut server, credential, ok } =
            timeout(LOGIN_TIMEOUT, attempt).await.map_err(io::Error::from)??;
        if let id @ 256.. = self.handshake.collation {
            let sql = format!(
                "SET character_set_client = {id}, character_set_results = {id}, collation_connection = {id}"
            );
            server.query(&sql).await?;
        }
        self.credential = credential;
        self.replace_server(Some(server));
        self.start().await?;
        self.context.registration.update(|entry| {
            entry.user.clone_from(&self.handshake.user);
            entry.login_term = Some(self.term);
        });
        // An expired password also leaves no credential, but only until it is changed.
        if self.context.port == Port::Primary && self.is_started {
            self.account_use =
                self.context.shared.closings.on_login(&self.handshake.user, self.credential.is_some());
        }
        self.publish_pin();
        Ok(ok)
    }

    async fn answer_login(&mut self, result: Result<Vec<u8>, Failure>) -> Result<(), End> {
        let answer = result.as_ref().map_or_else(error_packet, Vec::clone);
        self.client.send(&answer).await.map_err(|_| End::ClientLeft)?;
        Ok(result.map(drop)?)
    }

    /// Begins to track the session's state, and checks its account.
    pub(super) async fn start(&mut self) -> Result<(), Failure> {
        let server = self.server.as_mut().ok_or(MALFORMED)?;
        match self.state.start(server, self.context.port, &self.context.shared.variables).await {
            // The client is about to replace the password that the port knows.
            Err(Failure::Refused(error)) if errors::code_of(&error) == MUST_CHANGE_PASSWORD => {
                self.credential = None
            }
            account => {
                self.context.check_account(&account?, server)?;
                self.is_started = true;
            }
        }
        Ok(())
    }
}
