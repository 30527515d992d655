//! Configures semi-sync, which implements Raft's commit rule (L4) and must stay on while commits wait (D2).

use std::time::Duration;

use tokio::time::{Instant, sleep};
use xenon_dialect::{new_semi_sync_name, old_semi_sync_name};
use xenon_plan::SqlError;

use super::{Control, ReadOnlyOutcome};
use crate::link::{Link, Rows, text, until};
use crate::observe;

/// How long a commit waits for its acknowledgements, milliseconds: for ever.
///
/// Not the largest value that the server takes, so that adding it to a point in time does not overflow there.
pub const SEMI_SYNC_TIMEOUT_MS: u64 = 1_000_000_000_000_000_000;

/// The timeout for confirming `super_read_only` on a server that already reports it.
const CLOSE_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Pause between two checks of who is connected: replicas connect within 10 to 40 ms.
const CLIENTS_CHECK_INTERVAL: Duration = Duration::from_millis(3);
/// Extra time for the last check after the deadline.
const CLOSE_GRACE: Duration = Duration::from_secs(1);
/// The plugin of that name is not loaded.
const UNKNOWN_VARIABLE: u16 = 1193;
/// Enables writes only if semi-sync was off before (L2). If it was on, it may have fallen back to asynchronous
/// replication, which must be checked first.
const OPEN_IF_SWITCHED_ON: &str = "SET @xenon_stays = @xenon_was_on OR NOT @@GLOBAL.rpl_semi_sync_source_enabled; \
     SET GLOBAL super_read_only = @xenon_stays AND @@GLOBAL.super_read_only, GLOBAL read_only = @xenon_stays AND @@GLOBAL.read_only; ";

impl Control {
    /// Switches the source side on with `wait_for` acknowledgements a commit (W of L4), or changes W when it is on.
    ///
    /// Commits wait for ever, after the binlog is written (AFTER_SYNC), and also while no replica is connected; with
    /// `only_while_connected` (C5) not while none is. With `on` false it is [`Control::semi_sync_source_off`].
    pub async fn semi_sync_source(
        &mut self,
        on: bool,
        wait_for: u32,
        only_while_connected: bool,
        deadline: Duration,
    ) -> Result<(), SqlError> {
        if !on {
            return self.semi_sync_source_off(deadline).await;
        }
        self.switch_on(wait_for, only_while_connected, false, deadline).await
    }

    /// Enables semi-sync ahead of [`Control::open_for_writes`]. If it was off, MySQL becomes writable in the same round
    /// trip, because clients are waiting.
    pub async fn semi_sync_source_before_opening(
        &mut self,
        wait_for: u32,
        only_while_connected: bool,
        deadline: Duration,
    ) -> Result<(), SqlError> {
        self.switch_on(wait_for, only_while_connected, true, deadline).await
    }

    async fn switch_on(
        &mut self,
        wait_for: u32,
        only_while_connected: bool,
        opens: bool,
        deadline: Duration,
    ) -> Result<(), SqlError> {
        let what = "switching semi-sync on";
        if wait_for == 0 {
            return Err(SqlError::unsupported(what, "semi-sync must wait for at least 1 acknowledgement"));
        }
        let dialect = self.dialect()?;
        if !dialect.has_semi_sync_wait_count() && wait_for > 1 {
            return Err(SqlError::unsupported(
                what,
                format!(
                    "MariaDB's commits wait for one acknowledgement, and {wait_for} are needed: at most three members \
                     with data may vote, and no replica outside the cluster may acknowledge"
                ),
            ));
        }
        let count = if dialect.has_semi_sync_wait_count() {
            format!("GLOBAL rpl_semi_sync_source_wait_for_replica_count = {wait_for}, ")
        } else {
            String::new()
        };
        let open = if opens && !dialect.is_mariadb() { OPEN_IF_SWITCHED_ON } else { "" };
        // Enable last, so that semi-sync is never on with an old count or a finite timeout.
        let assignments = format!(
            "@xenon_was_on = @@GLOBAL.rpl_semi_sync_source_enabled, \
             GLOBAL rpl_semi_sync_source_timeout = {SEMI_SYNC_TIMEOUT_MS}, \
             {count}GLOBAL rpl_semi_sync_source_wait_no_replica = {}, \
             GLOBAL rpl_semi_sync_source_wait_point = 'AFTER_SYNC', \
             GLOBAL rpl_semi_sync_source_enabled = 1; {open}SELECT @xenon_was_on",
            u8::from(!only_while_connected)
        );
        let until = until(deadline);
        let sets = self.set_semi_sync(what, &assignments, until).await?;
        let was_off = sets.last().and_then(|rows| text(rows.first()?, 0)).as_deref() == Some("0");
        // Freshly enabled semi-sync is always active. Skipping the check saves the promotion a millisecond.
        if only_while_connected || was_off || self.is_operational(what, until).await? {
            return Ok(());
        }
        // MySQL has fallen back to asynchronous replication until a replica catches up. Toggling wait_no_replica
        // reactivates semi-sync at once and, unlike toggling `enabled`, releases no waiting commit.
        let again = "GLOBAL rpl_semi_sync_source_wait_no_replica = 0, GLOBAL rpl_semi_sync_source_wait_no_replica = 1";
        self.set_semi_sync(what, again, until).await?;
        if self.is_operational(what, until).await? {
            return Ok(());
        }
        Err(SqlError::unsupported(what, "it stays off though it is enabled (Rpl_semi_sync_source_status)"))
    }

    /// Whether commits really wait.
    async fn is_operational(&mut self, what: &str, until: Instant) -> Result<bool, SqlError> {
        // Either name, as the plugin that is loaded has it.
        let sql = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Rpl_semi_sync_source_status', \
                   'Rpl_semi_sync_master_status')";
        let sets = self.link()?.ask(what, sql, until).await?;
        let state = sets.first().and_then(|rows| rows.first()).and_then(|row| text(row, 1));
        Ok(state.is_none_or(|state| state.eq_ignore_ascii_case("ON")))
    }

    /// Waits until `count` semi-sync replicas are connected or the timeout expires. Returns the number connected.
    pub async fn await_semi_sync_replicas(&mut self, count: u32, longest: Duration) -> Result<u32, SqlError> {
        let what = "waiting for replicas";
        let until = until(longest);
        let link = self.link()?;
        loop {
            // Either name, as the plugin that is loaded has it.
            let sql = "SHOW GLOBAL STATUS LIKE 'Rpl\\_semi\\_sync\\_%\\_clients'";
            let sets = link.ask(what, sql, until + CLOSE_GRACE).await?;
            let connected = sets.first().and_then(|rows| rows.first()).and_then(|row| text(row, 1));
            let connected = connected.and_then(|count| count.parse().ok()).unwrap_or(0);
            if connected >= count || Instant::now() + CLIENTS_CHECK_INTERVAL >= until {
                return Ok(connected);
            }
            sleep(CLIENTS_CHECK_INTERVAL).await;
        }
    }

    /// Switches the source side off: only on a server that can have no waiting commit any more (D2), since each of
    /// those would be acknowledged to its client though no voter has it. Takes about 0.8 s.
    ///
    /// # Errors
    /// [`SqlError::Unsupported`] while the server is not `super_read_only`: a client's commit may be waiting, or begin
    /// to.
    pub async fn semi_sync_source_off(&mut self, deadline: Duration) -> Result<(), SqlError> {
        let what = "switching semi-sync off";
        let until = until(deadline);
        let state = observe::observe(self.link()?, true, until).await?;
        let Some(source) = state.semi_sync_source else { return Ok(()) };
        if !source.enabled {
            return Ok(());
        }
        if !state.super_read_only {
            let waiting = source.waiting_sessions;
            return Err(SqlError::unsupported(
                what,
                format!(
                    "clients may still write here, and waiting commits ({waiting} now) would be acknowledged to them \
                     though no replica has them; set super_read_only first"
                ),
            ));
        }
        // The variable also reads ON while a SET still waits for commits. Repeating it is instant if it is in force.
        if self.set_read_only(CLOSE_RETRY_INTERVAL).await? == ReadOnlyOutcome::TimedOut {
            return Err(SqlError::unsupported(
                what,
                "commits under way do not end, and would be acknowledged to clients though no replica has them",
            ));
        }
        // A marker may still wait, or a commit that passed read_only. The plan has ended the sessions of the former
        // primary before this step, so their clients get no OK (D2).
        Self::end_acknowledging_replicas(self.link()?, what, until).await?;
        self.set_semi_sync(what, "GLOBAL rpl_semi_sync_source_enabled = 0", until).await.map(drop)
    }

    /// C5: switches the source side off on an open server. Waiting commits are acknowledged to their clients: only for
    /// a server without which no node can be elected, so that nothing of it is lost. Takes about 0.8 s.
    pub async fn stop_waiting(&mut self, deadline: Duration) -> Result<(), SqlError> {
        self.set_semi_sync(
            "switching semi-sync off",
            "GLOBAL rpl_semi_sync_source_enabled = 0",
            until(deadline),
        )
        .await
        .map(drop)
    }

    /// Switches the replica side on or off; a running receiver takes it up when it starts next.
    pub async fn semi_sync_replica(&mut self, on: bool, deadline: Duration) -> Result<(), SqlError> {
        let assignment = format!("GLOBAL rpl_semi_sync_replica_enabled = {}", u8::from(on));
        self.set_semi_sync("switching the replica side of semi-sync", &assignment, until(deadline))
            .await
            .map(drop)
    }

    /// Loads the plugins of both sides where they are missing. Returns whether anything was loaded.
    ///
    /// Only for a server that the agent did not start: its own loads them itself (L5), unless an operator has
    /// installed them under their other names (`INSTALL PLUGIN rpl_semi_sync_master`): at a start each name keeps the
    /// other from loading.
    pub async fn load_semi_sync_plugins(&mut self, deadline: Duration) -> Result<bool, SqlError> {
        let what = "loading the semi-sync plugins";
        let until = until(deadline);
        let link = self.link()?;
        if link.dialect().is_mariadb() {
            return Ok(false);
        }
        let keywords = link.dialect().keywords();
        let sql = "SELECT PLUGIN_NAME FROM information_schema.PLUGINS WHERE PLUGIN_NAME LIKE 'rpl\\_semi\\_sync\\_%' \
                   AND PLUGIN_STATUS = 'ACTIVE'";
        let sets = link.ask(what, sql, until).await?;
        let loaded: Vec<String> = sets
            .first()
            .map(|rows| {
                rows.iter().filter_map(|row| text(row, 0)).map(|name| name.to_ascii_lowercase()).collect()
            })
            .unwrap_or_default();
        let state = observe::observe(link, true, until).await?;
        let mut any = false;
        for (side, both) in [
            (keywords.semi_sync_source, ["source", "master"]),
            (keywords.semi_sync_replica, ["replica", "slave"]),
        ] {
            // Loaded under its old name on a newer server: the two exclude each other, and the old one does the same.
            let names = both.map(|side| format!("rpl_semi_sync_{side}"));
            if names.iter().any(|name| loaded.contains(name)) {
                continue;
            }
            let plugin = (&*format!("rpl_semi_sync_{side}"), &*format!("semisync_{side}"));
            any |= self.install_plugin(what, plugin, &names, state.super_read_only, until).await?;
        }
        Ok(any)
    }

    /// `SET` with the names of the plugin that is loaded: a newer server may have the one with the old name.
    async fn set_semi_sync(
        &mut self,
        what: &str,
        new_words: &str,
        until: Instant,
    ) -> Result<Vec<Rows>, SqlError> {
        let link: &mut Link = self.link()?;
        let new = new_semi_sync_name(new_words);
        let old = old_semi_sync_name(new_words);
        let (first, second) =
            if link.dialect().keywords().semi_sync_source == "source" { (new, old) } else { (old, new) };
        match link.ask(what, format!("SET {first}"), until).await {
            Err(error) if error.is_code(UNKNOWN_VARIABLE) => {}
            outcome => return outcome,
        }
        match link.ask(what, format!("SET {second}"), until).await {
            Err(error) if error.is_code(UNKNOWN_VARIABLE) => Err(SqlError::unsupported(
                what,
                "the semi-sync plugins are not loaded; start mysqld with them (plugin-load-add)",
            )),
            outcome => outcome,
        }
    }
}
