//! The phases of a rebuild, as in `crates/agent/src/io/rebuild`.

use crate::mutants::Mutant;
use crate::mysqld::{Data, Process};
use crate::schedule::text::node_of;
use crate::world::World;
use crate::world::queue::{Event, MS, SECOND, Us};
use std::path::PathBuf;
use xenon_api::{BlockCause, BlockedRepair};
use xenon_node::{Input, PhaseEvent, PhaseOutcome, PhaseRequest, RebuildWork, SavedRebuild, admission};
use xenon_plan::HostError;
use xenon_plan::observation::ReceiverState;
use xenon_plan::rebuild::{Journal, SwapProgress};
use xenon_plan::retry::Failure;

/// The on-disk state of a rebuild: its journal, the copy and the old data directory.
#[derive(Default)]
pub(crate) struct RebuildFiles {
    journal: Option<Journal>,
    copy: Option<Data>,
    old: Option<Data>,
}

/// A copy of another server's data is being made.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Copying {
    at: usize,
    agent: u64,
    work: u64,
    donor: usize,
    /// The donor's mysqld process, which must survive the copy.
    process: u64,
    /// The number of transactions that must be committed first, because a MariaDB backup waits for pending commits.
    commits: Option<usize>,
}

impl RebuildFiles {
    pub(super) fn saved_rebuild(&self) -> Option<SavedRebuild> {
        let on_disk = match (&self.copy, &self.old) {
            (_, Some(_)) => SwapProgress::After,
            (Some(_), None) => SwapProgress::Before,
            (None, None) => SwapProgress::Unknown,
        };
        let journal = self.journal.clone()?;
        Some(SavedRebuild { journal, on_disk, old_data: self.old.as_ref().map(|_| PathBuf::from("/old")) })
    }
}

impl World {
    pub(super) fn work_on_rebuild(&mut self, at: usize, id: u64, work: RebuildWork, order: &PhaseRequest) {
        let can_save = !self.nodes[at].state_disk.fail && !self.nodes[at].state_disk.stall;
        let rebuild_files = &mut self.nodes[at].rebuild_files;
        let report = move |what| Input::Rebuild(Box::new(PhaseEvent { work: id, what }));
        let what = match work {
            RebuildWork::SaveJournal | RebuildWork::Abort => {
                if matches!(work, RebuildWork::Abort) {
                    rebuild_files.copy = None;
                }
                if can_save {
                    rebuild_files.journal = Some(order.journal.clone());
                }
                PhaseOutcome::JournalSaved(
                    can_save.then_some(()).ok_or_else(|| "the disk does not answer".into()),
                )
            }
            RebuildWork::Check(request) => {
                return self.start_procedure(at, |host| async move {
                    report(PhaseOutcome::Checked(Box::new(admission::admit(&host, *request).await)))
                });
            }
            RebuildWork::CheckBackup { .. } => PhaseOutcome::Checked(Box::new(Err(BlockedRepair::new(
                BlockCause::Other,
                "there is no backup",
                "make one",
            )))),
            RebuildWork::Copy { .. } => return self.begin_copy(at, id, order),
            RebuildWork::Verify => PhaseOutcome::Verified(match rebuild_files.copy {
                Some(_) => Ok(Some(PathBuf::from("/old"))),
                None => Err(Failure::Temporary("there is no copy".to_owned())),
            }),
            RebuildWork::CheckSwap(request) => {
                return self.start_procedure(at, |host| async move {
                    report(PhaseOutcome::SwapChecked(admission::admit_swap(&host, *request).await))
                });
            }
            RebuildWork::Swap => PhaseOutcome::Swapped(self.swap(at).map_err(HostError::from)),
            RebuildWork::VerifyServer => {
                PhaseOutcome::ServerVerified(self.settle(at, order).map_err(HostError::from))
            }
            RebuildWork::RollBack => PhaseOutcome::RolledBack(self.put_back(at).map_err(HostError::from)),
            RebuildWork::Clean => {
                rebuild_files.old = None;
                PhaseOutcome::Cleaned(Ok(None))
            }
        };
        let delay = self.rng.skewed(MS, 100 * MS);
        self.send_rebuild_outcome(at, id, delay, what);
    }

    fn send_rebuild_outcome(&mut self, at: usize, work: u64, delay: Us, what: PhaseOutcome) {
        self.send_input(at, delay, Input::Rebuild(Box::new(PhaseEvent { work, what })));
    }

    fn begin_copy(&mut self, at: usize, work: u64, order: &PhaseRequest) {
        self.nodes[at].rebuild_files.copy = None;
        let donor = order.journal.donor.as_ref().and_then(|donor| node_of(&donor.id));
        let agent = self.nodes[at].agent.as_ref().map(|agent| agent.number);
        let (Some(donor), Some(agent)) = (donor, agent) else { return };
        let process = self.nodes[donor].mysqld.number;
        let delay = self.rng.skewed(200 * MS, 8 * SECOND);
        self.enqueue(delay, Event::Copied(Copying { at, agent, work, donor, process, commits: None }));
    }

    /// Completes a copy. As with CLONE, it has the donor's data as of its end.
    pub(crate) fn on_copied(&mut self, copying: Copying) {
        let Copying { at, agent, work, donor, process, commits } = copying;
        if self.agent(at, agent).is_none() {
            return;
        }
        let server = &self.nodes[donor].mysqld;
        let wanted = commits.unwrap_or(server.binlog.len());
        if server.is_mariadb && server.committed < wanted && server.number == process {
            let copying = Copying { commits: Some(wanted), ..copying };
            return self.enqueue(SECOND / 2, Event::Copied(copying));
        }
        let is_open = !self.network.servers_cut(at, donor) && !self.network.servers_cut(donor, at);
        let copied = if server.answers() && server.number == process && is_open {
            let keeps = self.setup.mutant == Some(Mutant::CopyKeepsItsUuid);
            let uuid = if keeps { self.nodes[donor].mysqld.uuid } else { self.uuid_of_copy(at) };
            let dir = self.next_uuid();
            self.check_copied_table(donor);
            self.nodes[at].rebuild_files.copy = Some(self.nodes[donor].mysqld.copy(uuid, dir));
            Ok(())
        } else {
            Err(Failure::Temporary("the donor was lost".to_owned()))
        };
        self.send_rebuild_outcome(at, work, MS, PhaseOutcome::Copied(copied));
    }

    fn swap(&mut self, at: usize) -> Result<(), String> {
        let node = &mut self.nodes[at];
        if node.mysqld.process != Process::Down {
            return Err("mysqld runs".to_owned());
        }
        let copy = node.rebuild_files.copy.take().ok_or("there is no copy")?;
        let old = node.mysqld.swap(copy);
        let replaced = old.received();
        node.rebuild_files.old = Some(old);
        self.check_replaced_data(at, &replaced);
        self.log_event(at, "rebuild", || "has a copy in the place of its data".to_owned());
        Ok(())
    }

    fn put_back(&mut self, at: usize) -> Result<(), String> {
        let node = &mut self.nodes[at];
        if node.mysqld.process != Process::Down {
            return Err("mysqld runs".to_owned());
        }
        if let Some(old) = node.rebuild_files.old.take() {
            node.mysqld.swap(old);
        }
        Ok(())
    }

    /// Removes the copied replication source, and checks that the copy has the donor's transactions.
    fn settle(&mut self, at: usize, order: &PhaseRequest) -> Result<(), String> {
        let server = &mut self.nodes[at].mysqld;
        if !server.accepts_agent() {
            return Err("mysqld does not answer".to_owned());
        }
        let is_stalled = server.receiver == ReceiverState::Stopped && !server.applier;
        if is_stalled && server.retrieved.subtract(&server.executed).is_empty() {
            server.forget_source();
        }
        let wanted = order.journal.donor.as_ref().map(|donor| donor.executed.clone()).unwrap_or_default();
        let lacks = wanted.subtract(&self.visible_set(at, &self.nodes[at].mysqld.in_binlog));
        if lacks.is_empty() { Ok(()) } else { Err(format!("the copy lacks {lacks}")) }
    }
}
