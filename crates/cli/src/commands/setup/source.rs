//! Gives a new node the settings of the server that it imports, or of the primary of the cluster that it joins.

use super::server::Server;
use crate::commands::import::read_login;
use crate::failure::{Failure, Outcome};
use crate::output::{note, printable};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::path::Path;
use std::time::Duration;
use xenon_api::SourceLogin;
use xenon_mysql::{MysqlClient, settle_tls};
use xenon_plan::SqlError;
use xenon_plan::import::settings::{Difference, NodeSettings, compare, compare_members, zone_samples};
use xenon_plan::import::{ImportFacts, plugins};

const FACTS_TIMEOUT: Duration = Duration::from_secs(60);

/// The server whose settings a new node takes.
pub(super) struct Source {
    /// The text of its login file, if the node imports it.
    pub(super) login: Option<String>,
    /// The lines that the node's option file needs.
    pub(super) lines: Vec<String>,
}

impl Source {
    /// Returns these lines below a comment that names their origin.
    pub(super) fn section(&self, lines: Vec<&String>) -> String {
        if lines.is_empty() {
            return String::new();
        }
        let origin = match self.login {
            Some(_) => "the imported server",
            None => "the primary when this host joined",
        };
        let lines: String = lines.into_iter().flat_map(|line| [line, "\n"]).collect();
        format!("# The settings of {origin}.\n{lines}")
    }

    /// Reads the source of an import.
    pub(super) async fn read(path: &Path, server: &Server) -> Outcome<Self> {
        let (login, text) = read_login(path)?;
        let facts = facts_of(login.clone()).await.map_err(|why| {
            Failure::new(format!(
                "the settings of {} cannot be read: {why}. Nothing was changed",
                login.address()
            ))
            .hint(format!("check {}, and that its account admits this host", path.display()))
        })?;
        if facts.dialect.flavor != server.dialect.flavor {
            return Err(Failure::new(format!(
                "the source runs {}; nothing was changed",
                facts.dialect.flavor
            ))
            .hint("install a server of that family on this host"));
        }
        let lines = lines_for(server, &facts, "the source", compare);
        Ok(Self { login: Some(text), lines })
    }

    /// Reads the primary of the cluster that the node joins, or returns the reason why that fails.
    pub(super) async fn of_primary(login: SourceLogin, server: &Server) -> Result<Self, String> {
        let facts = facts_of(login).await?;
        if facts.dialect.flavor != server.dialect.flavor {
            return Err(format!("it runs {}", facts.dialect.flavor));
        }
        Ok(Self { login: None, lines: lines_for(server, &facts, "the primary", compare_members) })
    }
}

async fn facts_of(login: SourceLogin) -> Result<ImportFacts, String> {
    let client = MysqlClient::of_source(&settle_tls(login).await);
    let facts = Box::pin(client.import_settings(FACTS_TIMEOUT)).await.map_err(|error| match error {
        SqlError::Unreachable { cause, .. } | SqlError::AccessDenied { message: cause, .. } => cause,
        error => error.to_string(),
    })?;
    let missing = facts.missing_privileges();
    if !missing.is_empty() {
        return Err(format!("the account lacks {}", missing.join(", ")));
    }
    Ok(facts)
}

fn lines_for(
    server: &Server,
    source: &ImportFacts,
    source_name: &str,
    compare: fn(&ImportFacts, NodeSettings) -> Vec<Difference>,
) -> Vec<String> {
    let variables = server.variables();
    let zone = TimeZone::system();
    let times = zone_samples().filter_map(|time| Timestamp::from_second(time).ok());
    let zone_offsets: Vec<i32> = times.map(|time| zone.to_offset(time).seconds()).collect();
    let node = NodeSettings { dialect: server.dialect, variables: &variables, zone_offsets: &zone_offsets };
    let mut lines: Vec<String> =
        compare(source, node).into_iter().filter_map(|difference| difference.line).collect();
    lines.extend(plugins::lines_for_new_server(source, server.dialect, |library| {
        server.defaults.loads(library)
    }));
    for line in &lines {
        note(&printable(&format!("as on {source_name}: {line}")));
    }
    lines
}
