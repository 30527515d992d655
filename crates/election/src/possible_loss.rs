//! S3: detects that a node may have lost acknowledged transactions. Such a node is *in doubt*: until it has caught up
//! with a leader, its vote counts only if all voters vote.

use crate::core::{Election, Out, Role};
use crate::effect::Delay;
use crate::event::{LocalView, Replaced, ServerView, Timer};
use crate::ids::Term;
use crate::record::PossibleLoss;
use crate::rules::Rule;
use xenon_gtid::mariadb::{applicable, without_deleted_domains};
use xenon_gtid::{GtidSet, Uuid};

/// The required number of observations without a waiting commit. One is not enough: it may fall between two commit
/// groups, and the second group may have been acknowledged before the loss.
const OBSERVATIONS_AT_REST: u8 = 2;

/// How far a node with possibly lost transactions has caught up.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Recovery {
    /// The term of the leader that is being caught up with.
    pub(crate) term: Term,
    /// The first observation received from the leader, which may predate the loss.
    pub(crate) first_observation: u64,
    /// How many of its observations since the loss showed no commit waiting.
    pub(crate) at_rest: u8,
    /// The last of these.
    pub(crate) last_at_rest: u64,
    /// The GTID set to reach, from a later observation. It includes every acknowledged transaction (I2).
    pub(crate) wanted: Option<GtidSet>,
}

impl Election {
    /// S3: detects a reboot. Relay logs are not synced per transaction by default, so a power failure can lose
    /// acknowledged ones.
    pub(crate) fn compare_boot(&mut self, boot: Option<String>, out: &mut Out) {
        self.boot = boot;
        if self.boot.is_none() || self.record.boot == self.boot || self.record.config.is_none() {
            return;
        }
        let before = std::mem::replace(&mut self.record.boot, self.boot.clone());
        self.dirty = true;
        if before.is_some() {
            self.possible_loss("the host was restarted", PossibleLoss::after_reboot, out);
        }
    }

    /// Compares a new observation with the previous one, before that is replaced.
    pub(crate) fn detect_loss(&mut self, view: &LocalView, out: &mut Out) {
        let Some(server) = &view.server else { return };
        self.files_lack_transactions = false;
        if self.record.config.is_none() {
            return;
        }
        if self.record.boot.is_none() && self.boot.is_some() {
            // The node became a member during this boot.
            self.record.boot = self.boot.clone();
            self.dirty = true;
        }
        if server.start.is_some() && server.start != self.record.server_start {
            let before = std::mem::replace(&mut self.record.server_start, server.start.clone());
            self.dirty = true;
            // L2: an open leader had applied all before it opened, and has received nothing since.
            let is_primary = matches!(&self.role, Role::Leader(leader) if leader.open);
            if before.is_some() && server.drops_relay_logs && !is_primary {
                self.possible_loss(
                    "mysqld was started with relay_log_recovery=ON or with unreadable relay logs, which discards \
                     what was received and not applied",
                    PossibleLoss::of_tail,
                    out,
                );
            }
        }
        let known = self.record.server_uuid.replace(server.server_uuid);
        if known != Some(server.server_uuid) {
            self.dirty = true;
            if known.is_some() {
                self.possible_loss(
                    "mysqld has another server_uuid: its data directory was replaced",
                    PossibleLoss::of_data,
                    out,
                );
            }
        }
        let dir = server.dir.filter(|mark| *mark != Uuid::default());
        if server.dir.is_some() && dir != self.record.dir {
            self.dirty = true;
            if std::mem::replace(&mut self.record.dir, dir).is_some() {
                self.possible_loss("mysqld runs on another data directory", PossibleLoss::of_data, out);
            }
        }
        if let Some(recorded) = self.recorded.take().filter(|(uuid, _)| *uuid == server.server_uuid) {
            self.require_continuation(&recorded, &server.received, out);
        }
        if let Some(before @ (uuid, _)) = &self.last_received {
            let mut lost = self.lost_since(before, &server.received);
            if self.is_open_leader() {
                // An operator may delete an unused domain, or reset the only copy before importing a dump.
                lost = if self.has_the_only_data() {
                    GtidSet::new()
                } else {
                    without_deleted_domains(&lost, &server.received)
                };
            }
            if *uuid == server.server_uuid && !lost.is_empty() {
                let reason = format!("{} received transaction(s) are gone", lost.counted());
                self.possible_loss(&reason, PossibleLoss::with_holes, out);
            }
        }
        self.remember_received(server);
        // C6: the election has accepted this data, but the agent reports its losses until the promotion begins.
        let is_accepted = self.has_the_only_data() || self.delays_promotion();
        if server.has_shrunk && !is_accepted {
            let reason = "executed transactions are gone from its GTID set, as after a reset of the binary log or a \
                          return to an older snapshot";
            self.possible_loss(reason, PossibleLoss::of_executed, out);
        } else if let Some(why) = &server.lost_rows
            && self.rules.keep(Rule::NoticeLostRows)
            && !is_accepted
            && !self.is_witness()
        {
            // Also before the first term. A doubt that appeared only with that term would undo an operator's choice (I8).
            self.record_possible_loss(why, PossibleLoss::of_rows, out);
        }
        if self.record.possible_loss.as_ref().is_some_and(|possible_loss| possible_loss.by_reboot)
            && server.synced
        {
            self.clear_possible_loss(
                "its server syncs every transaction, so the restart of the host lost nothing",
                out,
            );
        }
    }

    /// Returns the transactions of an earlier position that the server should still have, and does not.
    fn lost_since(&self, (uuid, before): &(Uuid, GtidSet), now: &GtidSet) -> GtidSet {
        // MariaDB: unapplied transactions that the server rejects since its marker are not part of that term.
        let lost = applicable(before, now).subtract(now);
        let lost = lost.subtract(&self.record.errant).subtract(&self.local.harmless);
        // C6: a repair removes the GTIDs of this replica's own writes.
        if self.may_repair_data() { lost.without_uuid(uuid) } else { lost }
    }

    /// V4: checks the position in a stopped server's files before the node votes with it.
    pub(crate) fn compare_files(&mut self, received: &GtidSet, out: &mut Out) {
        if let Some(known) = self.last_received.clone().or_else(|| self.recorded.clone()) {
            self.files_lack_transactions = !self.lost_since(&known, received).is_empty();
            self.require_continuation(&known, received, out);
        }
    }

    /// The node may still campaign, because a power failure shortens the relay logs of all nodes at once.
    fn require_continuation(&mut self, recorded: &(Uuid, GtidSet), received: &GtidSet, out: &mut Out) {
        let lost = self.lost_since(recorded, received);
        if !lost.is_empty() && self.rules.keep(Rule::ContinueRecordedLogs) {
            let reason = format!("its logs lack {} transaction(s) that they had before", lost.counted());
            self.possible_loss(&reason, PossibleLoss::of_tail, out);
        }
    }

    /// The recorded position is up to a second old, so it may not show what the former files held.
    pub(crate) fn on_relay_logs_renamed(&mut self, out: &mut Out) {
        // L2: an open leader had applied everything.
        if !self.is_open_leader() {
            let reason = "mysqld was started with other relay log names, as under another host name";
            self.possible_loss(reason, PossibleLoss::of_tail, out);
        }
    }

    /// Ends the campaign or leadership of a node that a loss has made unfit. A primary would reuse GTIDs (I4).
    pub(crate) fn withdraw_after_loss(&mut self, out: &mut Out) {
        let Some(loss) = self.record.possible_loss.as_ref().filter(|loss| loss.holes || loss.rows) else {
            return;
        };
        if self.chosen_by_operator || self.has_the_only_data() || !self.rules.keep(Rule::LossEndsLeadership) {
            return;
        }
        let reason = loss.reason.clone();
        match self.role {
            Role::Leader(_) => self.resign(&reason, out),
            Role::Candidate(_) => self.step_down(&reason, out),
            Role::Follower => {}
        }
    }

    fn remember_received(&mut self, server: &ServerView) {
        let seen: (Uuid, GtidSet) = (server.server_uuid, server.received.clone());
        if self.last_received.as_ref() != Some(&seen) {
            self.last_received = Some(seen);
        }
    }

    /// W1, W4: the new data is consistent, but may lack the last transactions that this node acknowledged.
    pub(crate) fn on_data_replaced(&mut self, by: Replaced, reason: &str, out: &mut Out) {
        if let Role::Leader(_) = self.role {
            // The agent replaces data only on a follower whose mysqld is down.
            return out.warning("the data of a leader is not replaced");
        }
        // Discard all earlier positions. A late vote must not elect this node for data that it no longer has (I2).
        if let Role::Candidate(_) = self.role {
            self.role = Role::Follower;
            out.arm(Timer::Election, Delay::Election { rank: 1 });
        }
        self.freezing = None;
        self.catching_up = None;
        self.local.server = None;
        self.suspect = None;
        self.observe_first = true;
        self.last_received = None;
        self.recorded = None;
        self.record.undecided_xa &= matches!(by, Replaced::Rewound { .. });
        self.dirty = true;
        (self.record.server_uuid, self.record.dir) = match by {
            // Any other UUID still counts as an unexpected data directory.
            Replaced::Rewound { server_uuid } => (Some(server_uuid), self.record.dir),
            Replaced::Copied => (None, None),
        };
        self.possible_loss(reason, PossibleLoss::of_tail, out);
    }

    /// Returns whether this node was the leader that stamped its config, so that no other node has acknowledged more.
    pub fn led_last(&self) -> bool {
        let led = self.led.map(|led| led.term).max(self.record.settled.map(|config| config.term));
        self.config().is_some_and(|config| Some(config.id.term) == led)
    }

    /// Returns whether this node is the only voter with data.
    pub fn has_the_only_data(&self) -> bool {
        self.config()
            .is_some_and(|config| config.data_voters().all(|id| *id == self.id) && config.is_voter(&self.id))
    }

    /// Clears recorded gaps and lost rows. That waits for a verified copy, because the old data might be restored.
    pub(crate) fn on_copy_proved(&mut self) {
        if let Some(possible_loss) = self
            .record
            .possible_loss
            .as_mut()
            .filter(|possible_loss| possible_loss.holes || possible_loss.rows)
        {
            (possible_loss.holes, possible_loss.rows) = (false, false);
            possible_loss.lost_data = false;
            self.dirty = true;
        }
    }

    pub(crate) fn possible_loss(&mut self, reason: &str, kind: fn(String) -> PossibleLoss, out: &mut Out) {
        let may_have_acknowledged =
            self.record.config.is_some() && self.record.term > 0 && !self.is_witness();
        if may_have_acknowledged {
            self.record_possible_loss(reason, kind, out);
        }
    }

    fn record_possible_loss(&mut self, reason: &str, kind: fn(String) -> PossibleLoss, out: &mut Out) {
        self.recovery = None;
        let mut possible_loss = kind(reason.to_owned());
        if let Some(before) = &self.record.possible_loss {
            // Keep the more severe loss.
            possible_loss.by_reboot &= before.by_reboot;
            possible_loss.holes |= before.holes;
            possible_loss.rows |= before.rows;
            possible_loss.lost_data |= before.lost_data;
            possible_loss.forced |= before.forced;
        }
        if self.record.possible_loss.as_ref() == Some(&possible_loss) {
            return;
        }
        let until = if possible_loss.rows { "it is rebuilt" } else { "it has caught up with a leader" };
        out.lasting_warning("possible-loss", format!(
            "{reason}: this node may lack transactions that it has acknowledged, so its vote counts only if all \
             voters vote, until {until}"
        ));
        self.record.possible_loss = Some(possible_loss);
        self.led = None;
        self.chosen_by_operator = false;
        self.dirty = true;
    }

    pub(crate) fn clear_possible_loss(&mut self, why: &str, out: &mut Out) {
        if self.record.possible_loss.take().is_some() {
            self.recovery = None;
            self.dirty = true;
            out.over(
                "possible-loss",
                format!("this node may lack transactions that it has acknowledged: {why}"),
            );
        }
    }

    /// Returns whether this node has all transactions of its open leader, whose waiting commits keep it in doubt (S3.6).
    pub fn is_in_doubt_for_waiting_commits(&self) -> bool {
        let (Some(leader), Some(server)) = (&self.leader, &self.local.server) else { return false };
        let info = &leader.info;
        let has_caught_up = info.open && info.observation > 0 && server.received.contains_set(&info.received);
        let can_recover = self.record.possible_loss.as_ref().is_some_and(|loss| !loss.rows);
        self.may_wait_for_two() && info.commits_wait && has_caught_up && can_recover
    }

    /// Ends the doubt once the node has caught up. Runs after every heartbeat and observation.
    pub(crate) fn recover_from_possible_loss(&mut self, out: &mut Out) {
        if self.is_witness() && self.is_voter() {
            // The doubt dates from before the config named it a witness, and it has no server that could catch up.
            return self.clear_possible_loss("it is a witness", out);
        }
        if self.record.possible_loss.as_ref().is_none_or(|possible_loss| possible_loss.rows) {
            return;
        }
        let at_rest = if self.may_wait_for_two() { OBSERVATIONS_AT_REST } else { 0 };
        let (Some(leader), Some(server)) = (&self.leader, &self.local.server) else { return };
        let (term, observation) = (self.record.term, leader.info.observation);
        if observation == 0 {
            return;
        }
        // T3: a leader that resumes after a restart resets its observation counter.
        let counts_on = |recovery: &Recovery| {
            recovery.wanted.is_some() || observation >= recovery.first_observation.max(recovery.last_at_rest)
        };
        let recovery = match &mut self.recovery {
            Some(recovery) if recovery.term == term && counts_on(recovery) => recovery,
            other => other.insert(Recovery {
                term,
                first_observation: observation,
                at_rest: 0,
                last_at_rest: 0,
                wanted: None,
            }),
        };
        // The leader's next observation may have begun before the loss; the one after it cannot have.
        let is_later = observation >= (recovery.first_observation + 2).max(recovery.last_at_rest + 1);
        if recovery.wanted.is_none() && is_later {
            if recovery.at_rest >= at_rest {
                recovery.wanted = Some(leader.info.received.clone());
            } else if !leader.info.commits_wait {
                (recovery.at_rest, recovery.last_at_rest) = (recovery.at_rest + 1, observation);
            }
        }
        // MariaDB reports only the last transaction of its relay log. That transaction implies the ones that earlier
        // primaries wrote, which a stopped applier never adds to the set.
        let is_implied =
            server.cannot_apply && self.record.possible_loss.as_ref().is_some_and(|loss| !loss.holes);
        let caught_up = recovery.wanted.as_ref().is_some_and(|wanted| match is_implied {
            true => server.received.contains_set(&applicable(wanted, &server.received)),
            false => server.received.contains_set(wanted),
        });
        if caught_up {
            self.clear_possible_loss("it has caught up with the leader", out);
        }
    }

    /// L4: returns whether a commit may need two acknowledgements. It can then be waiting, absent from the leader's
    /// executed set, while still counting an acknowledgement from before this node's loss.
    fn may_wait_for_two(&self) -> bool {
        let Some(config) = self.config().filter(|_| self.rules.keep(Rule::OutwaitCommits)) else {
            return false;
        };
        config.acknowledgements().max(config.acknowledgements_before_demotion().unwrap_or(0)) > 1
    }
}

impl PossibleLoss {
    /// Returns whether the GTID set no longer describes the tables, which may hold rows that no other node has.
    pub fn has_shrunk(&self) -> bool {
        self.rows && self.lost_data
    }

    /// C6.24: returns whether another node with the same GTIDs may have other rows, now or once this node writes.
    pub fn hides_differences(&self) -> bool {
        self.rows || self.lost_data
    }

    /// Returns how many of these voters can hold all copies of an acknowledged transaction. The primary of a pair
    /// acknowledges alone while its replica is away (C5).
    pub fn fewest_holders(voters: usize) -> usize {
        if voters == 2 { 1 } else { voters / 2 + 1 }
    }

    /// Power was lost: the end of the relay log may be gone.
    fn after_reboot(reason: String) -> PossibleLoss {
        PossibleLoss { by_reboot: true, ..PossibleLoss::of_tail(reason) }
    }

    /// Only the last received transactions may be gone, and replication fetches them again in order.
    pub(crate) fn of_tail(reason: String) -> PossibleLoss {
        PossibleLoss { reason, by_reboot: false, holes: false, rows: false, lost_data: false, forced: false }
    }

    pub(crate) fn with_holes(reason: String) -> PossibleLoss {
        PossibleLoss { holes: true, ..PossibleLoss::of_tail(reason) }
    }

    fn of_data(reason: String) -> PossibleLoss {
        PossibleLoss { lost_data: true, ..PossibleLoss::with_holes(reason) }
    }

    fn of_executed(reason: String) -> PossibleLoss {
        PossibleLoss { rows: true, ..PossibleLoss::of_data(reason) }
    }

    /// C6.15: an operator has chosen other data, so this node may have the only copy of some rows.
    pub(crate) fn of_repair(reason: String) -> PossibleLoss {
        PossibleLoss { forced: true, ..PossibleLoss::of_rows(reason) }
    }

    pub(crate) fn of_rows(reason: String) -> PossibleLoss {
        PossibleLoss { rows: true, ..PossibleLoss::of_tail(reason) }
    }
}
