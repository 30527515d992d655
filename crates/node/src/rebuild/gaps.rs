//! W5: what was imported into the primary without GTIDs (`SET sql_log_bin=0`) reaches nobody by replication. So the
//! databases and tables of a server that has just come in are compared with the primary's when it has caught up, and
//! it is rebuilt if it lacks some. Those of a member are compared now and then. What it lacks then is for an operator to
//! judge, since it may be there on purpose.

use super::unlogged::Unlogged;
use crate::action::Action;
use crate::{Context, Out};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use xenon_api::EventKind;
use xenon_election::State;
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::rebuild::Need;

/// Between two comparisons. What clients create between the two answers has arrived by the next one.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The same of a server that lacks something: until it is rebuilt, or an operator has imported that there, too.
const LACKING_INTERVAL: Duration = Duration::from_secs(30);
/// When the data of a member is compared: so long after the start, and then at intervals.
const AUDIT_DELAY: Duration = Duration::from_secs(20);
const AUDIT_INTERVAL: Duration = Duration::from_secs(600);
/// What is missing in so many comparisons in a row is lacked. Jobs of clients drop tables and create them again.
const CONFIRMATIONS: u32 = 3;
/// Comparisons without an answer, or of databases alone, before that is all there is.
const INCOMPLETE_MAX: u32 = 5;
const SILENT_MAX: u32 = 30;
/// Comparisons that find something missing each time, and never the same.
const RESTLESS_MAX: u32 = 30;
/// Names that a sentence has.
const NAMES_SHOWN: usize = 3;

/// The leader's data that a server lacks and cannot get by replication.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Lacked {
    /// Databases, and tables as `database.table`.
    pub names: BTreeSet<String>,
    /// Why tables were not compared; `None` when they were.
    pub not_compared: Option<String>,
    /// The part of the leader's `gtid_purged` that the server has not executed. If there is any, no names are compared.
    pub purged: GtidSet,
}

/// What this server lacks though it has all GTIDs.
#[derive(Default)]
pub(crate) struct Gaps {
    /// The server that is compared; a rebuilt one has another `server_uuid`.
    server: Option<Uuid>,
    /// The comparison is still to be made.
    due: bool,
    /// It is that of a server that has just come in.
    is_newcomer: bool,
    /// There has been one that ended.
    is_over: bool,
    /// When the next one begins.
    audit_at: Option<Instant>,
    /// Comparisons without an answer.
    silent: u32,
    /// Comparisons without tables.
    incomplete: u32,
    /// Comparisons in which something was missing.
    restless: u32,
    next: Option<Instant>,
    asking: bool,
    /// The server had all GTIDs when the comparison began, so a missing name is not replication lag.
    compares_names: bool,
    pub(super) unlogged: Unlogged,
    /// What was missing in the last comparison, and in how many in a row.
    missing: BTreeMap<String, u32>,
}

impl Gaps {
    fn lacked(&self) -> impl Iterator<Item = &str> {
        self.missing.iter().filter(|(_, times)| **times >= CONFIRMATIONS).map(|(name, _)| name.as_str())
    }

    pub(super) fn lacks_something(&self) -> bool {
        self.lacked().next().is_some()
    }

    /// W5: why the server has to be rebuilt, if it has just come in and lacks something.
    pub(crate) fn need(&self) -> Option<Need> {
        Some(Need::Unlogged { names: self.names()? }).filter(|_| self.is_newcomer)
    }

    /// What an operator has to judge.
    pub(crate) fn warning(&self) -> Option<String> {
        let names = self.names().filter(|_| !self.is_newcomer)?;
        Some(format!(
            "this server has all transactions, and lacks what the primary has in {names}: that was created or imported \
             there without the binary log (SET sql_log_bin=0, as in many dumps), and is lost with the primary. Import \
             it here in the same way, or run here: xenoncli mysql rebuildme"
        ))
    }

    /// `None` when it lacks nothing.
    fn names(&self) -> Option<String> {
        let count = self.lacked().count();
        let mut names = self.lacked().take(NAMES_SHOWN).collect::<Vec<_>>().join(", ");
        if count > NAMES_SHOWN {
            names.push_str(&format!(" and {} more", count - NAMES_SHOWN));
        }
        (count > 0).then_some(names)
    }

    /// Called at the end of every turn.
    pub(super) fn check(&mut self, cx: &Context, out: &mut Out) {
        let Some(server) = cx.server.observed() else { return };
        if self.server != Some(server.server_uuid) {
            let (due, is_newcomer) = (self.lacks_something(), self.is_newcomer);
            *self = Gaps { server: Some(server.server_uuid), due, is_newcomer, ..Gaps::default() };
        }
        if self.unlogged.observe(cx)
            && !self.asking
            && let Some((leader, _)) = cx.core.followed()
        {
            (self.asking, self.compares_names) = (true, false);
            out.act(Action::CompareData { leader: leader.clone() });
        }
        let state = cx.core.state();
        if matches!(state, State::Learner | State::Idle) && !self.is_over {
            (self.due, self.is_newcomer) = (true, true);
        }
        let audit_at = *self.audit_at.get_or_insert(cx.now + AUDIT_DELAY);
        if !self.due && audit_at <= cx.now && matches!(state, State::Follower | State::Idle) {
            (self.due, self.is_newcomer) = (true, false);
            (self.silent, self.incomplete, self.restless) = (0, 0, 0);
        }
        // What its filters leave out it lacks on purpose.
        let is_filtered = server.replication.as_ref().is_some_and(|it| !it.left_out.is_empty());
        if !self.due || is_filtered {
            return;
        }
        if self.asking {
            return;
        }
        let Some((leader, info)) = cx.core.followed().filter(|(_, info)| info.open) else { return };
        let has_all = server.executed.contains_set(&info.received) && server.unapplied().is_empty();
        if !has_all || self.next.is_some_and(|at| at > cx.now) {
            return;
        }
        let leader = leader.clone();
        (self.asking, self.compares_names) = (true, true);
        out.act(Action::CompareData { leader });
    }

    /// What this server lacks of the leader's data; `None`: one of the two does not say.
    pub(super) fn on_compared(&mut self, now: Instant, out: &mut Out, found: Option<Lacked>) {
        self.asking = false;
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
                let why = "one of the two servers did not name its databases".to_owned();
                (self.silent >= SILENT_MAX).then_some(Some(why))
            }
        };
        if let Some(open) = ended {
            let is_first = !self.is_over;
            (self.due, self.is_over) = (false, true);
            self.audit_at = Some(now + AUDIT_INTERVAL);
            if let Some(why) = open.filter(|_| is_first) {
                let text = format!(
                    "whether this server lacks tables that were imported into the primary without GTIDs is not known: \
                     {why}"
                );
                out.log(EventKind::Warning, text);
            }
        }
        let interval = if self.lacks_something() { LACKING_INTERVAL } else { CHECK_INTERVAL };
        self.next = Some(now + interval);
    }

    /// `Some` when that was the last comparison; with the reason if something is left open.
    fn note(&mut self, found: Lacked) -> Option<Option<String>> {
        let before = std::mem::take(&mut self.missing);
        let times = |name: &String| before.get(name).map_or(1, |times| times.saturating_add(1));
        self.missing = found.names.into_iter().map(|name| (name.clone(), times(&name))).collect();
        if !self.missing.is_empty() {
            self.restless += 1;
            let ends = self.restless >= RESTLESS_MAX && !self.lacks_something();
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

    fn names(text: &str) -> BTreeSet<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    fn lacks(text: &str) -> Lacked {
        Lacked { names: names(text), ..Lacked::default() }
    }

    fn need(gaps: &Gaps) -> String {
        gaps.need().map(|need| need.to_string()).unwrap_or_default()
    }

    #[test]
    fn what_is_missing_again_and_again_is_lacked() {
        let mut gaps = Gaps { is_newcomer: true, ..Gaps::default() };
        assert_eq!(gaps.note(lacks("shop.orders shop.new")), None);
        assert_eq!(gaps.note(lacks("shop.orders")), None);
        assert_eq!(need(&gaps), "", "it may be on its way");
        assert_eq!(gaps.note(lacks("shop.new shop.orders")), None);
        assert!(need(&gaps).ends_with("in shop.orders"), "{}", need(&gaps));
        assert_eq!(gaps.warning(), None, "it is rebuilt");
        gaps.is_newcomer = false;
        assert!(gaps.warning().is_some_and(|warning| warning.contains("in shop.orders: ")));
        assert_eq!(need(&gaps), "", "a member is not rebuilt unasked");
        gaps.is_newcomer = true;
        for _ in 0..RESTLESS_MAX {
            assert_eq!(
                gaps.note(lacks("a.a a.b a.c a.d a.e")),
                None,
                "it goes on as long as something is lacked"
            );
        }
        assert!(need(&gaps).ends_with("in a.a, a.b, a.c and 2 more"), "{}", need(&gaps));
        assert_eq!(gaps.note(lacks("")), Some(None));
        assert_eq!(need(&gaps), "");
    }

    #[test]
    fn tables_that_come_and_go_are_no_gap() {
        let mut gaps = Gaps::default();
        let ends = (1..).find(|number| gaps.note(lacks(&format!("shop.job{number}"))).is_some());
        assert_eq!((ends, need(&gaps)), (Some(RESTLESS_MAX), String::new()));
    }

    #[test]
    fn what_was_not_compared_is_said_in_the_end() {
        let mut gaps = Gaps::default();
        let databases = Lacked { not_compared: Some("too many".to_owned()), ..Lacked::default() };
        for _ in 1..INCOMPLETE_MAX {
            assert_eq!(gaps.note(databases.clone()), None);
        }
        assert_eq!(gaps.note(databases), Some(Some("too many".to_owned())));
    }
}
