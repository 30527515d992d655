//! Counts the sessions that could not move, and remembers the accounts whose sessions never can.

use crate::reason::PinReason;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The number of former primaries whose closed sessions can be asked for.
const TERMS_MAX: usize = 4;
/// Further accounts are not reported.
const ACCOUNTS_MAX: usize = 20;
/// An account without a session stays listed for this long after its last login.
const ACCOUNT_EXPIRY: Duration = Duration::from_secs(600);

/// Numbers of sessions.
pub type ByReason = BTreeMap<PinReason, u64>;

/// Keeps an account listed while a session has it.
pub(crate) type AccountUse = Arc<()>;

#[derive(Default)]
struct Table {
    total: ByReason,
    /// The sessions of the write port, by the term of the primary whose replacement has closed them.
    by_term: BTreeMap<u64, ByReason>,
    /// The user names whose last login cannot be repeated, with the time of that login.
    accounts: BTreeMap<Vec<u8>, (AccountUse, Instant)>,
}

#[derive(Default)]
pub(crate) struct Closings(Mutex<Table>);

impl Closings {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn count(&self, reason: PinReason, replaced_term: Option<u64>) {
        let mut table = self.table();
        *table.total.entry(reason).or_default() += 1;
        if let Some(term) = replaced_term {
            *table.by_term.entry(term).or_default().entry(reason).or_default() += 1;
            if table.by_term.len() > TERMS_MAX {
                table.by_term.pop_first();
            }
        }
    }

    pub(crate) fn total(&self) -> ByReason {
        self.table().total.clone()
    }

    pub(crate) fn in_term(&self, term: u64) -> ByReason {
        self.table().by_term.get(&term).cloned().unwrap_or_default()
    }

    /// Records a login at the write port. The session keeps the result.
    pub(crate) fn on_login(&self, user: &[u8], can_move: bool) -> Option<AccountUse> {
        let accounts = &mut self.table().accounts;
        if can_move {
            // The warning stays while an earlier session of the account would still be closed.
            if accounts.get(user).is_some_and(|(sessions, _)| Arc::strong_count(sessions) == 1) {
                accounts.remove(user);
            }
            return None;
        }
        if accounts.len() >= ACCOUNTS_MAX && !accounts.contains_key(user) {
            return None;
        }
        if !accounts.contains_key(user) {
            let user = String::from_utf8_lossy(user);
            tracing::warn!(
                ?user,
                "the client port cannot repeat this account's logins, so every switchover closes its connections; connect with TLS"
            );
        }
        let (sessions, at) =
            accounts.entry(user.to_vec()).or_insert_with(|| (Arc::default(), Instant::now()));
        *at = Instant::now();
        Some(Arc::clone(sessions))
    }

    pub(crate) fn unmovable_accounts(&self) -> Vec<String> {
        let accounts = &mut self.table().accounts;
        accounts.retain(|_, (sessions, at)| Arc::strong_count(sessions) > 1 || at.elapsed() < ACCOUNT_EXPIRY);
        accounts.keys().map(|user| String::from_utf8_lossy(user).into_owned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn account_is_listed_until_its_logins_move_or_end() {
        let closings = Closings::default();
        let pooled = closings.on_login(b"pool", false);
        closings.on_login(b"cured", false);
        closings.on_login(b"gone", false);
        closings.on_login(b"cured", true);
        assert_eq!(closings.unmovable_accounts(), ["gone", "pool"]);
        tokio::time::advance(ACCOUNT_EXPIRY).await;
        assert_eq!(closings.unmovable_accounts(), ["pool"]);
        drop(pooled);
        assert!(closings.unmovable_accounts().is_empty());
    }
}
