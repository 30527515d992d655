//! Client activity that outlasts single statements, and its description in the plan of a switchover.

use crate::ClientActivity;
use std::collections::BTreeSet;
use xenon_api::{PinnedSession, Refusal};
use xenon_plan::xa::list_xids;

/// Further sessions are counted and not listed.
const LISTED_MAX: usize = 20;

impl ClientActivity {
    /// Returns the notes for a dry run.
    pub(super) fn notes(&self) -> Vec<String> {
        let sessions = self.pinned.iter().take(LISTED_MAX).map(|(node, session)| {
            let PinnedSession { id, user, client, reason } = session;
            format!("session {id} of {user} from {client} at the client port of {node} cannot move and will be closed: {reason}")
        });
        let unlisted = self.pinned.len().saturating_sub(LISTED_MAX);
        let more = (unlisted > 0).then(|| format!("{unlisted} more session(s) cannot move"));
        let changes = self.schema_changes.iter().map(|table| {
            format!(
                "the table {table} looks like an online schema change in progress (pt-online-schema-change or gh-ost). A \
                 switchover can abort the tool and leave its table and triggers behind: let it finish first"
            )
        });
        sessions.chain(more).chain(changes).collect()
    }
}

/// Returns the blocker for XA transactions that stay prepared.
pub(super) fn xa_blocker(xids: &BTreeSet<String>) -> Option<Refusal> {
    (!xids.is_empty()).then(|| {
        Refusal::new(
            format!("{} XA transaction(s) are prepared and not finished: {}", xids.len(), list_xids(xids)),
            "wait for the transaction manager (--wait SECONDS), or run XA COMMIT or XA ROLLBACK on the primary",
        )
    })
}

/// Returns the blocker for accounts that could not log in to the target, as after an upgrade to MySQL 8.4.
pub(super) fn accounts_blocker(accounts: &[String]) -> Option<Refusal> {
    const SHOWN: usize = 20;
    if accounts.is_empty() {
        return None;
    }
    let names = xenon_plan::brief_list(accounts, SHOWN);
    Some(Refusal::new(
        format!("the new primary would lock out these accounts, which use mysql_native_password: {names}"),
        "on the primary, for each: ALTER USER … IDENTIFIED WITH caching_sha2_password BY …; or, on MySQL 8.4, add \
         mysql_native_password = ON to the option file and restart the server",
    ))
}
