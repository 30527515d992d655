//! Disables the scheduled events of restored data. An event that ran at once could repeat the mistake that was undone.

use std::path::Path;
use std::time::Duration;

use xenon_mysql::MysqlClient;
use xenon_mysql::link::text;
use xenon_mysql::literal::identifier;
use xenon_plan::primary_tasks::EventState;

use crate::backup_dir::files::tidy;
use crate::task::blocking;
use crate::{CopyError, Scratch, ScratchOptions, strip_identity};

const TIMEOUT: Duration = Duration::from_secs(300);
const ENABLED: &str =
    "SELECT CONCAT(EVENT_SCHEMA, '.', EVENT_NAME) FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'";

/// Returns the names of a server's enabled events.
pub(crate) async fn enabled_events(client: &MysqlClient) -> Result<Vec<String>, CopyError> {
    let rows = client.query_once("listing scheduled events", |_| ENABLED.to_owned(), TIMEOUT).await?.concat();
    Ok(rows.iter().filter_map(|row| text(row, 0)).collect())
}

/// Quotes a name unless it is a plain word. A reserved word needs no quotes beside a dot.
fn in_sql(name: &str) -> String {
    let is_word = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let starts_with_letter = name.starts_with(|first: char| first.is_ascii_alphabetic());
    if is_word && starts_with_letter { name.to_owned() } else { identifier(name) }
}

impl Scratch {
    /// Gives every enabled event the state that it has on a replica. Returns all events in that state, as SQL names them.
    pub async fn disable_events(&self) -> Result<Vec<String>, CopyError> {
        let client = self.mysql_client();
        let mut names = Vec::new();
        for event in client.all_events(TIMEOUT).await? {
            if event.state == EventState::Enabled {
                client.disable_event_as_on_replica(&event, TIMEOUT).await?;
            }
            if event.state != EventState::Disabled {
                names.push(format!("{}.{}", in_sql(&event.schema), in_sql(&event.name)));
            }
        }
        Ok(names)
    }
}

/// Disables the events in the copy `data` of a backup, and returns their names. `random` is as for
/// [`Scratch::start_for_replay`].
pub async fn disable_events_in(
    options: &ScratchOptions,
    data: &Path,
    random: u128,
) -> Result<Vec<String>, CopyError> {
    let scratch = Box::pin(Scratch::start_for_replay(options, data, 1, random, TIMEOUT)).await?;
    let names = scratch.disable_events().await?;
    scratch.remove_replay_account(TIMEOUT).await?;
    scratch.stop(TIMEOUT).await?;
    let data = data.to_owned();
    blocking(move || strip_identity(&data).and_then(|()| tidy(&data))).await?;
    Ok(names)
}
