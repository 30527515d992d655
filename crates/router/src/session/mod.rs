//! One client: its statements go to the server that is the primary, also when that becomes another one.

mod place;
mod prepared;

use crate::command::{
    BINLOG_DUMP, BINLOG_DUMP_GTID, Body, CHANGE_USER, CLOSE, Command, EXECUTE, FETCH, LONG_DATA,
    PROCESS_KILL, QUERY, QUIT, REGISTER_REPLICA, RESET, RESET_CONNECTION, SET_OPTION, TABLE_DUMP, TEXT,
};
use crate::errors::{code_of, error, is_refusal, not_known, rolled_back};
use crate::identify::{self, Checks, Login};
use crate::link::{Broken, HEADER, Head, Link, PART_MAX, header, relay};
use crate::listener::{Port, Shared};
use crate::reply::{self, ERR, OK, Reply, SessionInfo, Shape, without_state};
use crate::routes::Routes;
use crate::server::Server;
use crate::state::State;
use crate::statement::{Kind, Statement, killed};
use bytes::BytesMut;
use mysql_common::constants::CapabilityFlags;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// A statement up to this length can be sent again. A longer one is passed on as it comes.
const KEPT_MAX: usize = 256 << 10;
/// A statement that was refused is sent again after this, unless another primary is known before; then after twice as long.
const AGAIN: Duration = Duration::from_millis(2);
/// A quiet session leaves a server that is the primary no more after this. Before, its client may ask for what the last
/// statement has left there.
const LEAVE_AFTER: Duration = Duration::from_millis(50);
/// Another node has been the primary for so long, and the old one answers nothing: it will not.
const GIVEN_UP_AFTER: Duration = Duration::from_secs(4);

/// The session is over.
#[derive(Debug)]
pub(crate) struct End(pub(crate) &'static str);

const CLIENT_LEFT: End = End("the client has left");

/// What came of a command.
enum Outcome {
    Answered,
    /// The server has certainly not done it.
    Refused(Vec<u8>),
    /// Nothing is known.
    Broken,
}

pub(crate) struct Session {
    shared: Arc<Shared>,
    port: Port,
    /// By which its client knows it.
    id: u32,
    client: Link,
    login: Login,
    state: State,
    server: Option<Server>,
    logins: u64,
    /// A transaction has gone with its server, and its client does not know yet.
    rolled_back: bool,
    /// How long it waits next for a primary.
    again: Duration,
    routes: watch::Receiver<Routes>,
    proxied: Option<(SocketAddr, SocketAddr)>,
}

impl Session {
    /// Lets a client in that has said who it is. `number` is that of its last packet.
    pub(crate) async fn begin(
        shared: Arc<Shared>,
        port: Port,
        id: u32,
        (client, login, number): (Link, Login, u8),
        proxied: Option<(SocketAddr, SocketAddr)>,
    ) -> Result<Session, End> {
        let routes = shared.routes.clone();
        let state = State::default();
        let (server, logins, rolled_back, again) = (None, 0, false, AGAIN);
        let mut session = Session {
            shared,
            port,
            id,
            client,
            login,
            state,
            server,
            logins,
            rolled_back,
            again,
            routes,
            proxied,
        };
        session.hold().await;
        session.enter(number).await?;
        Ok(session)
    }

    /// The first login at a server, or the first one of another account.
    async fn enter(&mut self, number: u8) -> Result<(), End> {
        let until = Instant::now() + self.shared.options.wait;
        let answer = match self.attach(until, false).await {
            Ok(()) => {
                self.shared.passwords.keep(&self.login.user, &self.login.password);
                vec![OK, 0, 0, 2, 0, 0, 0]
            }
            Err(denied) => {
                self.shared.passwords.forget(&self.login.user);
                self.answer(number, &denied).await?;
                return Err(End("the server has not let it in"));
            }
        };
        self.answer(number, &answer).await
    }

    /// Serves the client until one end is gone.
    pub(crate) async fn run(mut self) -> End {
        let end = loop {
            self.client.shrink();
            self.server.iter_mut().for_each(|server| server.link.shrink());
            let turn = async {
                let in_transaction = self.state.in_transaction;
                self.publish(in_transaction);
                let mut stopping = self.shared.stopping.subscribe();
                let head = tokio::select! {
                    _ = stopping.wait_for(|stopping| *stopping), if !in_transaction => return Err(End("the agent stops")),
                    head = self.idle() => head?,
                };
                self.hold().await;
                self.on_command(head).await
            };
            if let Err(end) = turn.await {
                break end;
            }
        };
        self.leave().await;
        self.shared.forget(self.id);
        self.client.close().await;
        end
    }

    fn publish(&self, busy: bool) {
        if let Some(entry) = self.shared.entries().get_mut(&self.id) {
            entry.busy = busy;
            entry.pin = self.state.stays_without_transaction().map(|_| crate::PinReason::UnknownState);
        }
    }

    /// Waits for the end of a drain, unless a transaction is open.
    async fn hold(&mut self) {
        self.publish(true);
        if self.port == Port::Primary && !self.state.in_transaction && self.routes.borrow().draining {
            self.publish(false);
            let ended = self.routes.wait_for(|routes| !routes.draining);
            drop(tokio::time::timeout(self.shared.options.wait, ended).await);
            self.publish(true);
        }
    }

    async fn answer(&mut self, number: u8, content: &[u8]) -> Result<(), End> {
        self.client.put_content(number.wrapping_add(1), content);
        self.client.flush().await.map_err(|_| CLIENT_LEFT)
    }

    /// Says goodbye to the server.
    async fn leave(&mut self) {
        if let Some(mut server) = self.server.take() {
            server.link.put_content(0, &[QUIT]);
            server.link.close().await;
        }
    }

    fn is_elsewhere(&self) -> bool {
        let routes = self.routes.borrow();
        self.server.as_ref().is_some_and(|server| !self.port.is_right(&routes, &server.target))
    }

    /// Waits for the client's next command.
    async fn idle(&mut self) -> Result<Head, End> {
        loop {
            let leaves = self.is_elsewhere() && self.state.stays().is_none();
            let Some(server) = &mut self.server else {
                return self.client.next().await.map_err(|_| CLIENT_LEFT);
            };
            tokio::select! {
                biased;
                head = self.client.next() => return head.map_err(|_| CLIENT_LEFT),
                head = server.link.next() => self.on_server_left(head).await?,
                changed = self.routes.changed(), if !leaves => changed.map_err(|_| End("the agent ends"))?,
                () = sleep(LEAVE_AFTER), if leaves => self.leave().await,
            }
        }
    }

    /// The server has said something that it was not asked for, or nothing more at all.
    async fn on_server_left(&mut self, head: io::Result<Head>) -> Result<(), End> {
        const IDLE_FOR_TOO_LONG: u16 = 4031;
        let Some(mut server) = self.server.take() else { return Ok(()) };
        if let Ok(head) = head {
            let content = server.link.take_content(PART_MAX).await.unwrap_or_default();
            if code_of(&content) == IDLE_FOR_TOO_LONG {
                self.client.put_content(head.number, &content);
                let _ = self.client.flush().await;
                return Err(End("the server has ended an idle session"));
            }
        }
        if self.state.stays_without_transaction().is_some() {
            return Err(End("the server has left, and the session cannot go on elsewhere"));
        }
        self.rolled_back = std::mem::take(&mut self.state.in_transaction);
        Ok(())
    }

    async fn on_command(&mut self, head: Head) -> Result<(), End> {
        match head.first {
            QUIT => return Err(CLIENT_LEFT),
            CHANGE_USER => return self.change_user().await,
            BINLOG_DUMP | BINLOG_DUMP_GTID | TABLE_DUMP | REGISTER_REPLICA => {
                self.client.take(PART_MAX).await.map_err(|_| CLIENT_LEFT)?;
                let text = "the client port is for clients: a replica connects to the server itself";
                return self.answer(head.number, &error(1235, *b"42000", text)).await;
            }
            _ => {}
        }
        let needs_types = head.first == EXECUTE && head.len < PART_MAX;
        let (command, body) = if head.len <= KEPT_MAX || needs_types {
            let packet = self.client.take(PART_MAX).await.map_err(|_| CLIENT_LEFT)?;
            self.read(head, packet)
        } else {
            (Command::new(head, None), Body::Long(head))
        };
        if let Body::Kept(packet) = &body
            && command.code == SET_OPTION
        {
            // 0 switches them on. The next login asks for the same.
            let is_on = packet.get(TEXT) == Some(&0);
            self.login.capabilities.set(CapabilityFlags::CLIENT_MULTI_STATEMENTS, is_on);
        }
        if self.rolled_back && command.shape != Shape::Nothing {
            self.rolled_back = false;
            if let Body::Long(head) = body {
                self.skip(head).await?;
            }
            return self.answer(command.number, &rolled_back()).await;
        }
        self.execute(command, body).await
    }

    /// What a whole command is, and what is sent.
    fn read(&self, head: Head, packet: BytesMut) -> (Command, Body) {
        let mut packet = packet.to_vec();
        let mut statement = None;
        if head.first == QUERY {
            let text = packet.get(TEXT..).unwrap_or_default();
            if let Some((at, id)) = killed(text)
                && let Some(thread) = self.shared.thread(id)
            {
                packet.truncate(TEXT + at);
                packet.extend_from_slice(thread.to_string().as_bytes());
                let len = packet.len() - HEADER;
                packet.splice(..HEADER, header(len, head.number));
            }
            statement = Some(Statement::of(packet.get(TEXT..).unwrap_or_default()));
        }
        if head.first == PROCESS_KILL
            && let Some(place) = packet.get_mut(TEXT..TEXT + 4)
            && let Some(id) = place.first_chunk()
            && let Some(thread) = self.shared.thread(u32::from_le_bytes(*id))
        {
            place.copy_from_slice(&thread.to_le_bytes());
        }
        (Command::new(head, statement), Body::Kept(packet))
    }

    /// Takes a long command whose server is gone.
    async fn skip(&mut self, mut head: Head) -> Result<(), End> {
        let mut nowhere = Link::new(Box::new(tokio::io::join(tokio::io::empty(), tokio::io::sink())));
        loop {
            relay(&mut self.client, &mut nowhere, head).await.map_err(|_| CLIENT_LEFT)?;
            if head.len < PART_MAX {
                return Ok(());
            }
            head = self.client.next().await.map_err(|_| CLIENT_LEFT)?;
        }
    }

    /// Has a command executed once, at whichever server.
    async fn execute(&mut self, mut command: Command, body: Body) -> Result<(), End> {
        let until = Instant::now() + self.shared.options.wait;
        self.again = AGAIN;
        loop {
            let looks_back = command.statement.is_some_and(|statement| statement.looks_back);
            if let Err(denied) = self.attach(until, looks_back).await {
                if let Body::Long(head) = body {
                    self.skip(head).await?;
                }
                if command.shape == Shape::Nothing {
                    return Ok(());
                }
                return self.answer(command.number, &denied).await;
            }
            match self.attempt(&mut command, &body).await? {
                Outcome::Answered => return Ok(()),
                Outcome::Refused(error) => {
                    let may_move = self.state.stays_without_transaction().is_none();
                    if self.port != Port::Primary || !may_move || !command.is_whole() {
                        return self.answer(command.number, &error).await;
                    }
                    if self.state.in_transaction {
                        self.leave().await;
                        self.state.in_transaction = false;
                        return self.answer(command.number, &rolled_back()).await;
                    }
                    if matches!(body, Body::Long(_)) || Instant::now() >= until {
                        return self.answer(command.number, &error).await;
                    }
                    self.shared.counts.repeated();
                    // It is asked whether it takes writes, and not by the statement: its sessions are about to be ended, and of one
                    // that is ended in the middle of a statement nobody knows whether that was executed.
                    self.server.iter_mut().for_each(|server| server.target.opens = true);
                    self.pause(until).await;
                }
                Outcome::Broken => {
                    self.server = None;
                    let may_move = self.state.stays_without_transaction().is_none();
                    let in_transaction = std::mem::take(&mut self.state.in_transaction);
                    let is_row = command.statement.is_some_and(|statement| statement.kind == Kind::Row);
                    if may_move && in_transaction && (is_row || command.is_harmless()) {
                        return self.answer(command.number, &rolled_back()).await;
                    }
                    let is_kept = matches!(body, Body::Kept(_));
                    let again = is_kept && may_move && command.is_harmless() && Instant::now() < until;
                    if !again {
                        self.shared.counts.lost();
                        self.answer(command.number, &not_known()).await?;
                        return Err(End("the server has left in the middle of a statement"));
                    }
                }
            }
        }
    }

    /// Sends a command to the server that the session is at, and passes its answer on.
    async fn attempt(&mut self, command: &mut Command, body: &Body) -> Result<Outcome, End> {
        if matches!(command.code, EXECUTE | LONG_DATA | CLOSE | RESET | FETCH) {
            match self.on_prepared(command, body).await? {
                Some(outcome) => return Ok(outcome),
                None if command.shape == Shape::Nothing => return Ok(Outcome::Answered),
                None => {}
            }
        } else {
            let Some(server) = &mut self.server else { return Ok(Outcome::Broken) };
            match body {
                Body::Kept(packet) => server.link.put(packet),
                Body::Long(head) => {
                    let mut head = *head;
                    loop {
                        match relay(&mut self.client, &mut server.link, head).await {
                            Ok(()) if head.len < PART_MAX => break,
                            Ok(()) => head = self.client.next().await.map_err(|_| CLIENT_LEFT)?,
                            Err(Broken::From) => return Err(CLIENT_LEFT),
                            Err(Broken::To) => {
                                return Err(End("the server has left in the middle of a statement"));
                            }
                        }
                        command.number = head.number;
                    }
                }
            }
        }
        let Some(server) = &mut self.server else { return Ok(Outcome::Broken) };
        if server.link.flush().await.is_err() {
            return Ok(Outcome::Broken);
        }
        let Ok(head) = self.first().await else { return Ok(Outcome::Broken) };
        let Some(server) = &mut self.server else { return Ok(Outcome::Broken) };
        if head.first == ERR && command.shape != Shape::One {
            let Ok(error) = server.link.take_content(PART_MAX).await else { return Ok(Outcome::Broken) };
            if is_refusal(&error) {
                return Ok(Outcome::Refused(error.to_vec()));
            }
            self.client.put_content(head.number, &error);
            self.client.flush().await.map_err(|_| CLIENT_LEFT)?;
            return Ok(Outcome::Answered);
        }
        self.pass_on(command, body.text(command.code)).await?;
        Ok(Outcome::Answered)
    }

    /// The beginning of the server's answer.
    async fn first(&mut self) -> io::Result<Head> {
        loop {
            // Reads are given up by the server, or by the kernel: replicas change places more often.
            let is_elsewhere = self.port == Port::Primary && self.is_elsewhere();
            let Some(server) = &mut self.server else { return Err(ErrorKind::NotConnected.into()) };
            tokio::select! {
                biased;
                head = server.link.next() => return head,
                changed = self.routes.changed(), if !is_elsewhere => {
                    if changed.is_err() {
                        return server.link.next().await;
                    }
                }
                () = sleep(GIVEN_UP_AFTER), if is_elsewhere => return Err(ErrorKind::TimedOut.into()),
            }
        }
    }

    /// Passes an answer on to its end, and learns from it what has become of the session.
    async fn pass_on(&mut self, command: &Command, text: &[u8]) -> Result<(), End> {
        const SERVER_LEFT: End = End("the server has left in the middle of an answer");
        let Some(server) = &mut self.server else { return Err(SERVER_LEFT) };
        let mut reply = Reply::new(command.shape, server.capabilities);
        let asks_state = self.login.capabilities.contains(CapabilityFlags::CLIENT_SESSION_TRACK);
        let short_ends = !server.capabilities.contains(CapabilityFlags::CLIENT_DEPRECATE_EOF);
        let mut info: Option<SessionInfo> = None;
        while !reply.is_done() {
            if server.link.head().is_none() {
                self.client.flush().await.map_err(|_| CLIENT_LEFT)?;
            }
            let head = server.link.next().await.map_err(|_| SERVER_LEFT)?;
            if reply.is_end(head) {
                let mut packet = server.link.take(PART_MAX).await.map_err(|_| SERVER_LEFT)?;
                let content = packet.get(4..).unwrap_or_default();
                let is_ok = content.first() != Some(&ERR) && !(short_ends && content.first() != Some(&OK));
                if command.shape == Shape::Prepared
                    && let Some(ok) = reply::prepared(content)
                {
                    let number = self.state.prepare(text, ok, server.login);
                    reply.on_end(content).map_err(|_| SERVER_LEFT)?;
                    if let Some(place) = packet.get_mut(5..9) {
                        place.copy_from_slice(&number.to_le_bytes());
                    }
                    self.client.put(&packet);
                    continue;
                }
                // An error undoes none of the statements before it.
                if let Some(next) = reply.on_end(content).map_err(|_| SERVER_LEFT)? {
                    info = Some(info.unwrap_or_default().and_then(next));
                }
                match (is_ok && !asks_state).then(|| without_state(&packet)).flatten() {
                    Some(plain) => self.client.put(&plain),
                    None => self.client.put(&packet),
                }
                continue;
            }
            let front = match reply.is_first() {
                // The number of columns takes at most so many bytes.
                true => server.link.front(9).await.map_err(|_| SERVER_LEFT)?.to_vec(),
                false => Vec::new(),
            };
            match relay(&mut server.link, &mut self.client, head).await {
                Ok(()) => reply.on_passed(head, &front),
                Err(Broken::From) => return Err(SERVER_LEFT),
                Err(Broken::To) => return Err(CLIENT_LEFT),
            }
            if reply.takes_file() {
                self.client.flush().await.map_err(|_| CLIENT_LEFT)?;
                loop {
                    let head = self.client.next().await.map_err(|_| CLIENT_LEFT)?;
                    relay(&mut self.client, &mut server.link, head).await.map_err(|_| SERVER_LEFT)?;
                    if head.len == 0 {
                        break;
                    }
                }
                server.link.flush().await.map_err(|_| SERVER_LEFT)?;
                reply.file_sent();
            }
        }
        self.client.flush().await.map_err(|_| CLIENT_LEFT)?;
        match info {
            Some(info) => self.on_done(command, text, &info).await,
            None => Ok(()),
        }
    }

    async fn on_done(&mut self, command: &Command, text: &[u8], info: &SessionInfo) -> Result<(), End> {
        let text = (command.code == QUERY).then_some(text);
        self.state.on_done(command.statement, text, info);
        match command.code {
            RESET_CONNECTION => {
                self.state.reset();
                let Some(server) = &mut self.server else { return Ok(()) };
                let info = server.track_changes().await;
                info.map_err(|_| End("the server has left"))
            }
            _ => Ok(()),
        }
    }

    async fn change_user(&mut self) -> Result<(), End> {
        let command = self.client.take_content(KEPT_MAX).await.map_err(|_| CLIENT_LEFT)?;
        let shared = Arc::clone(&self.shared);
        let checks = Checks { passwords: &shared.passwords, key: &shared.key };
        let changed = identify::change(&mut self.client, &self.login, &command, &checks).await;
        let (login, number) = changed.map_err(|_| CLIENT_LEFT)?;
        self.leave().await;
        (self.login, self.state, self.rolled_back) = (login, State::default(), false);
        self.enter(number).await
    }
}
