//! Applies the table of overlaps (`xenon_diagnosis::overlap`) before an operation begins.

use crate::agents::statuses;
use crate::{Agents, Answer, Failure, Outcome, Wait};
use std::collections::BTreeMap;
use std::time::Duration;
use xenon_api::{CLAIM_LIFETIME, Operation, Request};
use xenon_diagnosis::{Overlap, Work, overlap, work_in_progress};

/// The work in progress that matters to a new operation, as sentences.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Conflicts {
    /// The operation must not begin during this work.
    pub refusals: Vec<String>,
    /// The operator should know of this work.
    pub notes: Vec<String>,
}

impl Conflicts {
    /// Compares a new operation with the work in progress.
    pub fn of(operation: Operation, running: &[Work]) -> Self {
        let mut conflicts = Self::default();
        for work in running {
            match overlap(operation, work.operation) {
                Overlap::Allowed => {}
                Overlap::Noted(consequence) => conflicts.notes.push(format!("{}; {consequence}", work.text)),
                Overlap::Refused(reason) => conflicts.refusals.push(format!("{}; {reason}", work.text)),
            }
        }
        conflicts
    }

    /// Compares a new operation with the work that these answers show.
    pub fn among(operation: Operation, answers: &[Answer]) -> Self {
        Self::of(operation, &work_in_progress(&Vec::from_iter(statuses(answers))))
    }

    /// Compares an operation that holds the claim with the work that the agents drive.
    pub(crate) fn under_claim(operation: Operation, answers: &[Answer]) -> Self {
        let mut running = work_in_progress(&Vec::from_iter(statuses(answers)));
        running.retain(|work| work.claim.is_none());
        Self::of(operation, &running)
    }

    /// Reports the notes.
    ///
    /// # Errors
    /// The operation is refused.
    pub fn check(&self, agents: &impl Agents) -> Outcome {
        if let Some(refusal) = self.refusals.first() {
            return Err(not_begun(refusal));
        }
        self.notes.iter().for_each(|note| agents.advise(&format!("Note: {note}")));
        Ok(())
    }
}

pub(crate) fn not_begun(reason: &str) -> Failure {
    Failure::new(format!("not begun: {reason}"))
        .hint("repeat the command when that has ended; see xenoncli status")
}

/// Checks whether an operation may begin now, and reports what it may disturb.
///
/// # Errors
/// It must not overlap the work in progress.
pub async fn admit(agents: &impl Agents, operation: Operation) -> Outcome {
    conflicts(agents, operation).await.check(agents)
}

/// Applies [`admit`] to the operation that an operator's request begins, if there is one.
///
/// # Errors
/// That operation must not overlap the work in progress.
pub async fn admit_request(agents: &impl Agents, request: &Request) -> Outcome {
    match request.operation() {
        Some(operation) => admit(agents, operation).await,
        None => Ok(()),
    }
}

/// Returns the work in progress that matters to an operation.
pub async fn conflicts(agents: &impl Agents, operation: Operation) -> Conflicts {
    Conflicts::among(operation, &survey(agents, operation).await)
}

/// Fetches all statuses. A killed command leaves its claim behind, so this waits until each claim that would refuse the
/// operation has either expired or been renewed.
pub(crate) async fn survey(agents: &impl Agents, operation: Operation) -> Vec<Answer> {
    let wait = Wait::new(CLAIM_LIFETIME + Duration::from_secs(1));
    let mut first_seen = BTreeMap::new();
    loop {
        let answers = agents.cluster().await;
        let mut has_claim = false;
        let mut is_renewed = false;
        for status in statuses(&answers) {
            let Some(claim) = &status.claim else { continue };
            if matches!(overlap(operation, claim.operation), Overlap::Refused(_)) {
                has_claim = true;
                is_renewed |= *first_seen.entry((status.id.clone(), claim.id)).or_insert(claim.renewals)
                    != claim.renewals;
            }
        }
        if !has_claim || is_renewed || wait.is_over() {
            return answers;
        }
        wait.pause().await;
    }
}
