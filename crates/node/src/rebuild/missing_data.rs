//! W5: detects databases and tables that were imported on the primary with `sql_log_bin=0` and never replicated.
//!
//! A new member is compared with the primary after it catches up, and is rebuilt if it lacks any. Existing members are
//! compared periodically and only warn, because the difference may be intended.

use super::unlogged::Unlogged;
use crate::{Action, Context, MissingData, Out};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_election::State;
use xenon_gtid::Uuid;
use xenon_plan::brief_list;
use xenon_plan::rebuild::RebuildReason;

/// The interval between comparisons. A table created during one comparison has replicated by the next.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The interval once data is known to be missing, until a rebuild or a manual import.
const LACKING_INTERVAL: Duration = Duration::from_secs(30);
/// The initial delay and the interval of an existing member's audits.
const AUDIT_DELAY: Duration = Duration::from_secs(20);
const AUDIT_INTERVAL: Duration = Duration::from_secs(600);
/// A name must be missing this many times in a row, because client jobs drop and recreate tables.
const CONFIRMATIONS: u32 = 3;
/// An audit ends after this many comparisons that covered only databases, or that got no answer.
const INCOMPLETE_MAX: u32 = 5;
const UNANSWERED_MAX: u32 = 30;
/// An audit ends after this many comparisons whose missing names keep changing.
const UNSTABLE_MAX: u32 = 30;
/// The number of names listed in a message.
const NAMES_SHOWN: usize = 3;

/// Tracks the data that this server lacks despite a complete GTID set.
#[derive(Default)]
pub(crate) struct MissingDataWatch {
    /// The server that is compared; a rebuilt one has another `server_uuid`.
    server: Option<Uuid>,
    /// The comparison is still to be made.
    due: bool,
    /// The server has just joined.
    is_newcomer: bool,
    /// At least one audit has finished.
    is_over: bool,
    /// The start of the next audit.
    audit_at: Option<Instant>,
    /// Comparisons without an answer.
    silent: u32,
    /// Comparisons without tables.
    incomplete: u32,
    /// Comparisons in which something was missing.
    unstable: u32,
    next: Option<Instant>,
    query_pending: bool,
    /// The server had all GTIDs when the comparison began, so a missing name is not replication lag.
    compares_names: bool,
    pub(super) unlogged: Unlogged,
    /// The names missing in the last comparison, each with its consecutive count.
    missing: BTreeMap<String, u32>,
}

impl MissingDataWatch {
    fn lacked(&self) -> impl Iterator<Item = &str> {
        self.missing.iter().filter(|(_, times)| **times >= CONFIRMATIONS).map(|(name, _)| name.as_str())
    }

    pub(super) fn has_missing_data(&self) -> bool {
        self.lacked().next().is_some()
    }

    /// W5: returns the reason to rebuild a new member that lacks data.
    pub(crate) fn need(&self) -> Option<RebuildReason> {
        Some(RebuildReason::Unlogged { names: self.names()? }).filter(|_| self.is_newcomer)
    }

    /// Returns the warning for an existing member that lacks data.
    pub(crate) fn warning(&self) -> Option<String> {
        let names = self.names().filter(|_| !self.is_newcomer)?;
        Some(format!(
            "this server has all transactions, and lacks what the primary has in {names}: that was created or imported \
             there without the binary log (SET sql_log_bin=0, as in many dumps), and is lost with the primary. Import \
             it here in the same way, or run here: xenoncli rebuild"
        ))
    }

    /// Formats the missing names, if there are any.
    fn names(&self) -> Option<String> {
        self.has_missing_data().then(|| brief_list(self.lacked(), NAMES_SHOWN))
    }

    pub(crate) fn check(&mut self, cx: &Context, out: &mut Out) {
        let Some(server) = cx.server.observed() else { return };
        if self.server != Some(server.server_uuid) {
            let (due, is_newcomer) = (self.has_missing_data(), self.is_newcomer);
            *self = MissingDataWatch {
                server: Some(server.server_uuid),
                due,
                is_newcomer,
                ..MissingDataWatch::default()
            };
        }
        if self.unlogged.observe(cx)
            && !self.query_pending
            && let Some((leader, _)) = cx.core.followed()
        {
            (self.query_pending, self.compares_names) = (true, false);
            out.act(Action::CompareData { leader: leader.clone() });
        }
        let state = cx.core.state();
        if matches!(state, State::Learner | State::Idle) && !self.is_over {
            (self.due, self.is_newcomer) = (true, true);
        }
        let audit_at = *self.audit_at.get_or_insert(cx.now + AUDIT_DELAY);
        if !self.due && audit_at <= cx.now && matches!(state, State::Follower | State::Idle) {
            (self.due, self.is_newcomer) = (true, false);
            (self.silent, self.incomplete, self.unstable) = (0, 0, 0);
        }
        // Replication filters omit data deliberately.
        let is_filtered = server.replication.as_ref().is_some_and(|it| !it.left_out.is_empty());
        if !self.due || is_filtered {
            return;
        }
        if self.query_pending {
            return;
        }
        let Some((leader, info)) = cx.core.followed().filter(|(_, info)| info.open) else { return };
        let has_all = server.executed.contains_set(&info.received) && server.unapplied().is_empty();
        if !has_all || self.next.is_some_and(|at| at > cx.now) {
            return;
        }
        let leader = leader.clone();
        (self.query_pending, self.compares_names) = (true, true);
        out.act(Action::CompareData { leader });
    }

    /// Handles a comparison result. `None` means that one of the servers did not answer.
    pub(crate) fn on_compared(&mut self, now: Instant, out: &mut Out, found: Option<MissingData>) {
        self.query_pending = false;
        if let Some(found) = found.as_ref().filter(|found| !found.purged.is_empty()) {
            self.next = Some(now + CHECK_INTERVAL);
            return self.unlogged.on_leader_purged(&found.purged);
        }
        if !self.compares_names {
            return;
        }
        let ended = match found {
            Some(found) => self.note(found),
            None => {
                self.silent += 1;
                let why = "one of the two servers did not list its databases".to_owned();
                (self.silent >= UNANSWERED_MAX).then_some(Some(why))
            }
        };
        if let Some(open) = ended {
            let is_first = !self.is_over;
            (self.due, self.is_over) = (false, true);
            self.audit_at = Some(now + AUDIT_INTERVAL);
            if let Some(why) = open.filter(|_| is_first) {
                let text = format!(
                    "cannot check whether this server lacks tables that were imported into the primary without \
                     GTIDs: {why}"
                );
                out.log_warning(text);
            }
        }
        let interval = if self.has_missing_data() { LACKING_INTERVAL } else { CHECK_INTERVAL };
        self.next = Some(now + interval);
    }

    /// Records a result. Returns `Some` if the audit is over, with a reason if it was incomplete.
    fn note(&mut self, found: MissingData) -> Option<Option<String>> {
        let before = std::mem::take(&mut self.missing);
        let times = |name: &String| before.get(name).map_or(1, |times| times.saturating_add(1));
        self.missing = found.names.into_iter().map(|name| (name.clone(), times(&name))).collect();
        if !self.missing.is_empty() {
            self.unstable += 1;
            let ends = self.unstable >= UNSTABLE_MAX && !self.has_missing_data();
            return ends.then_some(None);
        }
        let Some(why) = found.not_compared else { return Some(None) };
        self.incomplete += 1;
        (self.incomplete >= INCOMPLETE_MAX).then_some(Some(why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn names(text: &str) -> BTreeSet<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    fn lacks(text: &str) -> MissingData {
        MissingData { names: names(text), ..MissingData::default() }
    }

    fn need(missing_data: &MissingDataWatch) -> String {
        missing_data.need().map(|need| need.to_string()).unwrap_or_default()
    }

    #[test]
    fn confirms_repeatedly_missing_tables() {
        let mut missing_data = MissingDataWatch { is_newcomer: true, ..MissingDataWatch::default() };
        assert_eq!(missing_data.note(lacks("shop.orders shop.new")), None);
        assert_eq!(missing_data.note(lacks("shop.orders")), None);
        assert_eq!(need(&missing_data), "", "it may be on its way");
        assert_eq!(missing_data.note(lacks("shop.new shop.orders")), None);
        assert!(need(&missing_data).ends_with("in shop.orders"), "{}", need(&missing_data));
        assert_eq!(missing_data.warning(), None, "it is rebuilt");
        missing_data.is_newcomer = false;
        assert!(missing_data.warning().is_some_and(|warning| warning.contains("in shop.orders: ")));
        assert_eq!(need(&missing_data), "", "a member is not rebuilt unasked");
        missing_data.is_newcomer = true;
        for _ in 0..UNSTABLE_MAX {
            assert_eq!(
                missing_data.note(lacks("a.a a.b a.c a.d a.e")),
                None,
                "it goes on as long as something is lacked"
            );
        }
        assert!(need(&missing_data).ends_with("in a.a, a.b, a.c and 2 more"), "{}", need(&missing_data));
        assert_eq!(missing_data.note(lacks("")), Some(None));
        assert_eq!(need(&missing_data), "");
    }

    #[test]
    fn tables_that_come_and_go_are_no_gap() {
        let mut missing_data = MissingDataWatch::default();
        let ends = (1..).find(|number| missing_data.note(lacks(&format!("shop.job{number}"))).is_some());
        assert_eq!((ends, need(&missing_data)), (Some(UNSTABLE_MAX), String::new()));
    }

    #[test]
    fn reports_incomplete_comparison() {
        let mut missing_data = MissingDataWatch::default();
        let databases = MissingData { not_compared: Some("too many".to_owned()), ..MissingData::default() };
        for _ in 1..INCOMPLETE_MAX {
            assert_eq!(missing_data.note(databases.clone()), None);
        }
        assert_eq!(missing_data.note(databases), Some(Some("too many".to_owned())));
    }
}
