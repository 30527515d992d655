//! Elections that cannot succeed although a majority answers, and the command that resolves each (I8).

use crate::cluster::received;
use crate::no_primary::advice_on;
use crate::{Cluster, NoPrimary, Remedy};
use xenon_api::{Code, Command, MemberReplies, NodeStatus, Obstacle, Outage, Survivors};

/// No risky command is proposed for a shorter outage: positions still change, and an election may be under way.
const DECISION_AFTER_MS: u64 = 5_000;

impl Cluster<'_> {
    /// Returns why no leader can be elected; `None` while an election may still succeed.
    pub(crate) fn deadlock(&self) -> Option<NoPrimary> {
        // An agent that still hears a leader has no facts.
        let all_report = self.statuses().all(|status| status.election.is_some() || self.is_foreign(status));
        let replies = if all_report { self.member_replies().ok() } else { None };
        let survivors = replies.as_ref().map(MemberReplies::survivors);
        let decision = || match &survivors {
            Some(survivors) => self.decision(survivors),
            None => self.decision_without_facts(),
        };
        self.paused_election(survivors.as_ref()).or_else(decision).or_else(|| self.unfit_servers())
    }

    /// Without a leader, `resume` lets only one node campaign (T4), so it should run on a node that can win.
    fn paused_election(&self, survivors: Option<&Survivors>) -> Option<NoPrimary> {
        let best = survivors.and_then(|survivors| survivors.best(None));
        let paused = self.statuses().filter(|status| status.unfit_code == Some(Code::Paused));
        let node = &paused.min_by_key(|status| Some(&status.id) != best)?.id;
        let place = if node.as_str() == self.local { String::new() } else { format!(" on {node}") };
        let text =
            format!("the cluster is paused, so nobody is elected; end the pause{place}: {}", Command::Resume);
        Some(NoPrimary::because(text).with(Remedy::new(node, Command::Resume)))
    }

    fn decision(&self, survivors: &Survivors) -> Option<NoPrimary> {
        // Starting a server or enabling a node risks nothing, and those nodes' findings ask for it.
        let all_take_part = survivors.facts.values().all(|facts| {
            !facts.is_disabled && (facts.position.is_some() || facts.is_witness || facts.cluster.is_none())
        });
        if !all_take_part || survivors.can_elect() || Outage::of(self.statuses())?.for_ms < DECISION_AFTER_MS
        {
            return None;
        }
        let choice = match self.choices().map(|choices| choices.into_iter().next()) {
            Ok(Some(choice)) if !choice.is_last_resort => choice,
            Ok(_) => return Some(self.last_resort(survivors)),
            Err(obstacle) => return self.blocked(&obstacle),
        };
        let node = &choice.plan.keep;
        let (facts, status) = (survivors.facts.get(node)?, self.status(node.as_str())?);
        if !status.errant.is_empty()
            && facts.incomplete.is_none()
            && facts.repair.is_none()
            && facts.delay_s.is_none()
            && survivors.would_win(node)
        {
            return Some(lead_with_errant(status));
        }
        let blank: Vec<String> = survivors.blank_voters().iter().map(ToString::to_string).collect();
        let lost_volumes = format!(
            "{} started without a record, as after the loss of a volume, and may have had transactions that {node} lacks",
            blank.join(" and ")
        );
        let cause = if facts.incomplete.is_some() && facts.unfit.is_none() {
            "every node with the most recent transactions may lack rows"
        } else if facts.repair.is_some() {
            "the data of the most recent node conflicts with its logs and needs a repair, which can skip acknowledged changes"
        } else if survivors.too_many_lost_data() {
            "too many voters have lost their data, so acknowledged transactions may be gone"
        } else if !blank.is_empty() {
            &lost_volumes
        } else if survivors.facts.values().any(|facts| facts.is_in_doubt) {
            "too many voters may have lost what they acknowledged"
        } else {
            "no node that may lead gets enough votes"
        };
        let silent: Vec<&str> =
            self.nodes.iter().filter(|node| node.status.is_err()).map(|node| node.id).collect();
        let advice = match silent.is_empty() {
            true => "Continue with the best node".to_owned(),
            false => format!(
                "Bring back {}. Only if that is impossible, continue with the best remaining node",
                silent.join(", ")
            ),
        };
        let command = Command::ForceMajority { node: node.to_string() };
        let text =
            format!("{cause}. {advice}: {command} (--dry-run in place of --confirm shows what may be lost)");
        Some(NoPrimary::because(text).with(Remedy::new(node, command)))
    }

    /// Every choice gives up data that a survivor has, so the status recommends none of them.
    fn last_resort(&self, survivors: &Survivors) -> NoPrimary {
        let best = survivors.best(None).and_then(|node| Some((node, survivors.facts.get(node)?.fault()?)));
        let cause = match best {
            Some((node, why)) => format!("{node} has the most recent data, and may not lead: {why}"),
            None => "the data of the nodes has diverged".to_owned(),
        };
        NoPrimary::because(format!("{cause}; for the choices: xenoncli repair --dry-run"))
    }

    /// Explains why no primary can be forced, if the nodes' findings do not.
    fn blocked(&self, obstacle: &Obstacle) -> Option<NoPrimary> {
        match obstacle {
            Obstacle::OnlyDelayed(node) => {
                Some(NoPrimary::because(advice_on(obstacle)).with(Remedy::new(node, Command::EndDelay)))
            }
            Obstacle::CannotLead { node, why } => self.unfit_servers().or_else(|| {
                let text = format!("{node} has the most recent data, and may not lead: {why}");
                Some(NoPrimary::because(text))
            }),
            Obstacle::WrongSecret(_) => Some(NoPrimary::because(advice_on(obstacle))),
            Obstacle::Diverged(_) => self.unfit_servers().or_else(|| {
                Some(NoPrimary::because(
                    "the data of the nodes has diverged, and no node with recent data may lead",
                ))
            }),
            _ => None,
        }
    }

    fn decision_without_facts(&self) -> Option<NoPrimary> {
        let invalid = || self.statuses().filter(|status| status.mysql.alive && !status.errant.is_empty());
        let has_all = |one: &&NodeStatus| {
            invalid().all(|other| received(one).contains_set(&received(other).subtract(&other.errant)))
        };
        invalid().find(has_all).filter(|_| self.all_are_unfit()).map(lead_with_errant)
    }

    fn unfit_servers(&self) -> Option<NoPrimary> {
        let alive = || self.statuses().filter(|status| status.mysql.alive);
        if !self.all_are_unfit() || alive().next().is_none() {
            return None;
        }
        Some(NoPrimary::because(match alive().all(|status| status.warns_of(&[Code::ApplierStopped])) {
            true => {
                "no node may lead, because every applier has stopped on an error (see below) that no command \
                 can repair. Bring back the old primary, or correct the \
                     cause on one node, with sql_log_bin=0, and do not skip the transaction (docs/repair/node.md)"
            }
            false => "no node may lead; the reasons and remedies are below",
        }))
    }

    fn all_are_unfit(&self) -> bool {
        self.statuses().all(|status| status.unfit.is_some())
    }
}

fn lead_with_errant(best: &NodeStatus) -> NoPrimary {
    let text = format!(
        "no node that answers may lead. Bring the missing nodes back. If they are lost for good, let \
         {} lead: xenoncli repair (its {} errant transaction(s) become the cluster's). Then \
         remove the lost nodes (xenoncli cluster remove); the others are rebuilt from it",
        best.id,
        best.errant.counted()
    );
    NoPrimary::because(text).with(Remedy::new(&best.id, Command::LeadWithErrant))
}
