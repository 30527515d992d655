//! Chooses the next step of `xenoncli repair`. A step that loses nothing comes before one that can.

use crate::{Cluster, Health, Remedy, State};
use xenon_api::{Choice, Command, Obstacle};

/// The most serious problem that has a remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Repair {
    /// The problem, as the status describes it.
    pub problem: String,
    /// The commands that only a person on the node's host can run. They risk nothing, so they come first.
    pub manual: Vec<Remedy>,
    /// The step that the agents can take.
    pub step: Option<RepairStep>,
    /// The reason why there is no step, if the cluster has no leader.
    pub obstacle: Option<Obstacle>,
}

/// A step that the agents can take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RepairStep {
    /// The command that the status recommends.
    Run(Remedy),
    /// C6, G4: forces a primary. The operator takes one of these choices, of which the first is the cheapest.
    Choose(Vec<Choice>),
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
            let (step, obstacle) = match self.step_without_primary(&health) {
                Ok(step) => (step, None),
                Err(obstacle) => (None, Some(obstacle)),
            };
            return Some(Repair { problem: health.text, manual, step, obstacle });
        }
        if let Some(remedy) = self.stalled_move() {
            let step = Some(RepairStep::Run(remedy));
            return Some(Repair { problem: health.text, manual, step, obstacle: None });
        }
        let problems = || health.findings.iter().filter(|finding| !finding.state.is_ok());
        for finding in problems() {
            if let Some(remedy) = finding.remedies.iter().find(|remedy| !is_manual(remedy)) {
                let step = Some(RepairStep::Run(remedy.clone()));
                return Some(Repair { problem: finding.to_string(), manual, step, obstacle: None });
            }
        }
        let is_headline = matches!(health.state, State::TwoWritable | State::NoCluster | State::NoAnswer);
        let problem = match problems().next() {
            Some(finding) if !is_headline => finding.to_string(),
            _ => health.text.clone(),
        };
        Some(Repair { problem, manual, step: None, obstacle: None })
    }

    fn step_without_primary(&self, health: &Health) -> Result<Option<RepairStep>, Obstacle> {
        // The other remedies, such as a rebuild, need a primary.
        let adds_a_server = |remedy: &&Remedy| {
            matches!(remedy.command, Command::StartServer | Command::Enable | Command::EndMaintenance { .. })
        };
        let has_quorum = self.own().is_some_and(|own| self.has_quorum(own));
        match health.remedy.as_ref().or_else(|| health.remedies().find(adds_a_server)) {
            Some(Remedy { command: Command::ForceMajority { .. }, .. }) => {}
            Some(remedy) => return Ok(Some(RepairStep::Run(remedy.clone()))),
            None if has_quorum && self.leader().is_some() => return Ok(None),
            None => {}
        }
        self.step_to_force().map(Some)
    }

    /// Returns the choices, or the step that removes the obstacle to them.
    fn step_to_force(&self) -> Result<RepairStep, Obstacle> {
        let run = |node, command| Ok(RepairStep::Run(Remedy::new(node, command)));
        let obstacle = match self.choices() {
            Ok(choices) => return Ok(RepairStep::Choose(choices)),
            Err(obstacle) => obstacle,
        };
        match &obstacle {
            Obstacle::Disabled(node) => run(node, Command::Enable),
            Obstacle::OnlyDelayed(node) => run(node, Command::EndDelay),
            Obstacle::CannotLead { node, .. } if self.maintenance(node.as_str()).is_some() => {
                run(node, Command::EndMaintenance { node: node.to_string() })
            }
            _ => Err(obstacle),
        }
    }
}

fn is_manual(remedy: &Remedy) -> bool {
    matches!(remedy.command, Command::StartAgent | Command::RestartAgent | Command::Unknown)
}
