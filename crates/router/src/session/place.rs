//! At which server a session is, and how it gets to another one.

use super::Session;
use crate::errors::{is_passing, no_server};
use crate::identify::Login;
use crate::routes::Target;
use crate::server::{Denied, log_in};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The longest time between two questions whether there is a primary.
const AGAIN_MAX: Duration = Duration::from_millis(50);

impl Session {
    /// Sees to it that the session is at the server that the routes name, unless it must stay where it is. Waits until
    /// there is one. Otherwise the answer is an error packet's content.
    pub(super) async fn attach(&mut self, until: Instant, looks_back: bool) -> Result<(), Vec<u8>> {
        // A server that has refused writes is asked again, also when it has ended the session since.
        let closed = self.server.as_ref().map(|server| server.target.clone()).filter(|target| target.opens);
        loop {
            self.open().await;
            let target: Option<Target> = {
                let routes = self.routes.borrow_and_update();
                match &self.server {
                    Some(server) if !self.port.is_right(&routes, &server.target) => {
                        self.port.target(&routes, self.id).cloned()
                    }
                    None => self.port.target(&routes, self.id).cloned(),
                    Some(server) if server.target.opens => None,
                    Some(_) => return Ok(()),
                }
            };
            if let Some(server) = &self.server
                && !server.target.opens
                && (looks_back || self.state.stays().is_some())
            {
                return Ok(());
            }
            if let Some(mut target) = target {
                target.opens |= closed.as_ref().is_some_and(|closed| closed.is(&target));
                match self.move_to(&target).await {
                    Ok(()) => continue,
                    Err(Denied::Refused(error)) if !is_passing(&error) || Instant::now() >= until => {
                        return Err(error);
                    }
                    Err(Denied::Refused(_)) => {}
                    Err(Denied::Broken(error)) => {
                        tracing::debug!(%error, host = target.host, port = target.port, "a session cannot begin");
                    }
                }
            }
            if Instant::now() >= until {
                return Err(no_server(self.port));
            }
            self.pause(until).await;
        }
    }

    /// Sees whether the server that the session waits at takes writes.
    pub(super) async fn open(&mut self) {
        let Some(server) = self.server.as_mut().filter(|server| server.target.opens) else { return };
        match server.is_writable().await {
            Ok(is_writable) => server.target.opens = !is_writable,
            Err(_) => self.server = None,
        }
    }

    /// Until the routes change, but not for long.
    pub(super) async fn pause(&mut self, until: Instant) {
        let again = (Instant::now() + self.again).min(until);
        self.again = (self.again * 2).min(AGAIN_MAX);
        if let Ok(Err(_)) = timeout_at(again, self.routes.changed()).await {
            // Nobody will change them any more.
            tokio::time::sleep_until(again).await;
        }
    }

    /// Begins the session at a server, with all that it had elsewhere.
    pub(super) async fn move_to(&mut self, target: &Target) -> Result<(), Denied> {
        let schema = self.state.schema.clone().or_else(|| self.login.schema.clone());
        let login = Login { schema, ..self.login.clone() };
        let mut server = log_in(target, &login, self.logins + 1, self.proxied).await?;
        for setting in self.state.settings() {
            server.run(setting).await?;
        }
        if self.state.last_insert_id != 0 {
            server.run(format!("SET last_insert_id = {}", self.state.last_insert_id).as_bytes()).await?;
        }
        self.leave().await;
        self.logins += 1;
        if self.logins > 1 {
            self.shared.counts.moved();
        }
        self.shared.note(self.id, server.id);
        self.server = Some(server);
        Ok(())
    }
}
