//! Prepares a running server for its first cluster.

use std::time::Duration;

use xenon_dialect::Dialect;
use xenon_plan::SqlError;
use xenon_plan::adoption::{LogPosition, ServerChange};

use crate::link::{named, text, until};
use crate::literal::quoted;
use crate::{Control, MysqlClient};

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
