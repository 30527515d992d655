//! Chooses the next step of `xenoncli repair`. A step that loses nothing comes before one that can.

use crate::{Cluster, Health, Remedy, State};
use xenon_api::Command;

/// The most serious problem that has a remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Repair {
    /// The problem, as the status describes it.
    pub problem: String,
    /// The commands that only a person on the node's host can run. They risk nothing, so they come first.
    pub manual: Vec<Remedy>,
    /// The step that the agents can take.
    pub step: Option<RepairStep>,
}

/// A step that the agents can take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RepairStep {
    /// The command that the status recommends.
    Run(Remedy),
    /// C6: forces a primary. The agents choose the node, or refuse if an election can succeed.
    ForcePrimary,
}

impl Cluster<'_> {
    /// Returns what to repair next; `None` if nothing needs attention.
    pub fn repair(&self) -> Option<Repair> {
        let health = self.health();
        if health.ok {
            return None;
        }
        let manual = health.remedies().filter(|remedy| is_manual(remedy)).cloned().collect();
        if health.state == State::NoPrimary {
            return Some(Repair { step: self.step_without_primary(&health), problem: health.text, manual });
        }
        let problems = || health.findings.iter().filter(|finding| !finding.state.is_ok());
        for finding in problems() {
            if let Some(remedy) = finding.remedies.iter().find(|remedy| !is_manual(remedy)) {
                return Some(Repair { problem: finding.to_string(), manual, step: Some(step_of(remedy)) });
            }
        }
        let is_headline = matches!(health.state, State::TwoWritable | State::NoCluster | State::NoAnswer);
        let problem = match problems().next() {
            Some(finding) if !is_headline => finding.to_string(),
            _ => health.text.clone(),
        };
        Some(Repair { problem, manual, step: None })
    }

    fn step_without_primary(&self, health: &Health) -> Option<RepairStep> {
        if let Some(remedy) = &health.remedy {
            return Some(step_of(remedy));
        }
        let own = self.own()?;
        if !self.has_quorum(own) {
            // The survivors cannot be compared while one of their servers is down.
            if let Some(start) = health.remedies().find(|remedy| remedy.command == Command::StartServer) {
                return Some(step_of(start));
            }
            return Some(match self.promotable_site() {
                Some(site) => {
                    RepairStep::Run(Remedy::new(&own.id, Command::PromoteSite { site: site.clone() }))
                }
                None => RepairStep::ForcePrimary,
            });
        }
        // The other remedies, such as a rebuild, need a primary.
        let adds_a_voter = |remedy: &&Remedy| {
            matches!(remedy.command, Command::StartServer | Command::Enable | Command::EndMaintenance { .. })
        };
        match health.remedies().find(adds_a_voter) {
            Some(remedy) => Some(step_of(remedy)),
            None if self.leader().is_none() => Some(RepairStep::ForcePrimary),
            None => None,
        }
    }
}

fn is_manual(remedy: &Remedy) -> bool {
    matches!(remedy.command, Command::StartAgent | Command::RestartAgent | Command::Unknown)
}

fn step_of(remedy: &Remedy) -> RepairStep {
    match remedy.command {
        Command::ForceMajority { .. } => RepairStep::ForcePrimary,
        _ => RepairStep::Run(remedy.clone()),
    }
}
