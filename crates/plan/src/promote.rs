//! L2: the order in which a server becomes the primary.

use crate::Opening;
use crate::commit_groups::go_offline_if_stranded;
use crate::health::Verdict;
use crate::idle_readers::strict_wait;
use crate::observation::{ReceiverState, SemiSyncSource, ServerState};
use crate::role::{Address, BinlogReset, Process, Seen, Variables};
use crate::step::{Plan, Step, brief};
use crate::warning::Code;
use xenon_gtid::{Gtid, GtidSet, SourceInterval, Uuid};

/// Whether the server is the open primary of `term`: the marker executed and writes open.
pub fn is_promoted(server: &ServerState, term: u64, markers: &Uuid) -> bool {
    server.is_writable() && has_marker(server, term, markers)
}

/// Returns whether the server has the acknowledged marker of `term`, or of a later one.
pub fn has_marker(server: &ServerState, term: u64, markers: &Uuid) -> bool {
    server.executed.last_number(markers).is_some_and(|marker| marker >= term)
        && server.unacknowledged_marker != Some(term)
}

/// How commits wait (L4).
#[derive(Clone, Copy)]
pub(crate) struct Wait {
    /// W: how many acknowledgements a commit waits for.
    pub(crate) acknowledgements: u32,
    /// C5: commits wait only while a replica is connected.
    pub(crate) only_while_connected: bool,
}

/// Returns whether the server waits for W acknowledgements, with no fallback except the one that C5 allows.
pub(crate) fn semi_sync_is_right(source: &SemiSyncSource, wait: Wait) -> bool {
    let Wait { acknowledgements, only_while_connected } = wait;
    let count_is_right = source.wait_for_replicas == acknowledgements.max(1);
    // W = 0: a cluster of one voter has nobody to wait for.
    let on_is_right = source.enabled == (acknowledgements > 0);
    // With AFTER_COMMIT, clients could read a row before a majority has it, and a rewind (W1) could not undo it.
    let waits = count_is_right
        && source.timeout_ms >= NO_TIMEOUT_MS
        && source.wait_no_replica != only_while_connected
        && source.after_sync
        && (only_while_connected || source.operational);
    on_is_right && (acknowledgements == 0 || waits)
}

/// Detects a fallback to asynchronous replication, after a commit timeout or a failed memory allocation.
fn fell_back_to_async(source: SemiSyncSource) -> bool {
    source.enabled && !source.operational
}

/// A timeout of this many milliseconds (about 30 years) or more counts as none.
pub const NO_TIMEOUT_MS: u64 = 1_000_000_000_000;

/// T1: this server's part in a handover.
#[derive(Clone, Copy)]
pub(crate) struct Handover {
    /// Writes are closed for a handover.
    pub(crate) closed: bool,
    /// This server has become the primary by a handover.
    pub(crate) handed_over: bool,
}

pub(crate) fn plan(term: u64, markers: &Uuid, wait: Wait, handover: Handover, seen: &Seen, plan: &mut Plan) {
    if seen.process != Process::Running {
        return;
    }
    let Some(server) = &seen.server else { return };
    // A server that is going down takes no statements; the leader hands over (L6), except in a pause (T4).
    if seen.health == Verdict::Dying {
        let lacks_replicas = server.semi_sync_source.is_some_and(|it| it.clients < strict_wait(&it));
        if server.shutdown_releases_commits && server.is_writable() && lacks_replicas {
            let why = "it shuts down without its replicas, which would acknowledge its waiting commits";
            plan.push(Step::KillMysqld, why);
        }
        return;
    }
    if handover.closed {
        if !server.super_read_only {
            plan.push(Step::CloseWrites, "a handover is under way");
        }
        return;
    }
    if server.dump_thread_stuck {
        let why =
            "the replica cannot reconnect, because its previous binlog dump thread hangs (a MariaDB bug)";
        // Disabling semi-sync frees the thread, but also releases waiting commits, which only C5 allows.
        if wait.only_while_connected && server.is_writable() {
            return plan.push(Step::StopWaiting, why);
        }
        let Some(obstacle) = seen.restart_obstacle else { return plan.push(Step::KillMysqld, why) };
        let advice =
            format!("{why}. Start another replica, or restart mysqld. That is not automatic: {obstacle}");
        plan.warnings.push(Code::CommitsStalled.warning(advice));
    }
    let marked = has_marker(server, term, markers);
    // T1: everything is applied and nothing more can arrive. Stopping the applier is slower than all other steps
    // together, so it follows the opening.
    let is_caught_up = handover.handed_over && server.super_read_only;
    // T1: the marker's syncs would take as long as all the rest.
    let marks_later = !marked
        && match seen.opening {
            Opening::AfterMarker => false,
            // Raising the counters needs the agent's own writes, as the marker does.
            Opening::MayPrecedeMarker => is_caught_up && !server.leaves_auto_increment_behind(),
            Opening::PrecededMarker => server.is_writable(),
        };
    if !marked && !marks_later && !is_caught_up && !before_the_marker(term, server, seen, plan) {
        return;
    }
    // T1: the old primary may follow a later leader while this agent hangs or is cut off.
    let receives = server.replication.as_ref().is_some_and(|it| it.receiver != ReceiverState::Stopped);
    if is_caught_up && receives {
        let why = "the old primary must not relay a later term's transactions to this server";
        plan.push(Step::StopReceiver, why);
    }
    // An earlier step of this plan may close the server.
    let is_closed = server.super_read_only || plan.has(&Step::CloseWrites);
    // Only a closed server can afford to delay semi-sync. An earlier marker shows that the replicas' accounts exist.
    if is_closed && !marked && server.executed.last_number(markers).is_some() {
        await_replicas(wait, server, plan);
    }
    semi_sync(wait, server, plan);
    if is_closed && !marks_later {
        plan.push(Step::AllowOwnWrites, "the marker must be written before clients write");
    }
    // offline_mode also locks out replicas, and the marker waits for them.
    if !go_offline_if_stranded(server, seen, plan) && server.offline_mode {
        let why = match seen.offline_is_ours {
            true => "this node is still the leader, and clients may come back",
            false => "offline_mode was set manually, and locks clients and replicas out of the primary",
        };
        plan.push(Step::GoOnline, why);
    }
    // The account check can wait, because voters have just logged in.
    let is_deferred = marks_later && (is_closed || seen.clients_first);
    if !seen.account_checked && !is_deferred {
        let members = seen.members.clone();
        plan.push(Step::EnsureAccount { members }, "replicas log in with it, and the marker waits for them");
    }
    if !marked && !is_deferred {
        let has_marker = |set: &GtidSet| set.contains(&Gtid::untagged(*markers, term));
        if seen.faults.unreleased.as_ref().is_some_and(has_marker) {
            release(server, seen, plan);
        }
        let why = match marks_later {
            true => "the first clients are served",
            false => "its acknowledgement proves that a majority follows this term",
        };
        plan.push(Step::WriteMarker { markers: *markers, term }, why);
    }
    if seen.variables != Some(Variables::Primary) {
        plan.push(Step::SetVariables { role: Variables::Primary }, "this server is the primary");
    }
    if !server.is_writable() || is_closed {
        let may_have_applied = !marked || server.replication.is_some();
        if may_have_applied && server.leaves_auto_increment_behind() {
            plan.push(
                Step::RaiseAutoIncrements,
                "this server's applier does not advance them for updated rows",
            );
        }
        let why = if marks_later {
            "this server takes over from the old primary"
        } else {
            "the marker is acknowledged"
        };
        plan.push(Step::Open, why);
    }
    if matches!(seen.address, Address::Away | Address::Unknown) {
        plan.push(Step::AddressUp, "this node leads and its server is open");
    }
    if marked && !is_closed {
        release(server, seen, plan);
        inject_empty_transactions(server, seen, plan);
    }
    // This is left to a later plan, because its disk writes would slow the first commits.
    if !plan.has(&Step::Open) && !seen.clients_first {
        remove_source(server, plan);
    }
}

/// The distance from the last known GTID that avoids pending commits. The server fills the gap later.
const RELEASE_GTID_GAP: u64 = 1_000;

/// Releases commits whose acknowledgements were lost, on MySQL with an empty transaction.
///
/// Semi-sync acknowledges positions, so a later acknowledgement covers all earlier commits, and its sender has them all
/// (D2). The GTID has the server's own UUID, so no follower considers it errant while it waits (F2).
fn release(server: &ServerState, seen: &Seen, plan: &mut Plan) {
    let Some(unreleased) = &seen.faults.unreleased else { return };
    if server.waits_for_one {
        // As the only semi-sync connection, the agent's could leave a dump thread that hangs on exit.
        if server.semi_sync_source.is_some_and(|source| source.clients > 0) {
            let why = "the voters have them, but their acknowledgements were lost";
            plan.push(Step::AcknowledgeCommits { held: unreleased.clone() }, why);
        }
        return;
    }
    let uuid = server.server_uuid;
    let last = [&server.executed, unreleased].into_iter().filter_map(|set| set.last_number(&uuid)).max();
    let gtid = Gtid::untagged(uuid, last.unwrap_or(0).saturating_add(RELEASE_GTID_GAP));
    let why = format!(
        "the voters have {}, whose acknowledgements were lost: a later one releases them",
        brief(unreleased)
    );
    plan.push(Step::ReleaseCommits { gtid }, why);
}

/// The most empty transactions between two observations, at most a second's work.
const EMPTY_BATCH_MAX: u64 = 1_000;

/// F2: commits empty transactions for replicas' harmless GTIDs (such as FLUSH), so that the histories match again. This
/// is skipped while commits wait, because it would block the agent too.
fn inject_empty_transactions(server: &ServerState, seen: &Seen, plan: &mut Plan) {
    // Only the server assigns GTIDs with its own UUID (I4).
    let lacked = seen.harmless_elsewhere.subtract(&server.executed).without_uuid(&server.server_uuid);
    let acknowledged = server.semi_sync_source.is_none_or(|source| {
        !source.enabled || source.waiting_sessions == 0 && source.clients >= source.wait_for_replicas
    });
    if lacked.is_empty() || !acknowledged || seen.clients_first || server.has_ordered_gtids {
        return;
    }
    let (mut gtids, mut left) = (GtidSet::new(), EMPTY_BATCH_MAX);
    for SourceInterval { uuid, tag, first, last } in lacked.intervals() {
        let last = last.min(first.saturating_add(left).saturating_sub(1));
        if left > 0 {
            gtids.insert_range(uuid, tag, first, last);
            left = left.saturating_sub(last - first + 1);
        }
    }
    plan.push(
        Step::WriteEmpties { gtids },
        "other members have them, and they change no rows (FLUSH and the like)",
    );
}

/// Waits for replicas before enabling semi-sync. The server listens at once to those already connected, but adds a
/// later one only after an acknowledgement or a second. On 9.7.4 with five nodes, the marker took 1,010 ms instead of
/// 12 to 30 ms.
fn await_replicas(wait: Wait, server: &ServerState, plan: &mut Plan) {
    let Some(source) = &server.semi_sync_source else { return };
    if wait.acknowledgements < 2 || source.enabled || source.clients >= wait.acknowledgements {
        return;
    }
    plan.push(
        Step::AwaitReplicas { count: wait.acknowledgements },
        "a replica that connects after semi-sync is on would delay the first acknowledgement by a second",
    );
}

fn semi_sync(wait: Wait, server: &ServerState, plan: &mut Plan) {
    let Wait { acknowledgements, only_while_connected } = wait;
    if acknowledgements > 0
        && !only_while_connected
        && server.is_writable()
        && server.semi_sync_source.is_some_and(fell_back_to_async)
    {
        plan.warnings.push(Code::SemiSyncOff.warning("commits succeed here without an acknowledgement: semi-sync is enabled, and MySQL has switched it off by \
             itself (Rpl_semi_sync_source_status). It is switched on again; mysqld's error log says why it went off"));
    }
    let on = Step::SemiSyncSourceOn { acknowledgements, only_while_connected };
    let switched_off = plan.has(&Step::SemiSyncSourceOff);
    match &server.semi_sync_source {
        Some(source) if semi_sync_is_right(source, wait) && !switched_off => {}
        Some(_) if acknowledgements > 0 => {
            let why = if only_while_connected {
                "a commit waits while its replica is connected; nobody is elected without this node"
            } else {
                "before any write: a commit succeeds only when a majority has it"
            };
            plan.push(on, why);
        }
        Some(_) if switched_off => {}
        Some(source) if source.enabled && !server.super_read_only => {
            // D2 forbids this on a server that may be deposed, because waiting commits would succeed without a voter
            // having them. It is safe here: every majority includes this node, and its vote compares positions.
            plan.push(
                Step::StopWaiting,
                "nobody is elected without this node, so nothing is lost by not waiting",
            );
        }
        Some(source) if source.enabled => {
            plan.push(
                Step::SemiSyncSourceOff,
                "a cluster with only one data-bearing voter has no replica to wait for",
            );
        }
        // Off, with W = 0 and settings that only matter when it is on.
        Some(_) => {}
        None if acknowledgements > 0 => {
            // Without the plugin no write is safe, so the server stays closed: a failed step is never skipped.
            plan.push(on, "the semi-sync plugin is not loaded; it is installed first");
        }
        None => {}
    }
}

/// Plans the steps before the first write. Returns `false` if the marker must wait for another observation.
fn before_the_marker(term: u64, server: &ServerState, seen: &Seen, plan: &mut Plan) -> bool {
    if seen.may_repair_data && !server.undecided_xa.is_empty() {
        plan.push(Step::RepairData, "an operator has chosen this node despite its undecided XA branches");
        return false;
    }
    let Some(replication) = &server.replication else { return true };
    let receiving = replication.receiver != ReceiverState::Stopped;
    // A repair is complete only when the applier is strict again.
    let unapplied = !server.unapplied().is_empty() || seen.may_repair_data && server.is_idempotent;
    if !receiving && !unapplied && !replication.applier_running {
        return true;
    }
    if !server.super_read_only {
        if seen.drain_timed_out {
            plan.push(Step::KillMysqld, "it is open before its term's marker, and its commits do not drain");
            return false;
        }
        // This replica was made writable by hand, and no voter acknowledges its clients' writes (L2, F3).
        plan.push(Step::CloseWrites, "it is open before its term's marker is written");
    }
    if receiving {
        plan.push(
            Step::StopReceiver,
            format!("no transactions from an older leader are accepted in term {term}"),
        );
        // Only the next observation shows the final set to apply.
        return false;
    }
    let own = seen.blocking_gtids();
    if !own.is_empty() {
        if seen.binlog_reset == BinlogReset::Postponed {
            // The blocked applier may have kept this server from creating the account as a replica. Only a refused login
            // justifies creating it now, because a CREATE USER in the relay log fails if the account exists.
            if seen.members.refused && !seen.account_checked {
                let members = seen.members.clone();
                plan.push(Step::EnsureAccount { members }, "a replica must log in to fetch the binary log");
            }
            plan.warnings.push(Code::PromotionWaiting.warning(
                "the promotion waits for a replica to fetch this server's binary log, which must then be reset because \
                 of a local FLUSH or a similar statement",
            ));
            return false;
        }
        // This step stops replication, so planning continues from the next observation.
        let why = "they change no rows, and block the received transactions";
        plan.push(Step::ForgetOwn { gtids: own }, why);
        return false;
    }
    if unapplied {
        disable_semi_sync_source(server, plan);
        if seen.may_repair_data {
            plan.push(Step::RepairData, "an operator has chosen this node despite its stopped applier");
            return false;
        }
        if !replication.applier_running {
            if !replication.applier_error.is_empty() && !seen.retry_due {
                return false;
            }
            plan.push(Step::StartApplier, "what was received must be applied before writing");
        }
        plan.push(
            Step::WaitApplied { set: replication.retrieved.clone() },
            "everything received may have been acknowledged",
        );
    }
    plan.push(Step::StopReplication, "everything is applied, and a primary has no replication source");
    true
}

/// Disables a leftover semi-sync source side, or the applier would wait for replicas that already have its
/// transactions. The server is read-only and drained, so no client commit is released (D2).
fn disable_semi_sync_source(server: &ServerState, plan: &mut Plan) {
    if server.semi_sync_source.is_some_and(|source| source.enabled) && !plan.has(&Step::SemiSyncSourceOff) {
        plan.push(Step::SemiSyncSourceOff, "the applier must not wait for acknowledgements");
    }
}

fn remove_source(server: &ServerState, plan: &mut Plan) {
    let Some(replication) = &server.replication else { return };
    let why = "a primary has no replication source";
    let receiving = replication.receiver != ReceiverState::Stopped;
    if (receiving || replication.applier_running) && !plan.has(&Step::StopReplication) {
        plan.push(Step::StopReplication, why);
    }
    if receiving {
        // Only the next observation shows the final retrieved set.
        return;
    }
    if !server.unapplied().is_empty() {
        plan.warnings.push(Code::PrimaryReplicates.warning(format!(
            "replication was started on the primary by hand, and {} received transaction(s) are not applied; their \
             relay logs are kept. To discard them: RESET REPLICA ALL",
            server.unapplied_count()
        )));
        return;
    }
    plan.push(Step::ForgetSource, why);
}
