//! Determines the duration of a current outage, and groups the failover reports that belong to one outage.

use crate::{NodeStatus, ReportHead, ReportKind, ReportOutcome};
use serde::{Deserialize, Serialize};
use xenon_election::NodeId;

/// The tolerated clock skew between nodes.
const CLOCK_SKEW_MAX_MS: u64 = 1_000;

/// Clients cannot write, as far as the reporting node knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Outage {
    /// The last time that a primary was known to accept writes, in Unix milliseconds.
    pub since_unix_ms: u64,
    /// The duration so far, in milliseconds. Unlike the start time, it is unaffected by clock skew.
    pub for_ms: u64,
    /// The duration is a lower bound, because the agent has seen no primary since it started.
    #[serde(default)]
    pub at_least: bool,
    /// The last known primary.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub old_primary: Option<NodeId>,
}

impl Outage {
    /// Returns the most reliable of the nodes' outages, or `None` if a primary accepts writes or no node reports one.
    pub fn of<'a>(statuses: impl IntoIterator<Item = &'a NodeStatus>) -> Option<&'a Outage> {
        let statuses: Vec<&NodeStatus> = statuses.into_iter().collect();
        let answers = |id: &NodeId| statuses.iter().any(|status| status.id == *id);
        let has_primary = |status: &&NodeStatus| {
            let serves = status.leads() && status.mysql.alive && status.mysql.writable;
            // Followers notice an outage late, so they count only if the leader itself did not answer.
            let hears_another = status.leader.as_ref().is_some_and(|leader| !answers(leader));
            serves || status.outage.is_none() && hears_another
        };
        if statuses.iter().any(has_primary) {
            return None;
        }
        let was_primary = |status: &NodeStatus| {
            status.outage.as_ref().is_some_and(|outage| outage.old_primary.as_ref() == Some(&status.id))
        };
        let former_primaries = statuses.iter().filter(|status| was_primary(status));
        let former_primaries: Vec<&NodeId> = former_primaries.map(|status| &status.id).collect();
        let counts = |status: &&&NodeStatus| {
            let old = status.outage.as_ref().and_then(|outage| outage.old_primary.as_ref());
            old.is_none_or(|old| *old == status.id || !former_primaries.contains(&old))
        };
        let known = statuses.iter().filter(counts).filter_map(|status| status.outage.as_ref());
        // Prefer the most recent contact with a primary, and otherwise the greatest lower bound.
        known.min_by_key(|outage| match outage.at_least {
            false => (false, outage.for_ms),
            true => (true, u64::MAX - outage.for_ms),
        })
    }
}

impl ReportHead {
    /// Returns the kind as shown to people. A start that ends an outage of the same primary is an "outage"; JSON keeps
    /// `start` for it, because released programs reject unknown kinds.
    pub fn kind_word(&self) -> &'static str {
        match self.kind {
            crate::ReportKind::Failover => "failover",
            crate::ReportKind::Switchover => "switchover",
            crate::ReportKind::Start if self.old_primary.as_ref() == Some(&self.node) => "outage",
            crate::ReportKind::Start => "start",
        }
    }

    /// Sets [`ReportHead::part_of`] on secondary reports: aborted campaigns, and promotions that were superseded before
    /// any node noticed them. The main report is the promotion that ended the outage, or else the newest campaign.
    pub fn join(reports: &mut [ReportHead]) {
        let all = reports.to_vec();
        for report in reports {
            report.part_of = report.main_report(&all).map(|main_report| main_report.id.clone());
            report.outage_cause = report.first_cause(&all);
        }
    }

    /// Returns the main report of this outage, unless it is this one.
    fn main_report<'a>(&self, all: &'a [ReportHead]) -> Option<&'a ReportHead> {
        let same = || all.iter().filter(|other| self.shares_outage_with(other));
        let ended = || same().filter(|other| other.outcome == ReportOutcome::Promoted);
        if self.outcome == ReportOutcome::Promoted {
            let unnoticed = |other: &&ReportHead| {
                let noticed = other.last_good_unix_ms.unwrap_or(u64::MAX).saturating_add(CLOCK_SKEW_MAX_MS);
                other.term > self.term && noticed < self.ended_unix_ms()
            };
            return ended().filter(unnoticed).max_by_key(|other| other.sort_key());
        }
        // An aborted switchover leaves the old primary in place.
        let campaign = |other: &&ReportHead| other.kind != ReportKind::Switchover;
        let newest = || same().filter(campaign).max_by_key(|other| other.sort_key());
        ended()
            .min_by_key(|other| other.sort_key())
            .map(|first| first.main_report(all).unwrap_or(first))
            .or_else(|| newest().filter(|newest| campaign(&self) && newest.sort_key() > self.sort_key()))
    }

    fn shares_outage_with(&self, other: &ReportHead) -> bool {
        // A handover that a leader aborts is unrelated to the election of that leader.
        let is_same_leadership = self.node == other.node && self.term == other.term;
        let since = other.last_good_unix_ms.unwrap_or(other.began_unix_ms).min(other.began_unix_ms);
        self.id != other.id
            && self.term <= other.term
            && !is_same_leadership
            && self.ended_unix_ms() + CLOCK_SKEW_MAX_MS >= since
            && other.ended_unix_ms() + CLOCK_SKEW_MAX_MS >= self.began_unix_ms
    }

    fn ended_unix_ms(&self) -> u64 {
        self.began_unix_ms.saturating_add(self.took_ms as u64)
    }

    /// Sorts by term first, because clocks differ.
    fn sort_key(&self) -> (u64, u64, &str) {
        (self.term, self.began_unix_ms, &self.id)
    }

    /// Returns the original cause of the outage, if this report only blames an intermediate leader that never served.
    fn first_cause(&self, all: &[ReportHead]) -> Option<String> {
        let old = self.old_primary.as_ref().filter(|_| self.kind == ReportKind::Failover)?;
        let blames_old =
            |report: &&ReportHead| report.trigger.as_ref().is_some_and(|it| it.leader.as_ref() == Some(old));
        if blames_old(&self) {
            return None;
        }
        let parts = all
            .iter()
            .filter(|other| other.main_report(all).is_some_and(|main_report| main_report.id == self.id));
        parts.filter(blames_old).min_by_key(|part| part.sort_key()).map(|part| part.cause.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "10.0.0.1:8801";

    /// Creates a report of node `number`. Times are in seconds, and the old primary served until `served`.
    fn report(number: u8, term: u64, outcome: ReportOutcome, served: f64, from: f64, to: f64) -> ReportHead {
        let ms = |seconds: f64| (seconds * 1e3) as u64;
        ReportHead {
            id: format!("{term}-{number}-{from}"),
            node: NodeId::new(format!("10.0.0.{number}:8801")),
            kind: ReportKind::Failover,
            outcome,
            term,
            began_unix_ms: ms(from),
            took_ms: (to - from) * 1e3,
            cause: format!("leader {OLD} of term 1 is not heard any more"),
            old_primary: Some(NodeId::new(OLD)),
            by: None,
            last_good_unix_ms: Some(ms(served)),
            outage_at_most_ms: None,
            part_of: None,
            outage_cause: None,
            trigger: Some(crate::Trigger {
                code: crate::CauseCode::LeaderLost,
                leader: Some(NodeId::new(OLD)),
            }),
        }
    }

    /// Creates a node without a leader. `outage` holds the duration in milliseconds and the old primary's number.
    fn status(number: u8, outage: Option<(u64, u8)>) -> NodeStatus {
        let node = |number: u8| format!("10.0.0.{number}:8801");
        let mut status: NodeStatus = serde_json::from_str(STATUS).expect("a status");
        status.id = NodeId::new(node(number));
        status.outage = outage.map(|(for_ms, old)| Outage {
            since_unix_ms: 0,
            for_ms,
            at_least: old == 0,
            old_primary: (old > 0).then(|| NodeId::new(node(old))),
        });
        status
    }

    const STATUS: &str = r#"{"id":"","state":"FOLLOWER","view_id":1,"epoch_id":1,"cluster":null,"leader":null,
        "members":[],"mysqld":{"running":false,"pid":null,"monitor":false,"last_error":"","starts":0},
        "mysql":{"alive":true,"writable":true,"address":"","version":"","server_uuid":null,"executed":"","marker":0,
        "binlog_file":"","binlog_position":0,"replication":null,"semi_sync_source":null,"semi_sync_replica":null,
        "last_error":""},"backup":{"state":"NONE","last_error":""},"counters":{"idle_count":0,"leader_promotes":0,
        "leader_degrades":0,"leader_gets_heartbeats":0,"leader_gets_votes":0,"candidate_promotes":0,
        "candidate_degrades":0},"unfit":null,"errant":"","doing":[],"troubles":[],"last_promotion":null,
        "config_path":"","version":"","pid":1,"uptime_s":1,"state_uptime_s":1}"#;

    #[test]
    fn selects_the_most_reliable_duration() {
        let reported = |statuses: &[NodeStatus]| Outage::of(statuses).map(|outage| outage.for_ms);
        assert_eq!(reported(&[status(1, None), status(2, None)]), None);
        // The old primary's own figure overrides a follower's later heartbeat.
        assert_eq!(reported(&[status(1, Some((9_000, 1))), status(2, Some((1_000, 1)))]), Some(9_000));
        // One node has heard a later primary.
        assert_eq!(reported(&[status(1, Some((9_000, 1))), status(2, Some((4_000, 3)))]), Some(4_000));
        // An exact duration beats a lower bound, and the greatest lower bound beats the others.
        assert_eq!(reported(&[status(1, Some((500, 0))), status(2, Some((7_000, 3)))]), Some(7_000));
        assert_eq!(reported(&[status(1, Some((500, 0))), status(2, Some((800, 0)))]), Some(800));

        let leads = |number, outage| NodeStatus { state: crate::NodeState::Leader, ..status(number, outage) };
        assert_eq!(reported(&[leads(1, None), status(2, Some((700, 3)))]), None, "a primary serves");
        // A leader that only its follower hears may still be serving.
        let follows =
            |number| NodeStatus { leader: Some(NodeId::new("10.0.0.3:8801")), ..status(number, None) };
        assert_eq!(reported(&[follows(1), status(2, Some((700, 3)))]), None);
        assert_eq!(reported(&[follows(1), status(3, Some((700, 3)))]), Some(700));
    }

    fn main_reports(reports: &mut [ReportHead]) -> Vec<Option<&str>> {
        ReportHead::join(reports);
        reports.iter().map(|report| report.part_of.as_deref()).collect()
    }

    use ReportOutcome::{GivenUp, Promoted};

    #[test]
    fn groups_campaigns_under_the_original_cause() {
        let mut reports = [
            report(3, 3, Promoted, 100.0, 111.0, 111.6),
            report(2, 2, GivenUp, 100.0, 100.2, 111.1),
            // This node's clock is behind.
            report(3, 2, GivenUp, 99.3, 99.5, 99.6),
        ];
        reports[0].cause = "leader 10.0.0.2:8801 of term 2 is not heard any more".to_owned();
        reports[0].trigger.as_mut().expect("a trigger").leader = Some(NodeId::new("10.0.0.2:8801"));
        reports[1].cause = format!("{OLD} cannot serve any more: mysqld has died");
        let main_report = reports[0].id.clone();
        assert_eq!(
            main_reports(&mut reports),
            [None, Some(main_report.as_str()), Some(main_report.as_str())]
        );
        let reported = reports[0].outage_cause.as_deref();
        assert!(reported.is_some_and(|cause| cause.contains(OLD)), "{reported:?}");
        assert_eq!(reports[1].outage_cause, None);
    }

    /// After two suspended agents resume, the old leader can be writable for a moment.
    #[test]
    fn unnoticed_promotion_does_not_end_an_outage() {
        let mut reports = [
            report(3, 2, Promoted, 99.0, 110.0, 112.0),
            report(1, 1, Promoted, 99.7, 110.8, 110.9),
            report(2, 1, GivenUp, 99.7, 110.0, 110.1),
            report(1, 1, Promoted, 80.0, 80.5, 81.0),
        ];
        let main_report = reports[0].id.clone();
        assert_eq!(
            main_reports(&mut reports),
            [None, Some(main_report.as_str()), Some(main_report.as_str()), None]
        );
        // If a node heard that primary, there were two outages.
        reports[0].last_good_unix_ms = Some(111_500);
        assert_eq!(main_reports(&mut reports)[1], None);
    }

    #[test]
    fn groups_campaigns_of_an_ongoing_outage() {
        let mut reports = [
            report(3, 4, GivenUp, 100.0, 160.0, 161.0),
            report(2, 3, GivenUp, 100.0, 130.0, 131.0),
            report(2, 2, GivenUp, 100.0, 100.2, 101.0),
        ];
        let newest = reports[0].id.clone();
        assert_eq!(main_reports(&mut reports), [None, Some(newest.as_str()), Some(newest.as_str())]);
    }

    #[test]
    fn keeps_unrelated_reports_separate() {
        let mut reports = [
            report(3, 7, Promoted, 900.0, 900.1, 900.4),
            // The new leader later aborts a switchover.
            report(3, 7, GivenUp, 900.9, 900.9, 901.2),
            // An unrelated earlier campaign.
            report(2, 6, GivenUp, 500.0, 500.1, 501.0),
            report(3, 5, GivenUp, 400.0, 400.1, 401.0),
            report(2, 4, Promoted, 100.0, 100.1, 100.4),
        ];
        assert_eq!(main_reports(&mut reports), [None; 5]);
        // A stored report may lack this time.
        reports[0].last_good_unix_ms = None;
        assert_eq!(main_reports(&mut reports), [None; 5]);
    }
}
