//! L5 for the starts that are not the agent's: persisted variables prevail, so they make the server start read-only.
//! MariaDB persists none, and its option file must say so.

use std::collections::BTreeMap;
use std::time::Duration;

use xenon_plan::{ToPersist, is_switched, startup_names, to_persist};

use crate::link::{Purpose, text, until};
use crate::literal::quoted;
use crate::process::Defaults;
use crate::{MysqlClient, MysqldOptions, SqlError};

const WHAT: &str = "persisting that the server starts read-only";

impl MysqlClient {
    /// `SET PERSIST_ONLY` for each variable without whose value a start by another program would open the server, make
    /// it replicate, or throw relay logs away. Changes nothing of the running server, writes nothing to the binlog,
    /// and works under `super_read_only`. Gives what was persisted by this.
    ///
    /// On a connection of its own, which a fence does not wait for: taking effect late does no harm.
    ///
    /// # Errors
    /// As [`MysqlClient::observe`]; error 3630 when the account may not persist variables.
    pub async fn persist_closed_start(&self, deadline: Duration) -> Result<Vec<ToPersist>, SqlError> {
        let until = until(deadline);
        let mut link = self.open(Purpose::Reading, until).await?;
        if !link.dialect().keeps_variables() {
            // Without SET PERSIST, the option file must have these settings. Doctor checks that.
            return Ok(Vec::new());
        }
        let names: Vec<String> = startup_names().map(quoted).collect();
        let sql = format!(
            "SELECT VARIABLE_NAME, p.VARIABLE_VALUE FROM performance_schema.global_variables \
             LEFT JOIN performance_schema.persisted_variables p USING (VARIABLE_NAME) WHERE VARIABLE_NAME IN ({})",
            names.join(", ")
        );
        let sets = link.ask(WHAT, sql, until).await?;
        let persisted: BTreeMap<String, Option<String>> = sets
            .first()
            .map(|rows| rows.iter().filter_map(|row| Some((text(row, 0)?, text(row, 1)))).collect())
            .unwrap_or_default();
        let missing = to_persist(&persisted);
        if !missing.is_empty() {
            let assignments: Vec<String> = missing
                .iter()
                .map(|found| format!("PERSIST_ONLY {} = {}", found.name, found.value))
                .collect();
            link.run(WHAT, format!("SET {}", assignments.join(", ")), until).await?;
        }
        Ok(missing)
    }
}

/// Returns the lines that a MariaDB option file lacks for a safe start by another program: read-only, replication
/// stopped, and relay logs kept. MariaDB has no `SET PERSIST`. Blocking.
pub fn open_start(options: &MysqldOptions) -> Vec<&'static str> {
    // mysqld would not start with an unreadable option file either.
    let Ok(defaults) = Defaults::of(options) else { return Vec::new() };
    let is_on =
        |name: &str| defaults.has(name) && defaults.value(name).is_none_or(|value| is_switched(value, "ON"));
    [
        (is_on("read_only"), "read_only = ON"),
        (is_on("skip_slave_start"), "skip_slave_start = ON"),
        (!is_on("relay_log_recovery"), "relay_log_recovery = OFF"),
    ]
    .into_iter()
    .filter_map(|(is_so, line)| (!is_so).then_some(line))
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_file_that_opens_the_server_is_told() {
        let folder = tempfile::tempdir().expect("a folder");
        let options = MysqldOptions {
            mysqld: crate::process::test_mysqld(),
            defaults_file: folder.path().join("my.cnf"),
            extra_args: Vec::new(),
            data_dir: None,
            user: None,
            meta_dir: folder.path().to_owned(),
        };
        assert!(open_start(&options).is_empty(), "there is no such file");
        for (text, lacks) in [
            ("", &["read_only = ON", "skip_slave_start = ON"][..]),
            ("read-only\nskip-slave-start=1", &[]),
            (
                "read_only=0\nskip_slave_start\nrelay-log-recovery=ON",
                &["read_only = ON", "relay_log_recovery = OFF"],
            ),
        ] {
            std::fs::write(&options.defaults_file, format!("[mysqld]\n{text}\n")).expect("written");
            assert_eq!(open_start(&options), lacks, "{text}");
        }
    }
}
