//! S5: after a crash, the GTID set does not vouch for tables whose engine is not crash-safe.
//!
//! Until those tables are verified, the node serves no reads, donates nothing, and leads only as a last resort. A replica
//! verifies them by a comparison with the primary's, or is rebuilt. A leader yields to an intact voter if there is one.
//! Otherwise it *accepts* its own tables, and every other member verifies its tables against them.

use super::Server;
use super::history::TableDoubt;
use super::reconcile::stop_before_opening;
use crate::recovery::table_comparison::patience;
use crate::{Action, Out, Query, ServerContext, TableVerdict, Verification};
use std::time::{Duration, Instant};
use xenon_api::{Code, Envelope, EventKind, Warning};
use xenon_gtid::GtidSet;
use xenon_plan::observation::{ReceiverState, ServerState};
use xenon_plan::{DesiredRole, HostError, Planned, SqlError, Step, brief_list};

/// The pause after a failed query. It doubles with each failed comparison.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The node is rebuilt after this many failed comparisons.
const TRIES_MAX: u32 = 7;
/// The node is rebuilt if its applier fails at the same position for this long. A torn relay log is replaced sooner.
const APPLIER_GRACE: Duration = Duration::from_secs(10);
/// How long a new leader waits for the voters to report whether they could lead.
const REPORT_WAIT: Duration = Duration::from_secs(1);
/// How long it waits for the list of its tables, and for an intact voter to catch up.
const HOLD_MAX: Duration = Duration::from_secs(30);
const TABLES_SHOWN: usize = 32;

type Table = (String, String);

/// The progress of the verification. Only the doubt is saved, so a restarted agent begins again.
#[derive(Default)]
pub(super) struct TableWatch {
    /// Identifies the answers that are still valid.
    round: u64,
    stage: Stage,
    is_asking: bool,
    retry_at: Option<Instant>,
    tries: u32,
    /// The first failure of the applier at this executed set.
    applier_failed: Option<(Instant, GtidSet)>,
    /// The time since which this node leads with a server that answers.
    leads_since: Option<Instant>,
    /// A leader has accepted its tables during a rebuild of this node, whose copy may have the earlier ones.
    is_copy_outdated: bool,
    /// The leader has accepted its tables, and is not open yet. Its marker may wait for a rebuild of this node.
    is_acceptance_pending: bool,
}

#[derive(Default)]
enum Stage {
    #[default]
    Unlisted,
    Unverified(Vec<Table>),
    /// The tables, and the reason for a rebuild.
    Damaged(Vec<Table>, String),
}

impl TableWatch {
    pub(super) fn restart(&mut self) {
        *self = TableWatch {
            round: self.round + 1,
            is_copy_outdated: self.is_copy_outdated,
            is_acceptance_pending: self.is_acceptance_pending,
            ..TableWatch::default()
        };
    }

    fn tables(&self) -> Option<&[Table]> {
        match &self.stage {
            Stage::Unlisted => None,
            Stage::Unverified(tables) | Stage::Damaged(tables, _) => Some(tables),
        }
    }

    fn set_damaged(&mut self, why: String) {
        if let Stage::Unverified(tables) = &mut self.stage {
            self.stage = Stage::Damaged(std::mem::take(tables), why);
        }
    }

    /// A lost row stops the applier, which then never reaches a position that could be compared.
    fn watch_applier(&mut self, now: Instant, server: &ServerState) {
        self.applier_failed.take_if(|(_, executed)| *executed != server.executed);
        if !server.replication.as_ref().is_some_and(|it| !it.applier_running && it.applier_errno != 0) {
            return;
        }
        let (since, _) = self.applier_failed.get_or_insert_with(|| (now, server.executed.clone()));
        if now - *since >= APPLIER_GRACE {
            self.set_damaged(
                "its applier fails after a crash, and it has tables that are not crash-safe".to_owned(),
            );
        }
    }
}

/// The questions of the other components.
impl Server {
    pub(crate) fn doubts_tables(&self) -> bool {
        self.history.table_doubt().is_some()
    }

    /// Returns why only a rebuild can verify the tables.
    pub(crate) fn damaged_tables(&self) -> Option<&str> {
        match &self.table_watch.stage {
            Stage::Damaged(_, why) if self.doubts_tables() => Some(why),
            _ => None,
        }
    }

    /// W4.4: returns whether a rebuild must keep the old data.
    pub(crate) fn may_have_rows_that_primary_lost(&self) -> bool {
        self.history.table_doubt() == Some(TableDoubt::LeaderCrashed)
            || self.table_watch.is_acceptance_pending
    }

    /// Keeps a leader from handing over to this node. Without a leader it may campaign, because all nodes may have crashed.
    pub(crate) fn unverified_tables_reason(&self, hears_leader: bool) -> Option<String> {
        (hears_leader && self.doubts_tables()).then(|| "its tables may have lost rows in a crash".to_owned())
    }

    pub(crate) fn unverified_tables_warning(&self) -> Option<Warning> {
        if !self.doubts_tables() || self.local.server().is_none() {
            return None;
        }
        let tables = self.table_watch.tables().map_or_else(|| "they are being listed".to_owned(), names);
        let text = format!(
            "after a crash, tables that are not crash-safe may differ from the primary's ({tables}). This node serves no \
             reads until its agent has compared them, or has rebuilt it"
        );
        Some(Code::TablesDiffer.warning(text).about("crash"))
    }

    /// W4: ends the doubt about the tables that a copy has replaced.
    pub(crate) fn on_tables_copied(&mut self) {
        self.trust_tables();
        if std::mem::take(&mut self.table_watch.is_copy_outdated) {
            self.history.set_table_doubt(Some(TableDoubt::LeaderCrashed));
        }
    }

    fn trust_tables(&mut self) {
        self.history.set_table_doubt(None);
        self.table_watch.restart();
    }
}

/// The verification.
impl Server {
    /// Called in every turn.
    pub(super) fn check_tables(&mut self, cx: &ServerContext, out: &mut Out) {
        if !self.doubts_tables() || cx.rebuild_holds_role {
            return;
        }
        let watch = &mut self.table_watch;
        let Some(server) = self.local.server() else {
            watch.leads_since = None;
            return;
        };
        if self.local.role_is_primary() {
            watch.leads_since.get_or_insert(cx.now);
        } else {
            watch.leads_since = None;
            watch.watch_applier(cx.now, server);
        }
        if watch.is_asking || watch.retry_at.is_some_and(|at| at > cx.now) {
            return;
        }
        let round = watch.round;
        let action = match &watch.stage {
            Stage::Unlisted => Action::Query(Query::UnsafeTables { round }),
            Stage::Unverified(tables) => {
                let Some(order) = verification(cx, server, tables) else { return };
                Action::VerifyTables { round, order: Box::new(order) }
            }
            Stage::Damaged(..) => return,
        };
        watch.is_asking = true;
        out.act(action);
    }

    pub(crate) fn on_tables_listed(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        round: u64,
        result: Result<Vec<Table>, SqlError>,
    ) {
        if round != self.table_watch.round {
            return;
        }
        self.table_watch.is_asking = false;
        if !self.doubts_tables() {
            return;
        }
        match result {
            Ok(tables) if tables.is_empty() => self.trust_tables(),
            Ok(tables) => {
                let text = format!(
                    "these tables are not crash-safe, and must be verified after a crash: {}",
                    names(&tables)
                );
                out.log(EventKind::Mysqld, text);
                self.table_watch.stage = Stage::Unverified(tables);
            }
            // The status says that the list is missing.
            Err(_) => self.table_watch.retry_at = Some(cx.now + RETRY_INTERVAL),
        }
    }

    pub(crate) fn on_tables_verified(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        round: u64,
        result: Result<TableVerdict, HostError>,
    ) {
        let watch = &mut self.table_watch;
        if round != watch.round {
            return;
        }
        watch.is_asking = false;
        match result {
            Ok(TableVerdict::Intact) => {
                out.log(
                    EventKind::Mysqld,
                    "the tables that are not crash-safe are the same as the primary's",
                );
                self.trust_tables();
            }
            Ok(TableVerdict::Damaged(why)) => watch.set_damaged(format!("after a crash, {why}")),
            Err(why) if watch.tries + 1 >= TRIES_MAX => {
                watch.set_damaged(format!(
                    "after a crash, they could not be compared with the primary's: {why}"
                ));
            }
            Err(why) => {
                out.log(
                    EventKind::Mysqld,
                    format!("the tables that are not crash-safe are not compared yet: {why}"),
                );
                watch.retry_at = Some(cx.now + RETRY_INTERVAL * 2_u32.saturating_pow(watch.tries));
                watch.tries += 1;
            }
        }
    }

    /// Doubts the tables if the leader's are of another acceptance than this node's.
    pub(crate) fn on_accepted_tables(
        &mut self,
        cx: &ServerContext,
        envelope: &Envelope,
        is_rebuilding: bool,
    ) {
        let Some(accepted) = envelope.tables_accepted else { return };
        let Some((leader, info)) = cx.core.followed() else { return };
        let own = self.history.tables_accepted();
        // A leader that has not opened may still be replaced by this node, whose tables are then the better ones.
        let counts = accepted < own || accepted > own && info.open;
        if *leader != envelope.from {
            return;
        }
        self.table_watch.is_acceptance_pending = accepted > own && !info.open;
        if counts {
            self.history.set_tables_accepted(accepted);
            self.table_watch.is_copy_outdated |= is_rebuilding;
            self.history.set_table_doubt(Some(TableDoubt::LeaderCrashed));
            self.table_watch.restart();
        }
    }
}

/// The leader's side.
impl Server {
    fn time_as_leader(&self, cx: &ServerContext) -> Duration {
        self.table_watch.leads_since.map_or(Duration::ZERO, |since| cx.now - since)
    }

    /// T5: returns whether this leader waits for a voter with verified tables, in order to yield to it.
    pub(super) fn seeks_intact_successor(&self, cx: &ServerContext) -> bool {
        let waited = self.time_as_leader(cx);
        // Most servers have no such tables, and know that within moments.
        let has_tables = self.table_watch.tables().is_some() || waited >= REPORT_WAIT;
        self.doubts_tables()
            && has_tables
            && cx.core.is_opening()
            && !cx.core.has_the_only_data()
            && waited < HOLD_MAX
            && (waited < REPORT_WAIT || cx.core.has_successor())
    }

    /// Holds a promotion back while another node may lead instead. Afterwards, adds the repair of the tables to it.
    pub(super) fn plan_for_tables(&self, cx: &ServerContext, steps: &mut Vec<Planned>) {
        if !self.doubts_tables() || !matches!(self.local.role, DesiredRole::Primary { closed: false, .. }) {
            return;
        }
        let is_open = self.local.server().is_some_and(ServerState::is_writable);
        let awaits_list = self.table_watch.tables().is_none() && self.time_as_leader(cx) < HOLD_MAX;
        if !is_open && (awaits_list || self.seeks_intact_successor(cx)) {
            // T5: a leader that may yield writes nothing.
            stop_before_opening(steps);
            return steps.retain(|planned| !prepares_marker(&planned.step));
        }
        let Some(tables) = self.table_watch.tables() else { return };
        // The marker may wait for a replica that first needs a copy of these tables.
        let first_write = steps.iter().position(|planned| {
            matches!(planned.step, Step::WriteMarker { .. } | Step::RaiseAutoIncrements | Step::Open)
        });
        if let Some(at) = first_write.or(is_open.then_some(steps.len())) {
            let why = "they are not crash-safe, and no node with verified tables can lead".to_owned();
            steps.insert(at, Planned { step: Step::RepairTables { tables: tables.to_vec() }, why });
        }
    }

    /// Makes the repaired tables the cluster's.
    pub(super) fn accept_tables(&mut self, cx: &ServerContext, out: &mut Out, tables: &[Table]) {
        // A leader can crash twice in one term, and two leaders must not choose the same number.
        self.history.set_tables_accepted(cx.unix_ms.max(self.history.tables_accepted().saturating_add(1)));
        self.trust_tables();
        out.log_warning(format!(
            "{} leads after a crash, and these tables may have lost rows, because their engine is not crash-safe: {}. A \
             replica that differs is rebuilt, and keeps its old data. Check the tables, and convert them to InnoDB",
            cx.core.id(),
            names(tables)
        ));
    }
}

fn prepares_marker(step: &Step) -> bool {
    matches!(
        step,
        Step::AwaitReplicas { .. }
            | Step::SemiSyncSourceOn { .. }
            | Step::AllowOwnWrites
            | Step::ReleaseCommits { .. }
            | Step::WriteMarker { .. }
    )
}

/// Returns the order for a comparison, once this server follows an open leader closely.
fn verification(cx: &ServerContext, server: &ServerState, tables: &[Table]) -> Option<Verification> {
    let (leader, _) = cx.core.followed().filter(|(_, leader)| leader.open)?;
    let config = cx.core.config()?;
    let replication = server.replication.as_ref()?;
    if replication.receiver != ReceiverState::Running
        || !replication.applier_running
        || replication.delay_s > 0
    {
        return None;
    }
    let patience = patience(config.is_voter(cx.core.id()), replication.lag_us)?;
    Some(Verification { leader: leader.clone(), cluster: config.cluster, tables: tables.to_vec(), patience })
}

fn names(tables: &[Table]) -> String {
    let names: Vec<_> = tables.iter().map(|(database, name)| format!("{database}.{name}")).collect();
    brief_list(names.iter().map(String::as_str), TABLES_SHOWN)
}
