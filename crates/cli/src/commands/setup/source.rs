//! `--import-from`: gives a new node the source's settings.

use super::server::Server;
use crate::commands::import::read_login;
use crate::failure::{Failure, Outcome};
use crate::output::{note, printable};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::path::Path;
use std::time::Duration;
use xenon_mysql::{MysqlClient, settle_tls};
use xenon_plan::SqlError;
use xenon_plan::import::ImportFacts;
use xenon_plan::import::settings::{NodeSettings, compare, zone_samples};

const FACTS_TIMEOUT: Duration = Duration::from_secs(60);

/// The source of an import.
pub(super) struct Source {
    /// The text of its login file.
    pub(super) login: String,
    /// The end of the node's option file.
    pub(super) options: String,
}

impl Source {
    pub(super) async fn read(path: &Path, server: &Server) -> Outcome<Self> {
        let (login, text) = read_login(path)?;
        let failure = |why: String| {
            Failure::new(format!(
                "the settings of {} cannot be read: {why}. Nothing was changed",
                login.address()
            ))
            .hint(format!("check {}, and that its account admits this host", path.display()))
        };
        let client = MysqlClient::of_source(&settle_tls(login.clone()).await);
        let facts = Box::pin(client.import_facts(FACTS_TIMEOUT)).await.map_err(|error| match error {
            SqlError::Unreachable { cause, .. } | SqlError::AccessDenied { message: cause, .. } => {
                failure(cause)
            }
            error => failure(error.to_string()),
        })?;
        let missing = facts.missing_privileges();
        if !missing.is_empty() {
            return Err(failure(format!("the account lacks {}", missing.join(", "))));
        }
        if facts.dialect.flavor != server.dialect.flavor {
            return Err(Failure::new(format!(
                "the source runs {}; nothing was changed",
                facts.dialect.flavor
            ))
            .hint("install a server of that family on this host"));
        }
        Ok(Self { login: text, options: options_for(server, &facts) })
    }
}

fn options_for(server: &Server, source: &ImportFacts) -> String {
    let variables = server.variables();
    let zone = TimeZone::system();
    let times = zone_samples().filter_map(|time| Timestamp::from_second(time).ok());
    let zone_offsets: Vec<i32> = times.map(|time| zone.to_offset(time).seconds()).collect();
    let node = NodeSettings { dialect: server.dialect, variables: &variables, zone_offsets: &zone_offsets };
    let mut options = "# The settings of the imported server.\n".to_owned();
    for line in compare(source, node).into_iter().filter_map(|difference| difference.line) {
        note(&printable(&format!("as on the source: {line}")));
        options += &format!("{line}\n");
    }
    options
}
