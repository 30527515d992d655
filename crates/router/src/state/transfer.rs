//! Reads a session's state from one server and recreates it on another.

use super::settings::{AUTO_IS_NULL, STATE_TRACKER, Settings};
use super::{State, Uncaptured};
use crate::command::PING;
use crate::peers::Peers;
use crate::routes::Port;
use crate::server::{Failure, MALFORMED, Server};
use crate::sessions::PinReason;
use crate::sql::leftover::{
    DIAGNOSTICS, FOUND_ROWS, HIDDEN_VARIABLES, INSERT_ID, ROW_COUNT, SEQUENCE, WARNINGS,
};
use crate::sql::{Access, Effect, Statement};

const READ_ONLY: &str = "SET SESSION TRANSACTION READ ONLY";

impl State {
    /// Reads the defaults of a new session and has the server report changes. Returns the session's account.
    pub(crate) async fn start(&mut self, server: &mut Server, port: Port) -> Result<Vec<u8>, Failure> {
        if port == Port::Replica {
            server.query(READ_ONLY).await?;
        }
        let (mut settings, account) = Settings::read(server, Settings::standard_names(server)).await?;
        self.client_tracks_changes = settings.value(STATE_TRACKER) == Some("1");
        self.is_mariadb = server.greeting.is_mariadb();
        settings.record(STATE_TRACKER, "1");
        self.adopt(settings);
        let answer = server.query(&format!("SET SESSION {STATE_TRACKER} = 1")).await?;
        self.on_status(answer.status.ok_or(MALFORMED)?);
        Ok(account)
    }

    fn adopt(&mut self, settings: Settings) {
        if settings.value(STATE_TRACKER) != Some("1") || settings.value(AUTO_IS_NULL) == Some("1") {
            self.set_pin(PinReason::Variable);
        }
        if settings != self.settings {
            (self.syntax, self.prepare_context) = (settings.syntax(), None);
            self.settings = settings;
        }
        self.stale_settings = None;
    }

    /// Makes a session of the read port read-only again after a statement that may have changed that.
    pub(crate) async fn forbid_writes(&mut self, server: &mut Server) -> Result<(), Failure> {
        self.leftovers.lose(WARNINGS);
        server.query(READ_ONLY).await.map(drop)
    }

    /// Reads the settings after a statement has changed them.
    pub(crate) async fn refresh_settings(&mut self, server: &mut Server) -> Result<(), Failure> {
        let Some(added) = self.stale_settings.clone() else { return Ok(()) };
        self.leftovers.lose(if self.is_mariadb { ROW_COUNT | FOUND_ROWS } else { DIAGNOSTICS });
        match Settings::read(server, [self.settings.names(), added].concat()).await {
            Ok((settings, _)) => self.adopt(settings),
            Err(broken @ Failure::Broken(_)) => return Err(broken),
            Err(_) => self.set_pin(PinReason::Variable),
        }
        Ok(())
    }

    /// Reads the settings directly after a SET or USE, and leaves ROW_COUNT() at 0 as these do.
    pub(crate) async fn refresh_settings_after_set(&mut self, server: &mut Server) -> Result<(), Failure> {
        self.refresh_settings(server).await?;
        server.call(PING, &[]).await?;
        self.leftovers.lost &= !ROW_COUNT;
        Ok(())
    }

    /// Asks whether a transaction is open.
    pub(crate) async fn refresh_status(&mut self, server: &mut Server) -> Result<(), Failure> {
        self.leftovers.lose(ROW_COUNT | WARNINGS);
        self.on_status(server.call(PING, &[]).await?.status.ok_or(MALFORMED)?);
        Ok(())
    }

    /// Reads everything that a move needs, or pins the session. After [`Failure::Unsupported`] the session must close.
    pub(crate) async fn capture(
        &mut self,
        server: &mut Server,
        peers: Option<&dyn Peers>,
        used_by_objects: u8,
    ) -> Result<(), Failure> {
        self.refresh_settings(server).await?;
        if self.uncaptured == Uncaptured::Nothing {
            return Ok(());
        }
        self.leftovers.lose(DIAGNOSTICS);
        if used_by_objects & HIDDEN_VARIABLES != 0 {
            (self.has_unlisted_variables, self.has_run_program) = (true, true);
        }
        match self.capture_variables(server, peers).await {
            Ok(()) => {}
            Err(broken @ Failure::Broken(_)) => return Err(broken),
            Err(_) => self.set_pin(PinReason::Variable),
        }
        if self.pin().is_some() {
            return Ok(());
        }
        // An unprivileged session can count its locks only by releasing them.
        let answer = server.select("LAST_INSERT_ID(), RELEASE_ALL_LOCKS()").await?;
        let [id, locks] = answer.values()?;
        if locks.number()? > 0 {
            return Err(Failure::Unsupported("the session held a lock of GET_LOCK()"));
        }
        self.last_insert_id = id.number()?;
        self.uncaptured = Uncaptured::Nothing;
        Ok(())
    }

    async fn capture_variables(
        &mut self,
        server: &mut Server,
        peers: Option<&dyn Peers>,
    ) -> Result<(), Failure> {
        if self.has_unlisted_variables {
            // A question to another agent is too slow to ask for every session that has written a row.
            let ran_program = std::mem::take(&mut self.has_run_program);
            self.has_unlisted_variables =
                !self.variables.discover(server, peers.filter(|_| ran_program)).await?;
            if self.has_unlisted_variables && ran_program {
                self.set_pin(PinReason::StoredProgram);
            }
        }
        self.variables.capture(server).await
    }

    /// Recreates the state in a new session and verifies its settings. Returns the session's account.
    pub(crate) async fn restore(&mut self, server: &mut Server) -> Result<Vec<u8>, Failure> {
        let (mut current, _) = Settings::read(server, self.settings.names()).await?;
        // MySQL derives types from the user variables when it prepares a statement.
        self.variables.restore(server).await?;
        self.prepared.restore(server, &mut current).await?;
        current.change_to(&self.settings, server).await?;
        let (autocommit, id) = (u8::from(self.autocommit), self.last_insert_id);
        server.query(&format!("SET SESSION autocommit = {autocommit}, last_insert_id = {id}")).await?;
        if self.is_mariadb {
            // MariaDB keeps the warnings of the steps above until a statement uses a table.
            server.select("1 FROM (SELECT 1) AS t").await?;
        }
        let (restored, account) = Settings::read(server, self.settings.names()).await?;
        if restored != self.settings {
            return Err(Failure::Unsupported("the new server has not accepted the session's settings"));
        }
        Ok(account)
    }

    /// Returns whether the statement reads a value that stayed behind on an earlier server and will not be replaced soon.
    pub(crate) fn lacks_value_for(&self, statement: &Statement) -> bool {
        let is_lost = |(index, effect): (usize, &Effect)| {
            let Effect::UserVariable { name, access: Access::Read } = effect else { return false };
            // `CALL p(@out); SELECT @out` reads what the same text has written.
            let is_output = |earlier: &Effect| matches!(earlier, Effect::UserVariable { name: other, access: Access::Argument } if other == name);
            self.lost_unlisted_variables
                && !self.variables.names.contains(name)
                && !statement.effects[..index].iter().any(is_output)
        };
        statement.reads & self.leftovers.lost & SEQUENCE != 0
            || statement.effects.iter().enumerate().any(is_lost)
    }

    pub(crate) fn may_lack_insert_id_for(&self, statement: &Statement) -> bool {
        self.leftovers.lost & INSERT_ID != 0
            && (statement.reads & INSERT_ID != 0 || statement.calls_procedure)
    }

    /// Checks that the session has generated an id since it lost its last one.
    pub(crate) async fn require_insert_id(&mut self, server: &mut Server) -> Result<(), Failure> {
        self.leftovers.lose(DIAGNOSTICS);
        if server.select("LAST_INSERT_ID()").await?.values::<1>()?[0].number()? == 0 {
            return Err(Failure::Unsupported("LAST_INSERT_ID() was lost with the previous server"));
        }
        self.leftovers.lost &= !INSERT_ID;
        Ok(())
    }
}
