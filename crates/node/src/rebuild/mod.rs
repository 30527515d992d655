//! W4: rebuilds of this node. The node decides on the phases; the agent does the work of one phase at a time and
//! reports back.
//!
//! Level-triggered like everything here: `Node::drive_rebuild` takes the phase and the work under way, and begins what
//! is next. Every phase is in the journal before it begins, so a killed agent continues
//! (`xenon_plan::rebuild::resume`).

pub(crate) mod auto;
pub(crate) mod backup;
mod calls;
pub(crate) mod donor;
mod follow;
mod job;
mod lock;
mod news;
pub(crate) mod others;
mod restore;
mod serves;
pub(crate) mod work;

pub use job::bytes;
pub(crate) use job::{Job, Progress};

use crate::Node;
use crate::action::Action;
use crate::context::server_context;
use job::{Attempt, START_TIMEOUT};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use work::Work;
use xenon_api::{EventKind, GivenCopy};
use xenon_election::{Event, NodeId, Replaced, State};
use xenon_plan::health::Verdict;
use xenon_plan::rebuild::{Ended, Journal, OnDisk, Phase, Resume};

/// A receiver that cannot go on is tried again every five seconds, and shows no error meanwhile.
const FLICKER_GRACE: Duration = Duration::from_secs(8);
/// A server that does not let the agent in with the donor's accounts is not waited for any longer.
const DENIED_TIMEOUT: Duration = Duration::from_secs(5);

/// Whoever starts mysqld (`mysql.monitor-disabled`) has so long to start it on the copy, before the agent does.
const OTHER_STARTER_TIMEOUT: Duration = Duration::from_secs(15);

/// What the node knows of rebuilds: of its own, and as the leader of others'.
pub(crate) struct Rebuild {
    pub(super) job: Option<Job>,
    /// As the leader: who holds the rebuild lock, and until when unless it is renewed.
    turn: Option<(NodeId, Instant)>,
    /// As the donor: the copy that is made from here, and until when it counts unless it is reported again.
    given: Option<(GivenCopy, Instant)>,
    pub(super) auto: auto::Auto,
    last_work: u64,
    /// Phases at which a test makes it wait, so that a failure strikes it there.
    pub(super) held_at: Vec<String>,
}

/// What an earlier agent has left of a rebuild.
#[derive(Debug, Clone)]
pub struct LeftRebuild {
    /// Its journal.
    pub journal: Journal,
    /// What the disk shows of the swap.
    pub on_disk: OnDisk,
    /// Where the old data is, or will be.
    pub old_data: Option<PathBuf>,
}

impl Rebuild {
    pub(crate) fn new() -> Self {
        Self {
            job: None,
            turn: None,
            given: None,
            auto: auto::Auto::default(),
            last_work: 0,
            held_at: Vec::new(),
        }
    }

    /// The phase under way.
    pub(crate) fn phase(&self) -> Option<Phase> {
        self.job.as_ref().filter(|job| job.is_active()).map(|job| job.journal.phase)
    }

    /// Begins a job. The last one's files may still be being removed from the same folder: the new job waits for that.
    fn begin(&mut self, mut job: Job) {
        job.work = self.job.take().and_then(|last| last.work);
        self.job = Some(job);
    }

    /// Nobody else may start mysqld meanwhile.
    pub(crate) fn holds_mysqld(&self) -> bool {
        self.changing().is_some_and(Phase::holds_mysqld)
    }

    /// The server's role waits meanwhile.
    pub(crate) fn holds_role(&self) -> bool {
        self.changing().is_some_and(Phase::holds_role)
    }

    /// The phase, unless this node goes on as it is until the others are well, which may take hours.
    fn changing(&self) -> Option<Phase> {
        self.phase().filter(|_| !self.job.as_ref().is_some_and(Job::waits_for_leave))
    }
}

impl Node {
    /// Continues, repeats or ends a rebuild that an earlier agent has left. Called at the start.
    pub(crate) fn take_up_rebuild(&mut self, left: LeftRebuild) {
        let LeftRebuild { mut journal, on_disk, old_data } = left;
        let resume = xenon_plan::rebuild::resume(&journal, on_disk);
        let phase = journal.phase;
        let what = match resume {
            Resume::Nothing if journal.ended.is_none() => {
                journal.ended = Some(Ended::Cancelled);
                format!(
                    "the {} that was interrupted at \"{phase}\" is over: the data folder holds other data now",
                    journal.word()
                )
            }
            Resume::Nothing => {
                let is_done = journal.ended == Some(Ended::Done);
                self.rebuild.job = Some(Job::new(self.now, journal, old_data));
                if !is_done {
                    self.end_copy();
                }
                return;
            }
            Resume::Restart => {
                journal.phase = Phase::Check;
                journal.last_error = format!("the agent ended at \"{phase}\"");
                format!(
                    "the {} that was interrupted at \"{phase}\" starts again; the old data is untouched",
                    journal.word()
                )
            }
            Resume::At(to) => {
                journal.phase = to;
                format!("the {} that was interrupted at \"{phase}\" continues with \"{to}\"", journal.word())
            }
        };
        self.out.log(EventKind::Job, what.clone());
        let mut job = Job::new(self.now, journal, old_data);
        job.line(what);
        self.rebuild.job = Some(job);
    }

    /// Called at the end of every turn.
    pub(crate) fn drive_rebuild(&mut self) {
        self.renew_lock();
        self.tell_donor();
        let now = self.now;
        let waits = self.note_journal_again(now);
        let Some(job) = self.rebuild.job.as_mut().filter(|job| job.is_active()) else {
            return self.consider_rebuild();
        };
        if waits {
            return;
        }
        if job.work.is_some() || job.again.is_some_and(|at| at > now) || self.pauses_here() {
            return;
        }
        let Some(job) = &mut self.rebuild.job else { return };
        job.again = None;
        match job.journal.phase {
            Phase::Check => self.check_for_rebuild(),
            Phase::Copy => self.copy_for_rebuild(),
            Phase::Verify => {
                self.work(Work::Verify);
            }
            Phase::Stop => self.stop_for_rebuild(),
            Phase::Swap => {
                self.work(Work::Swap);
            }
            Phase::Start => self.start_for_rebuild(),
            Phase::Follow => self.check_whether_it_follows(),
            Phase::Clean => {
                self.work(Work::Clean);
            }
            Phase::PutBack => self.put_back(),
        }
    }

    fn copy_for_rebuild(&mut self) {
        let own = self.server.observed().is_some() && self.server.health().verdict() == Verdict::Serving;
        // A server whose files were deleted cannot be trusted to read its own plugins, and is about to end.
        let own = own && !self.server.faults().folder.is_lost();
        self.work(Work::Copy { own });
    }

    /// A test makes the rebuild wait here.
    fn pauses_here(&mut self) -> bool {
        let Some(job) = &mut self.rebuild.job else { return false };
        let here = self.rebuild.held_at.iter().any(|word| word == job.journal.phase.word());
        if here && !job.pause_is_told {
            let line = format!("a test makes the rebuild wait at \"{}\"", job.journal.phase);
            job.line(line);
        }
        job.pause_is_told = here;
        here
    }

    /// W4: the copy is verified; from here on this node's own data is changed. V4: until the swap this node votes from
    /// its old files.
    fn stop_for_rebuild(&mut self) {
        if self.leads() {
            return self.attempt_failed("this node leads now, and a leader is never rebuilt", true);
        }
        if self.core.state() == State::Candidate || self.crash_recovery.is_cutting() {
            return;
        }
        // Of a server that does not answer nothing is known.
        if self.server.observed().is_some() && self.is_needless() {
            return;
        }
        let Some(journal) = self.rebuild.job.as_ref().map(|job| &job.journal) else { return };
        // A restore onto a fresh node gives up nothing, and may have no cluster yet.
        let asks = if journal.backup.is_some() { self.is_counted_on(journal) } else { !journal.force };
        let Some(job) = &mut self.rebuild.job else { return };
        job.may_stop |= !asks;
        // Also where mysqld has died meanwhile: what is on its disk may be the last copy all the same.
        if job.waits_for_leave() {
            let order = Box::new(self.check_order(None, false, true));
            return self.work(Work::MayStop(order));
        }
        if self.end_mysqld_for_rebuild() {
            return;
        }
        // W3: as it is known now that its server has ended.
        let errant = self.core.record().errant.clone();
        if let Some(job) = &mut self.rebuild.job {
            job.journal.errant = errant;
        }
        let donor = self.donor_name();
        let is_told =
            self.rebuild.job.as_mut().is_some_and(|job| std::mem::replace(&mut job.core_is_told, true));
        if !is_told {
            let reason = format!("its data was replaced by a copy of {donor}'s");
            self.step(Event::DataReplaced { by: Replaced::Copied, reason });
            if self.is_saving() {
                // Called again when it is on disk.
                return;
            }
        }
        let record = self.core.record();
        // S3: nothing is changed in the folder before the possible loss is on disk.
        let told = record.possible_loss.is_some() || record.term == 0 || record.config.is_none();
        if !self.core.is_saved() || !told {
            return self
                .attempt_failed("the agent's record could not be saved, so the data stays as it is", true);
        }
        self.server.forget_logs(&mut self.out);
        self.enter(
            Phase::Swap,
            format!("S8  mysqld is down: the old data is moved aside, the copy of {donor} takes its place"),
        );
    }

    /// Kills mysqld for a rebuild; says whether it may still be there.
    fn end_mysqld_for_rebuild(&mut self) -> bool {
        let Some(job) = &mut self.rebuild.job else { return true };
        if self.server.mysqld().is_some() {
            if job.killed.is_none_or(|at| self.now.duration_since(at) > Duration::from_secs(1)) {
                job.killed = Some(self.now);
                self.server.kill_mysqld(&server_context!(self), &mut self.out, "a rebuild replaces its data");
            }
            return true;
        }
        if self.server.observed().is_some() {
            self.attempt_failed(
                "mysqld answers, but its process is not known to the agent, so the agent cannot stop it",
                true,
            );
            return true;
        }
        self.server.is_in_transit()
    }

    fn start_for_rebuild(&mut self) {
        let Some(job) = &mut self.rebuild.job else { return };
        match job.attempt.clone() {
            Attempt::NotYet => {
                job.attempt = Attempt::Begun(self.now);
                self.server.reset_restarts();
                if self.server.mysqld().is_none()
                    && !self.server.is_in_transit()
                    && !self.config.mysql.monitor_disabled
                {
                    self.server.start_mysqld(&server_context!(self), &mut self.out);
                }
            }
            Attempt::Failed(why) => {
                let why = format!("mysqld does not start on the copy: {why}");
                self.enter_put_back(&why);
            }
            Attempt::Begun(at) => {
                let serves =
                    self.server.observed().is_some() && self.server.health().verdict() == Verdict::Serving;
                if serves {
                    return self.work(Work::Settle);
                }
                let is_down = self.server.mysqld().is_none()
                    && self.server.observed().is_none()
                    && !self.server.is_in_transit();
                if is_down
                    && self.config.mysql.monitor_disabled
                    && self.now.duration_since(at) > OTHER_STARTER_TIMEOUT
                    && self.agent.has_program
                {
                    // Nobody else does. Two servers that start at once would wait for each other's locks; and in a
                    // container without the program only the other one can.
                    return self.server.start_mysqld(&server_context!(self), &mut self.out);
                }
                let denied = self.server.observe_error().contains("access denied");
                if denied && self.now.duration_since(at) > DENIED_TIMEOUT {
                    let why = format!(
                        "the copy has the donor's accounts, and this agent's account is not among them: {}",
                        self.server.observe_error()
                    );
                    return self.enter_put_back(&why);
                }
                if self.now.duration_since(at) > START_TIMEOUT {
                    self.enter_put_back("mysqld does not answer on the copy");
                }
            }
        }
    }

    fn put_back(&mut self) {
        if self.end_mysqld_for_rebuild() {
            return;
        }
        self.server.forget_logs(&mut self.out);
        self.work(Work::PutBack);
    }

    fn enter_put_back(&mut self, why: &str) {
        if let Some(job) = &mut self.rebuild.job {
            why.clone_into(&mut job.journal.last_error);
        }
        self.enter(Phase::PutBack, format!("{why}; the old data is put back"));
    }

    /// mysqld has ended, or could not be started at all.
    pub(crate) fn copy_did_not_start(&mut self, why: &str) {
        if let Some(job) = self.rebuild.job.as_mut().filter(|job| job.is_active())
            && job.journal.phase == Phase::Start
            && matches!(job.attempt, Attempt::Begun(_))
        {
            job.attempt = Attempt::Failed(why.to_owned());
        }
    }

    fn donor_name(&self) -> String {
        let donor = self.rebuild.job.as_ref().and_then(|job| job.journal.donor.as_ref());
        donor.map(|donor| donor.id.clone()).unwrap_or_default()
    }

    /// The next phase; the journal has it before anything is done for it.
    pub(crate) fn enter(&mut self, phase: Phase, line: String) {
        let Some(job) = &mut self.rebuild.job else { return };
        job.journal.phase = phase;
        job.attempt = Attempt::NotYet;
        (job.killed, job.may_stop, job.applied, job.core_is_told) = (None, false, None, false);
        job.line(line.clone());
        self.out.log(EventKind::Job, line);
        self.note_journal();
    }

    /// This attempt has failed: the next one begins after a pause, or the rebuild is given up.
    pub(crate) fn attempt_failed(&mut self, why: &str, may_repeat: bool) {
        let Some(job) = &mut self.rebuild.job else { return };
        let text = job.fail(self.now, why, may_repeat);
        job.line(text.clone());
        self.out.log(EventKind::Warning, text);
        self.release_lock_if_over();
        // Not only before the next try: its room may be what this node's own server lacks.
        self.end_copy();
    }

    /// Writes the journal; what follows waits for it, since a journal under way is work.
    pub(crate) fn note_journal(&mut self) {
        self.work(Work::Note);
    }

    /// Begins a piece of work; one at a time.
    pub(crate) fn work(&mut self, work: Work) {
        self.rebuild.last_work += 1;
        let id = self.rebuild.last_work;
        let order = Box::new(self.copy_order());
        self.out.act(Action::Rebuild { id, work, order });
        if let Some(job) = &mut self.rebuild.job {
            job.work = Some(id);
        }
    }
}

/// A journal for a rebuild that begins.
pub(crate) fn journal_of(started_unix_ms: u64, by: String, reason: String, automatic: bool) -> Journal {
    Journal { by, reason, automatic, started_unix_ms, ..Journal::default() }
}
