//! Lists the work in progress, and says which operations may overlap.

use crate::{NotReady, leader, not_ready, text};
use xenon_api::{Claim, Code, ImportPhase, JobKind, NodeStatus, Operation};

/// An operation that is in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Work {
    /// The kind of operation.
    pub operation: Operation,
    /// A sentence that describes it.
    pub text: String,
    /// The claim of the command that drives it. The agents drive all other work by themselves.
    pub claim: Option<Claim>,
}

impl Work {
    /// Describes the work of a running command.
    pub fn of_claim(claim: &Claim) -> Self {
        let text = format!("the {} of {} is in progress", claim.operation.name(), claim.by);
        Self { operation: claim.operation, text, claim: Some(claim.clone()) }
    }
}

/// Returns the work that these statuses show.
pub fn work_in_progress(statuses: &[&NodeStatus]) -> Vec<Work> {
    let mut all: Vec<Work> = Vec::new();
    for claim in statuses.iter().filter_map(|status| status.claim.as_deref()) {
        if all.iter().filter_map(|work| work.claim.as_ref()).all(|known| known.id != claim.id) {
            all.push(Work::of_claim(claim));
        }
    }
    let of_leader = leader(statuses.iter().copied()).map(|leader| leaders_work(leader, statuses));
    let of_nodes = statuses.iter().flat_map(|status| nodes_work(status));
    for (operation, text) in of_leader.into_iter().flatten().chain(of_nodes) {
        let work = Work { operation, text, claim: None };
        if !all.contains(&work) {
            all.push(work);
        }
    }
    all
}

fn leaders_work(leader: &NodeStatus, statuses: &[&NodeStatus]) -> Vec<(Operation, String)> {
    let mut work = Vec::from_iter(text::planned(leader).map(|text| (Operation::Switchover, text)));
    if let Some(sites) = leader.sites.as_ref().filter(|sites| sites.from.is_some()) {
        work.push((Operation::SiteMove, format!("the switchover to site {} is in progress", sites.active)));
    }
    for status in statuses {
        let reasons = not_ready(status, leader);
        let change = reasons.iter().find(|reason| matches!(reason, NotReady::Joining | NotReady::Leaving));
        work.extend(change.map(|reason| (Operation::MemberChange, format!("{} {reason}", status.id))));
    }
    work
}

fn nodes_work(status: &NodeStatus) -> Vec<(Operation, String)> {
    let mut work = Vec::new();
    if let Some(job) = status.job.as_ref().filter(|job| job.is_active()) {
        let operation = match job.kind {
            JobKind::Backup => Operation::Backup,
            JobKind::Restore => Operation::Restore,
            _ => Operation::Rebuild,
        };
        work.push((operation, format!("{} {}", status.id, NotReady::Busy(job.kind))));
    }
    if status.warns_of(&[Code::RotationPending]) {
        work.push((Operation::Rotation, "a rotation is not complete".to_owned()));
    }
    if let Some(import) = &status.import {
        let operation = match import.phase {
            ImportPhase::Reverting => Operation::Revert,
            _ => Operation::Import,
        };
        work.push((operation, format!("the import from {} is not finished", import.source)));
    }
    work
}

/// The verdict on an operation that begins while another one is in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Overlap {
    /// They do not interfere, or the agents order them.
    Allowed,
    /// The new operation begins, and the operator is told this possible consequence.
    Noted(&'static str),
    /// The new operation does not begin, for this reason.
    Refused(&'static str),
}

/// The table of overlaps. Only planned work is refused. Whatever can be the way out of a fault, or of the other
/// operation, is at most noted.
pub fn overlap(new: Operation, running: Operation) -> Overlap {
    use Operation::{
        Adoption, Backup, Import, MemberChange, Rebuild, Resize, Restore, Revert, Rolling, Rotation,
        ServerStop, SiteMove, Switchover, Upgrade,
    };
    match (new, running) {
        (Rolling | Upgrade | Adoption | Resize | SiteMove, Rolling | Upgrade | Adoption | Resize)
        | (Rolling | Upgrade | Adoption | Resize, SiteMove | ServerStop)
        | (Rolling | Upgrade, MemberChange | Rebuild | Restore) => {
            Overlap::Refused("both together could leave too few servers for commits")
        }
        (Rolling | Upgrade | Adoption | Resize | SiteMove, Revert) => {
            Overlap::Refused("the revert needs the present primary")
        }
        (Rolling | Upgrade | Adoption, Switchover) => {
            Overlap::Refused("the order of the restarts depends on the primary")
        }
        (Rolling | Upgrade, Backup) => Overlap::Refused("a restart would end the backup"),
        (Adoption, Import) | (Import, Adoption) => Overlap::Refused("both form the cluster"),
        (Upgrade, Import) => {
            Overlap::Noted("its source may be unable to follow a newer series, which ends the way back")
        }
        (
            MemberChange | Switchover | Rebuild | Backup | Restore | ServerStop | Revert,
            Rolling | Upgrade | Adoption,
        ) => Overlap::Noted("this can stop it, and it must then be repeated"),
        (MemberChange | Switchover | Restore | ServerStop | Revert, Resize | SiteMove) => {
            Overlap::Noted("this can delay it")
        }
        (Resize | MemberChange, Rotation) | (Rotation, Resize | MemberChange) => Overlap::Noted(
            "a new member needs both the old and the new secret, so run xenoncli rotate there too",
        ),
        _ => Overlap::Allowed,
    }
}
