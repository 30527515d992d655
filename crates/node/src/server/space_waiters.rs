//! L6: wakes replication threads that wait for disk space. Such a thread sleeps for a full minute even if space is
//! freed, and STOP REPLICA waits for it (seen on 9.7.4).
//!
//! This cannot be a plan step: a thread that sleeps on the relay log blocks observations, and planning needs one.
//! Waking starts nothing, so it is safe in every role.

use crate::Out;
use std::time::{Duration, Instant};
use xenon_api::EventKind;
use xenon_plan::SqlError;
use xenon_plan::disk::{Disk, DiskReport};

/// The interval between attempts. Each costs one cheap query.
const WAKE_INTERVAL: Duration = Duration::from_millis(500);
/// Attempts end after this many in a row find no sleeping thread. A write that failed just before space was freed goes
/// to sleep slightly later.
const EMPTY_CHECKS_MAX: u32 = 4;

/// Tracks whether a replication thread may be waiting for disk space.
#[derive(Debug, Default)]
pub(crate) struct SpaceWaiters {
    /// A disk has been full since the last series of attempts ended.
    was_full: bool,
    /// The latest disk report shows free space. Waking a thread is useless until then.
    has_free_space: bool,
    empty_checks: u32,
    query_pending: bool,
    asked_at: Option<Instant>,
}

impl SpaceWaiters {
    /// One unconfirmed report is enough, because a thread sleeps at its first failed write.
    pub(super) fn on_report(&mut self, report: &DiskReport) {
        if report.is_full() {
            self.was_full = true;
            self.empty_checks = 0;
        }
    }

    /// Returns whether to wake the threads now. If so, the attempt counts as started.
    pub(super) fn may_be_woken(&mut self, now: Instant, disk: &Disk) -> bool {
        self.has_free_space = disk.is_responsive();
        let is_due = self.asked_at.is_none_or(|at| now - at >= WAKE_INTERVAL);
        if !self.wants_attempt() || !is_due {
            return false;
        }
        self.query_pending = true;
        self.asked_at = Some(now);
        true
    }

    fn wants_attempt(&self) -> bool {
        self.was_full && self.has_free_space && !self.query_pending
    }

    fn on_answer(&mut self, woken: Option<usize>) {
        self.query_pending = false;
        match woken {
            Some(0) => self.empty_checks += 1,
            _ => self.empty_checks = 0,
        }
        if self.empty_checks >= EMPTY_CHECKS_MAX {
            self.was_full = false;
        }
    }

    pub(super) fn wake_at(&self) -> Option<Instant> {
        if !self.wants_attempt() {
            return None;
        }
        self.asked_at.map(|at| at + WAKE_INTERVAL)
    }

    pub(super) fn on_woken(&mut self, out: &mut Out, result: Result<usize, SqlError>) {
        let woken = match result {
            Ok(woken) => Some(woken),
            // Without the performance schema, the threads are left to wake by themselves.
            Err(error) if error.code().is_some() => Some(0),
            Err(_) => None,
        };
        self.on_answer(woken);
        if let Some(woken @ 1..) = woken {
            let text = format!(
                "restarting {woken} replication thread(s) that waited for disk space, which is available again"
            );
            out.log(EventKind::Mysqld, text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_plan::disk::WriteResult;

    #[test]
    fn wakes_threads_once_space_is_free() {
        let report = |written| DiskReport { written, free_bytes: None, total_bytes: 0, read_only: false };
        let mut space_waiters = SpaceWaiters::default();
        let begin = Instant::now();
        let at = |ms: u64| begin + Duration::from_millis(ms);
        assert!(!space_waiters.may_be_woken(at(0), &Disk::Healthy), "never full");
        space_waiters.on_report(&report(WriteResult::NoSpace));
        assert!(!space_waiters.may_be_woken(at(1), &Disk::Full), "what they write would fail");
        space_waiters.on_report(&report(WriteResult::Done));
        assert!(space_waiters.may_be_woken(at(2), &Disk::Healthy));
        assert!(!space_waiters.may_be_woken(at(900), &Disk::Healthy), "one try at a time");
        space_waiters.on_answer(Some(2));
        assert_eq!(space_waiters.wake_at(), Some(at(502)));
        for round in 2..=5 {
            assert!(space_waiters.may_be_woken(at(round * 1000), &Disk::Healthy), "{round}");
            space_waiters.on_answer(Some(0));
        }
        assert!(!space_waiters.may_be_woken(at(9000), &Disk::Healthy), "nobody sleeps");
        assert_eq!(space_waiters.wake_at(), None);
    }
}
