//! Plans `force-majority`: chooses the most recent survivor, and describes the data that may be lost.

use super::names;
use crate::SurvivorAnswer;
use crate::formation::SINGLE_ACK_VOTERS_MAX;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;
use xenon_api::{LeftOrLost, MajorityPlan, Refusal, SurvivorFacts, Survivors};
use xenon_election::{GroupConfig, Member, NodeId, Position, Term};
use xenon_gtid::{GtidSet, mariadb};
use xenon_plan::brief;

/// The members' replies, split into survivors and lost members.
pub(super) struct MemberReplies<'a> {
    config: &'a GroupConfig,
    me: &'a NodeId,
    facts: BTreeMap<NodeId, SurvivorFacts>,
    /// The lost members, each with the reason why it counts as lost.
    lost: BTreeMap<NodeId, String>,
    older: Option<NodeId>,
}

impl<'a> MemberReplies<'a> {
    pub(super) fn of(
        config: &'a GroupConfig,
        me: &'a NodeId,
        own: SurvivorFacts,
        answers: BTreeMap<NodeId, SurvivorAnswer>,
    ) -> MemberReplies<'a> {
        let facts = BTreeMap::from([(me.clone(), own)]);
        let mut left = MemberReplies { config, me, facts, lost: BTreeMap::new(), older: None };
        for (id, answer) in answers {
            match answer {
                SurvivorAnswer::Facts(facts) if facts.cluster.is_none_or(|its| its == config.cluster) => {
                    left.facts.insert(id, *facts);
                }
                SurvivorAnswer::Facts(_) => {
                    left.lost.insert(id, "belongs to another cluster".to_owned());
                }
                SurvivorAnswer::Unreachable(why) => {
                    left.lost.insert(id, why);
                }
                SurvivorAnswer::Unsupported => left.older = Some(id),
            }
        }
        left
    }

    /// Returns the highest term among the survivors.
    pub(super) fn last_term(&self) -> Term {
        self.facts.values().map(|facts| facts.term.max(facts.config.term)).max().unwrap_or(0)
    }

    /// Returns the last term that the survivors' GTIDs can express.
    pub(super) fn term_limit(&self) -> Term {
        let mut positions = self.facts.values().filter_map(|facts| facts.position.as_ref());
        let numbers_hold_terms = positions.any(|position| mariadb::last_term(&position.data).is_some());
        if numbers_hold_terms { mariadb::TERM_MAX } else { Term::MAX }
    }

    /// Plans the recovery with `wanted` as the new primary, or by default with the best survivor.
    pub(super) fn plan(&self, wanted: Option<&NodeId>) -> Result<MajorityPlan, Refusal> {
        self.ensure_deadlock()?;
        let keep = self.first(wanted)?;
        self.ensure_all_follow_a_repair(keep)?;
        let lost = self.lost.iter().map(|(id, why)| LeftOrLost {
            node: id.clone(),
            is_lost: true,
            text: if self.was_in_contact(id) {
                format!("{why}; {}", self.last_heard(id))
            } else {
                why.clone()
            },
        });
        let survivors = self.survivors();
        let kept = self.facts.get(keep).and_then(|facts| facts.position.as_ref());
        let diverged: Vec<&NodeId> =
            kept.into_iter().flat_map(|kept| survivors.diverged_from(kept)).collect();
        let left = self.facts.iter().map(|(id, facts)| LeftOrLost {
            node: id.clone(),
            is_lost: diverged.contains(&id),
            text: self.compared(id, facts, keep),
        });
        let mut nodes: Vec<LeftOrLost> = lost.chain(left).collect();
        nodes.sort_by(|a, b| a.node.cmp(&b.node));
        let mut losses = self.losses(keep);
        losses.extend(self.repair_of(keep).map(|effect| {
            format!("{keep} is repaired first: {effect}. All other nodes are rebuilt from it")
        }));
        Ok(MajorityPlan { keep: keep.clone(), nodes, losses })
    }

    /// G4: plans the recovery with the best survivor of `site` as the new primary.
    pub(super) fn plan_in_site(&self, site: &str) -> Result<MajorityPlan, Refusal> {
        self.ensure_deadlock()?;
        let has_data = |id: &&NodeId| self.config.site_of(id) == Some(site) && !self.config.is_witness(id);
        let mut members: Vec<&NodeId> = self.facts.keys().filter(has_data).collect();
        members.sort_by_key(|id| {
            let may_vote = self.config.members.get(id).is_some_and(Member::may_ever_vote);
            Reverse((may_vote, self.is_sound(id), self.config.priority(id)))
        });
        let mut first_refusal = None;
        for id in members {
            match self.plan(Some(id)) {
                Ok(plan) => return Ok(plan),
                Err(refusal) => first_refusal = first_refusal.or(Some(refusal)),
            }
        }
        Err(first_refusal.map_or_else(
            || {
                Refusal::new(
                    format!("no server of site {site} answers"),
                    "start its agents, or run the command there",
                )
            },
            |refusal| Refusal {
                hint: format!("{}; for the choices in all sites: xenoncli repair --dry-run", refusal.hint),
                ..refusal
            },
        ))
    }

    /// G4: returns the other servers that vote beside the new primary. The first leader needs the vote of each.
    pub(super) fn site_voters(&self, plan: &MajorityPlan, waits_for_one: bool) -> Vec<NodeId> {
        let left = plan.nodes.iter().filter(|it| !it.is_lost && it.node != plan.keep).map(|it| &it.node);
        let Some(site) = self.config.site_activated_by(&plan.keep) else {
            return left
                .filter(|id| self.config.is_voter(id) && !self.config.is_witness(id))
                .cloned()
                .collect();
        };
        let may_vote = |id: &&NodeId| {
            let member =
                self.config.members.get(id).filter(|member| member.may_ever_vote() && !member.witness);
            member.is_some_and(|member| member.site.as_deref().is_none_or(|own| own == site))
                && self.is_sound(id)
        };
        let limit = if waits_for_one { SINGLE_ACK_VOTERS_MAX - 1 } else { usize::MAX };
        left.filter(may_vote).take(limit).cloned().collect()
    }

    fn is_sound(&self, id: &NodeId) -> bool {
        self.facts.get(id).is_some_and(|facts| {
            let is_clean = facts.position.as_ref().is_some_and(|position| position.errant.is_empty());
            is_clean && facts.cluster.is_some() && facts.unfit.is_none() && facts.incomplete.is_none()
        })
    }

    /// A repair is not logged. An agent of version 0.1.0, which reports no members, would not rebuild its node.
    fn ensure_all_follow_a_repair(&self, keep: &NodeId) -> Result<(), Refusal> {
        let older = self.with_data()?.into_iter().find(|(_, facts, _)| facts.members.is_none());
        match older.filter(|_| self.repair_of(keep).is_some()) {
            Some((id, ..)) => Err(Refusal::new(
                format!(
                    "{keep} needs a repair, and the agent of {id} is too old to rebuild its node afterwards"
                ),
                "upgrade that agent first",
            )),
            None => Ok(()),
        }
    }

    fn repair_of(&self, id: &NodeId) -> Option<&str> {
        self.facts.get(id)?.repair.as_deref()
    }

    pub(super) fn survivors(&self) -> Survivors<'_> {
        let voters = self.config.voters().map(|id| (id, self.config.priority(id))).collect();
        Survivors { voters, facts: self.facts.iter().collect() }
    }

    fn ensure_deadlock(&self) -> Result<(), Refusal> {
        if let Some(id) = &self.older {
            let what = format!("{id} answers, and its agent is of an older version");
            return Err(Refusal::new(what, "upgrade that agent first, or stop it if its data is lost"));
        }
        let hears = self.facts.iter().find_map(|(id, facts)| Some((id, facts.leader.as_ref()?)));
        if let Some((id, leader)) = hears {
            let (what, hint) = match id == leader {
                true => (
                    format!("{leader} leads"),
                    "remove lost members through it: xenoncli cluster remove; while the cluster is paused, resume it \
                     first: xenoncli cluster resume"
                        .to_owned(),
                ),
                false => (
                    format!("{leader} leads, and {id} hears it"),
                    format!("repair the network between {} and {leader}", self.me),
                ),
            };
            return Err(Refusal::new(what, hint));
        }
        let newest = self.facts.iter().max_by_key(|(_, facts)| facts.config);
        if let Some((id, _)) = newest.filter(|(_, facts)| facts.config > self.config.id) {
            let what = format!("{id} knows a newer list of members");
            return Err(Refusal { ask: Some(id.clone()), ..Refusal::new(what, format!("ask {id}")) });
        }
        if let Some((id, _)) = self.facts.iter().find(|(_, facts)| facts.is_disabled) {
            let what = format!("{id} answers, and takes no part in elections");
            return Err(Refusal::new(what, "run on that node: xenoncli raft enable"));
        }
        let (voters, majority) = (self.config.voters().count(), self.config.majority());
        let all = self.config.voters().filter(|id| self.facts.contains_key(id)).count();
        if self.survivors().can_elect() {
            let what = format!(
                "{all} of {voters} voters answer, and {majority} are enough: they elect a leader by themselves"
            );
            let hint = "run xenoncli explain to see why the election fails. If a node's data is permanently lost, stop its \
                 agent so that it counts as lost";
            return Err(Refusal::new(what, hint));
        }
        Ok(())
    }

    fn with_data(&self) -> Result<Vec<(&NodeId, &SurvivorFacts, &Position)>, Refusal> {
        // A reinstalled node has no data of this cluster.
        let has_data = |facts: &SurvivorFacts| !facts.is_witness && facts.cluster.is_some();
        let with_data = self.facts.iter().filter(|(_, facts)| has_data(facts));
        let found = with_data.map(|(id, facts)| {
            let position = facts.position.as_ref().ok_or_else(|| {
                let why = facts.unfit.as_deref().unwrap_or("it is down");
                let what = format!("the GTID set of {id} is unknown: {why}");
                let hint = "wait until it answers, or start it there: xenoncli mysql start. If its data is gone for \
                            good, stop its agent: then it counts as lost";
                Refusal::new(what, hint)
            })?;
            Ok((id, facts, position))
        });
        found.collect()
    }

    /// Returns the new primary: a node that can lead, and is at least as recent as every survivor.
    fn first(&self, wanted: Option<&NodeId>) -> Result<&NodeId, Refusal> {
        let with_data = self.with_data()?;
        let survivors = self.survivors();
        // The dry run of a repair must describe the node that the status names.
        let preferred = self.repair_of(self.me).is_none().then_some(self.me);
        let Some(best) = survivors.best(preferred) else {
            let ids: Vec<NodeId> = with_data.iter().map(|(id, ..)| (*id).clone()).collect();
            return Err(match ids.is_empty() {
                true => Refusal::new("no surviving node has data", "restore a backup: xenoncli restore"),
                false => Refusal::new(
                    format!("each of {} has transactions that another one lacks", names(&ids)),
                    "choose the node whose data you keep, and stop the other agents so that they count as lost. \
                     When you add them again, they are rebuilt and their errant transactions are saved",
                ),
            });
        };
        let id = wanted.unwrap_or(best);
        let chosen = with_data.iter().find(|(one, ..)| *one == id);
        let Some((id, facts, position)) = chosen else {
            return Err(Refusal::new(format!("{id} has no data"), format!("choose {best} instead")));
        };
        if !survivors.is_most_recent(facts, position) {
            let more = self.facts.get(best).and_then(|facts| facts.position.as_ref());
            let lacks = more.map_or(0, |more| position.lacks(more).count());
            let what =
                format!("{best} has more recent data than {id}, which lacks {lacks} of its transaction(s)");
            return Err(Refusal::new(what, format!("choose {best} instead")));
        }
        if let Some(why) = facts.unfit.as_ref().filter(|_| facts.repair.is_none()) {
            let what = format!("{id} has the most recent data, but cannot be the primary: {why}");
            return Err(Refusal::new(what, "resolve this fault (xenoncli status shows how), and try again"));
        }
        let best_is_complete = self.facts.get(best).is_some_and(|facts| facts.incomplete.is_none());
        if let Some(why) = facts.incomplete.as_ref().filter(|_| best_is_complete) {
            let what = format!("the data of {id} may be incomplete, unlike that of {best}: {why}");
            return Err(Refusal::new(what, format!("choose {best} instead")));
        }
        Ok(id)
    }

    /// Replicas hear only from the primary, so their last message from another replica says nothing about its loss.
    fn was_in_contact(&self, id: &NodeId) -> bool {
        let mut primaries = self.facts.values().filter_map(|facts| facts.primary.as_ref());
        primaries.any(|primary| primary.node == *id || self.facts.contains_key(&primary.node))
    }

    fn last_heard(&self, id: &NodeId) -> String {
        let ago = self.facts.values().filter_map(|facts| facts.heard_ms_ago.get(id)).min();
        match ago {
            Some(ms) => format!("last seen {} ago", span(Duration::from_millis(*ms))),
            None => "time of last contact unknown".to_owned(),
        }
    }

    fn compared(&self, id: &NodeId, facts: &SurvivorFacts, keep: &NodeId) -> String {
        let first = self.facts.get(keep).and_then(|facts| facts.position.as_ref());
        let (Some(position), Some(first)) = (&facts.position, first) else {
            return "has no data of this cluster".to_owned();
        };
        let errant = position.errant.count();
        match first.at_least_as_recent_as(position).then(|| position.lacks(first).count()) {
            _ if id == keep && errant > 0 => {
                format!("becomes the primary; its {errant} errant transaction(s) become the cluster's")
            }
            _ if id == keep => "becomes the primary: no survivor has more recent data".to_owned(),
            Some(_) if self.repair_of(keep).is_some() => format!("is rebuilt from {keep}"),
            Some(_) if facts.incomplete.is_some() => {
                format!("may be incomplete, and gets its data from {keep}")
            }
            Some(0) => format!("has the same data as {keep}"),
            Some(lacks) => format!("lacks {lacks} transaction(s), and gets them from {keep}"),
            None if facts.unfit.is_some() && !self.config.is_voter(id) => {
                format!("has transactions that {keep} lacks")
            }
            None => format!(
                "has errant transactions or a term marker that {keep} lacks. To have it rebuilt afterwards: \
                 xenoncli cluster add {id}"
            ),
        }
    }

    fn losses(&self, keep: &NodeId) -> Vec<String> {
        if self.config.id.term == 0 {
            return Vec::new();
        }
        let mut losses = Vec::new();
        let incomplete = self.facts.get(keep).and_then(|facts| facts.incomplete.as_ref());
        let blank = self.survivors().blank_voters();
        if self.lost.is_empty() && blank.is_empty() {
            return vec![match incomplete {
                Some(why) => format!("rows of {keep}, whose data may be incomplete ({why})"),
                None => format!("nothing that a voter has received from a primary: {keep} has all of it"),
            }];
        }
        if let Some(why) = incomplete {
            let mut loss = format!("rows of {keep}, whose data may be incomplete ({why})");
            // Only a repair has the lost nodes rebuilt, and older agents do not ask for one.
            if self.repair_of(keep).is_none() {
                loss.push_str(
                    ". It may reuse GTIDs of the lost nodes: never add one of them with its old data",
                );
            }
            losses.push(loss);
        }
        let mut known: Vec<&SurvivorFacts> = self.facts.values().collect();
        known.sort_by_key(|facts| {
            let received = facts.primary.as_ref().and_then(|primary| primary.received.as_ref());
            Reverse((facts.term, received.map(GtidSet::count)))
        });
        let Some(primary) = known.iter().find_map(|facts| facts.primary.as_ref()) else {
            losses.push(
                "an unknown number of transactions that only the lost nodes had; the last primary is unknown"
                    .to_owned(),
            );
            return losses;
        };
        let node = &primary.node;
        if self.facts.get(node).is_some_and(|facts| facts.incomplete.is_some()) {
            losses.push(format!(
                "any transactions that {node}, the primary, has lost, and only the lost nodes had"
            ));
            return losses;
        }
        if self.facts.contains_key(node) && !blank.contains(node) {
            losses.push(format!(
                "nothing, unless the lost nodes have elected another primary since: {node} was the primary, and has \
                 every acknowledged transaction"
            ));
            return losses;
        }
        let heard = self.last_heard(node);
        let Some(received) = &primary.received else {
            losses.push(format!(
                "an unknown number of transactions that only {node}, the primary, had: the surviving agents have \
                 restarted since"
            ));
            return losses;
        };
        let mut missing = received.without_uuid(&self.config.cluster);
        for position in self.facts.values().filter_map(|facts| facts.position.as_ref()) {
            missing = missing.subtract(&position.data);
        }
        if !missing.is_empty() {
            losses.push(format!(
                "{} transaction(s) that {node}, the primary, had committed, and no survivor has: {}",
                missing.count(),
                brief(&missing)
            ));
        }
        losses.push(format!("any transactions that {node}, the primary, committed later ({heard})"));
        losses
    }
}

/// `40 s`, `12 min`, `3 h`, `2 days`.
pub(super) fn span(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..=119 => format!("{seconds} s"),
        seconds @ 120..=7_199 => format!("{} min", seconds / 60),
        seconds @ 7_200..=172_799 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_api::LastPrimary;
    use xenon_election::{ConfigId, Rejoin};
    use xenon_gtid::Uuid;

    const CLUSTER: Uuid = Uuid([0xcc; 16]);
    const PRIMARY: &str = "01010101-0101-0101-0101-010101010101";

    fn voters(count: usize) -> GroupConfig {
        GroupConfig {
            cluster: CLUSTER,
            id: ConfigId { term: 3, version: 2 },
            members: (1..=count).map(|n| (node(n), Member::voter())).collect(),
            paused: false,
            rejoin: Rejoin::default(),
            forced: None,
            sites: None,
            import: None,
        }
    }

    fn node(number: usize) -> NodeId {
        NodeId::new(format!("n{number}"))
    }

    fn committed(last: u64) -> GtidSet {
        format!("{PRIMARY}:1-{last}").parse().unwrap()
    }

    /// Returns a replica that has `has` of n1's nine transactions.
    fn replica(has: u64) -> SurvivorFacts {
        SurvivorFacts {
            cluster: Some(CLUSTER),
            config: ConfigId { term: 3, version: 2 },
            term: 3,
            position: Some(Position::of(&committed(has), &CLUSTER, &GtidSet::new())),
            primary: Some(LastPrimary { node: node(1), received: Some(committed(9)) }),
            heard_ms_ago: BTreeMap::from([(node(1), 720_000)]),
            ..SurvivorFacts::default()
        }
    }

    /// Plans on node `me` of `count` voters. Only the listed nodes answer.
    fn asked(
        count: usize,
        me: usize,
        left: &[(usize, SurvivorFacts)],
        wanted: bool,
    ) -> Result<MajorityPlan, Refusal> {
        let (config, me) = (voters(count), node(me));
        let mut facts: BTreeMap<NodeId, SurvivorFacts> =
            left.iter().map(|(n, facts)| (node(*n), facts.clone())).collect();
        let own = facts.remove(&me).unwrap();
        let others = config.members.keys().filter(|id| **id != me);
        let answers = others.map(|id| {
            let answer = match facts.remove(id) {
                Some(facts) => SurvivorAnswer::Facts(Box::new(facts)),
                None => SurvivorAnswer::Unreachable("does not answer".to_owned()),
            };
            (id.clone(), answer)
        });
        MemberReplies::of(&config, &me, own, answers.collect()).plan(wanted.then_some(&me))
    }

    fn describe(plan: &Result<MajorityPlan, Refusal>) -> String {
        let plan = match plan {
            Ok(plan) => plan,
            Err(refusal) => return refusal.to_string(),
        };
        let nodes = plan.nodes.iter().map(|one| format!("\n{}: {}", one.node, one.text));
        let losses = plan.losses.iter().map(|loss| format!("\nlost: {loss}"));
        format!("keep {}", plan.keep) + &nodes.chain(losses).collect::<String>()
    }

    #[test]
    fn chooses_most_recent_survivor_and_lists_losses() {
        let left = [(4, replica(5)), (5, replica(7))];
        assert_eq!(
            describe(&asked(5, 4, &left, false)),
            format!(
                "keep n5\n\
                 n1: does not answer; last seen 12 min ago\n\
                 n2: does not answer\n\
                 n3: does not answer\n\
                 n4: lacks 2 transaction(s), and gets them from n5\n\
                 n5: becomes the primary: no survivor has more recent data\n\
                 lost: 2 transaction(s) that n1, the primary, had committed, and no survivor has: {PRIMARY}:8-9\n\
                 lost: any transactions that n1, the primary, committed later (last seen 12 min ago)"
            )
        );
        assert_eq!(
            describe(&asked(5, 4, &left, true)),
            "n5 has more recent data than n4, which lacks 2 of its transaction(s); try: choose n5 instead"
        );
        assert_eq!(asked(5, 5, &left, true).unwrap().lost(), [node(1), node(2), node(3)]);
    }

    #[test]
    fn repair_is_refused_beside_an_older_agent() {
        let broken = |has| SurvivorFacts {
            unfit: Some("error 1062".to_owned()),
            members: Some(voters(5)),
            ..replica(has)
        };
        let chosen = SurvivorFacts { repair: Some("rows are overwritten".to_owned()), ..broken(7) };
        let beside = |other| describe(&asked(5, 5, &[(4, other), (5, chosen.clone())], true));
        assert!(beside(broken(5)).starts_with("keep n5"));
        assert!(beside(SurvivorFacts { members: None, ..broken(5) }).contains("the agent of n4 is too old"));
    }

    #[test]
    fn voters_without_a_record_stay_members_and_their_data_counts_as_lost() {
        let blank = SurvivorFacts::default;
        let plan = asked(3, 2, &[(1, blank()), (2, replica(7)), (3, blank())], true).unwrap();
        assert_eq!(plan.lost(), []);
        assert!(plan.losses.concat().starts_with("2 transaction(s) that n1, the primary"), "{plan:?}");
        assert!(asked(3, 2, &[(1, blank()), (2, replica(7)), (3, replica(9))], false).is_err());
    }

    #[test]
    fn surviving_primary_loses_nothing() {
        let own = LastPrimary { node: node(1), received: Some(committed(9)) };
        let plan = asked(3, 1, &[(1, SurvivorFacts { primary: Some(own), ..replica(9) })], true);
        assert!(plan.unwrap().losses.concat().starts_with("nothing, unless"));
    }

    #[test]
    fn surviving_primary_that_may_lack_rows_is_not_called_complete() {
        let primary = Some(LastPrimary { node: node(1), received: Some(committed(9)) });
        let torn = SurvivorFacts { primary, incomplete: Some("power loss".to_owned()), ..replica(9) };
        let losses = asked(3, 1, &[(1, torn)], true).unwrap().losses.concat();
        assert!(losses.ends_with("n1, the primary, has lost, and only the lost nodes had"), "{losses}");
    }

    #[test]
    fn refuses_while_election_is_possible() {
        let doubt = || SurvivorFacts { is_in_doubt: true, ..replica(5) };
        let hears = SurvivorFacts { leader: Some(node(1)), ..replica(5) };
        let newer = SurvivorFacts { config: ConfigId { term: 4, version: 2 }, ..replica(5) };
        let foreign = SurvivorFacts { cluster: Some(Uuid([1; 16])), ..replica(5) };
        let off = SurvivorFacts { is_disabled: true, ..replica(5) };
        for (left, expected) in [
            (vec![(2, replica(5)), (3, replica(5))], "2 of 3 voters answer, and 2 are enough"),
            (vec![(1, doubt()), (2, doubt()), (3, doubt())], "3 of 3 voters answer"),
            (vec![(2, replica(5)), (3, hears)], "n1 leads, and n3 hears it"),
            (vec![(2, replica(5)), (3, newer)], "n3 knows a newer list of members"),
            (vec![(2, replica(5)), (3, off)], "n3 answers, and takes no part"),
        ] {
            let refused = describe(&asked(3, 2, &left, false));
            assert!(refused.starts_with(expected), "{refused}");
        }
        // S3: with a possible loss, an election needs all three votes.
        assert!(asked(3, 2, &[(2, doubt()), (3, replica(5))], false).is_ok());
        assert!(asked(3, 2, &[(2, replica(5)), (3, foreign)], false).is_ok(), "it will never vote here");
    }

    #[test]
    fn refuses_ambiguous_choice() {
        let other = format!("{PRIMARY}:1-4:6").parse().unwrap();
        let parted =
            SurvivorFacts { position: Some(Position::of(&other, &CLUSTER, &GtidSet::new())), ..replica(5) };
        let starts = Some("its mysqld is still starting".to_owned());
        let silent = SurvivorFacts { position: None, unfit: starts, ..replica(5) };
        let torn = SurvivorFacts { incomplete: Some("the host lost power".to_owned()), ..replica(7) };
        let unfit = SurvivorFacts { unfit: Some("its applier has stopped".to_owned()), ..replica(7) };
        for (other, expected) in [
            (parted, "each of n4, n5 has transactions that another one lacks"),
            (silent, "the GTID set of n5 is unknown: its mysqld is still starting"),
            (unfit, "n5 has the most recent data, but cannot be the primary: its applier has stopped"),
        ] {
            let refused = describe(&asked(5, 4, &[(4, replica(5)), (5, other)], false));
            assert!(refused.starts_with(expected), "{refused}");
        }
        let alone = asked(5, 5, &[(5, torn)], true).unwrap();
        assert!(alone.losses.concat().contains("never add one of them with its old data"));
    }

    #[test]
    fn chooses_the_most_recent_node_when_all_may_lack_rows() {
        let torn = |has| SurvivorFacts {
            is_in_doubt: true,
            incomplete: Some("power loss".to_owned()),
            ..replica(has)
        };
        let plan = asked(3, 1, &[(1, torn(5)), (2, torn(7)), (3, torn(6))], false).unwrap();
        assert_eq!((plan.lost(), plan.keep), (Vec::new(), node(2)));
        let refused = describe(&asked(3, 2, &[(2, torn(7)), (3, replica(7))], true));
        assert!(refused.ends_with("choose n3 instead"), "{refused}");
    }

    #[test]
    fn a_later_marker_does_not_make_up_for_holes() {
        let mut holed = SurvivorFacts {
            is_in_doubt: true,
            has_holes: true,
            incomplete: Some("another data directory".to_owned()),
            ..replica(5)
        };
        holed.position.as_mut().unwrap().marker = 4;
        let left = [(2, holed), (3, replica(7))];
        assert_eq!(asked(3, 2, &left, false).unwrap().keep, node(3));
        assert!(asked(3, 2, &left, true).is_err());
    }

    #[test]
    fn spans() {
        let of = |seconds| span(Duration::from_secs(seconds));
        assert_eq!([of(40), of(720), of(10_800), of(200_000)], ["40 s", "12 min", "3 h", "2 days"]);
    }
}
