//! Prepares a running server for its first cluster.

use std::time::Duration;

use xenon_dialect::Dialect;
use xenon_plan::SqlError;
use xenon_plan::adoption::{LogPosition, ServerChange};
use xenon_plan::readers::{LogSession, Reader};

use crate::control::password_matches;
use crate::idle_readers::is_idle_reader;
use crate::link::{named, text, until};
use crate::literal::quoted;
use crate::mariadb::log_readers::split_client;
use crate::{Control, MysqlClient, Secret};

impl MysqlClient {
    /// Returns the applier's position in its source's binary log, and the number of running transactions without a GTID.
    pub async fn adoption_progress(&self, deadline: Duration) -> Result<(LogPosition, u64), SqlError> {
        let statements = |dialect: &Dialect| {
            let replica = dialect.keywords().replica;
            format!("SHOW {replica} STATUS; SHOW GLOBAL STATUS LIKE 'Ongoing_anonymous_transaction_count'")
        };
        let sets = self.query_once("reading the replication position", statements, deadline).await?;
        let field = |names: [&str; 2]| sets.first().and_then(|rows| named(rows.first()?, &names));
        let applied = LogPosition {
            file: field(["Relay_Source_Log_File", "Relay_Master_Log_File"]).unwrap_or_default(),
            offset: field(["Exec_Source_Log_Pos", "Exec_Master_Log_Pos"])
                .and_then(|it| it.parse().ok())
                .unwrap_or(0),
        };
        let anonymous = sets.get(1).and_then(|rows| text(rows.first()?, 1)?.parse().ok());
        Ok((applied, anonymous.unwrap_or(0)))
    }

    /// Lists the sessions that read the binary log. MySQL identifies their servers only with the performance schema.
    pub async fn log_sessions(&self, deadline: Duration) -> Result<Vec<LogSession>, SqlError> {
        let identified = self.server_activity(deadline).await?.log_sessions;
        if !identified.is_empty() {
            return Ok(identified);
        }
        let sql = format!(
            "SELECT USER, HOST FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%' AND NOT {}",
            is_idle_reader("ID")
        );
        let session_of = |row| {
            let (host, _) = split_client(&text(row, 1)?);
            Some(LogSession { reader: Reader { user: text(row, 0)?, host }, server_uuid: None })
        };
        let rows = self.query("listing the readers of the binary log", &sql, deadline).await?;
        Ok(rows.iter().filter_map(session_of).collect())
    }

    /// Returns the host parts of the accounts of `user` that are not known to have this password.
    pub async fn hosts_with_other_password(
        &self,
        user: &str,
        password: &Secret,
        deadline: Duration,
    ) -> Result<Vec<String>, SqlError> {
        let sql = format!(
            "SELECT Host, plugin, authentication_string FROM mysql.user WHERE User = {}",
            quoted(user)
        );
        let mut hosts = Vec::new();
        for row in self.query("reading an account", &sql, deadline).await? {
            let [host, plugin, hash] = [0, 1, 2].map(|column| text(&row, column).unwrap_or_default());
            if password_matches(&plugin, &hash, password.reveal()) != Some(true) {
                hosts.push(host);
            }
        }
        Ok(hosts)
    }
}

impl Control {
    /// Makes one change of an adoption.
    pub async fn prepare_for_adoption(
        &mut self,
        change: &ServerChange,
        deadline: Duration,
    ) -> Result<(), SqlError> {
        let what = &change.to_string();
        let until = until(deadline);
        let link = self.link()?;
        let dialect = link.dialect();
        let keywords = dialect.keywords();
        let stop = format!("STOP {} FOR CHANNEL ''", keywords.replica);
        let start = format!("START {} FOR CHANNEL ''", keywords.replica);
        let use_gtids = if dialect.has_gtid_sets() {
            format!("{} {}AUTO_POSITION = 1 FOR CHANNEL ''", keywords.change_source, keywords.source_option)
        } else {
            "CHANGE MASTER TO MASTER_USE_GTID = slave_pos".to_owned()
        };
        let sql = match change {
            ServerChange::Set { name, value } => set_sql(dialect, name, value)?,
            ServerChange::StartReplication => start,
            ServerChange::UseGtids => format!("{stop}; {use_gtids}; {start}"),
            ServerChange::ForgetLocalGtids => {
                // Assigning the variable itself hangs the server (seen on 10.11).
                let sets = link.query(what, format!("{stop}; SELECT @@global.gtid_slave_pos"), until).await?;
                let position = sets.iter().flatten().find_map(|row| text(row, 0)).unwrap_or_default();
                format!("RESET MASTER; SET GLOBAL gtid_binlog_state = {}; {start}", quoted(&position))
            }
        };
        link.run(what, sql, until).await
    }
}

/// Also removes a persisted value, which would override the option file.
fn set_sql(dialect: Dialect, name: &str, value: &str) -> Result<String, SqlError> {
    let is_word = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if !is_word(name) || !is_word(value) {
        return Err(SqlError::unsupported("setting a variable", "its name or value is not a plain word"));
    }
    let value = if value.parse::<u64>().is_ok() { value.to_owned() } else { quoted(value) };
    let reset =
        if dialect.has_set_persist() { format!("; RESET PERSIST IF EXISTS {name}") } else { String::new() };
    Ok(format!("SET GLOBAL {name} = {value}{reset}"))
}
