//! The schedule for repeated announcements of a service address.

use std::time::{Duration, Instant};

/// Offsets from the first announcement. Frames get lost, switches learn late, and a host may have asked the old holder
/// in between.
const REPEAT_DELAYS: [Duration; 6] = [
    Duration::from_millis(20),
    Duration::from_millis(100),
    Duration::from_millis(300),
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
];
/// The minimum time between replies to a conflicting claim (RFC 5227 requires a rate limit).
const DEFENCE_INTERVAL: Duration = Duration::from_secs(1);

/// The announcements that are left.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    began: Option<Instant>,
    done: usize,
    defended: Option<Instant>,
}

impl Schedule {
    /// Starts the schedule after the first announcement.
    pub(crate) fn begin(&mut self, now: Instant) {
        (self.began, self.done) = (Some(now), 0);
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        Some(self.began? + *REPEAT_DELAYS.get(self.done)?)
    }

    /// Whether an announcement is due. Missed announcements are merged into one.
    pub(crate) fn take_due(&mut self, now: Instant) -> bool {
        let mut due = false;
        while self.next().is_some_and(|at| at <= now) {
            self.done += 1;
            due = true;
        }
        due
    }

    /// Returns whether to answer another host's claim now.
    pub(crate) fn should_defend(&mut self, now: Instant) -> bool {
        let may = self.defended.is_none_or(|at| now.duration_since(at) >= DEFENCE_INTERVAL);
        if may {
            self.defended = Some(now);
        }
        may
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announcements_repeat_and_then_stop() {
        let begin = Instant::now();
        let mut schedule = Schedule::default();
        assert_eq!((schedule.next(), schedule.take_due(begin)), (None, false));
        schedule.begin(begin);
        assert!(!schedule.take_due(begin + Duration::from_millis(19)));
        assert!(schedule.take_due(begin + Duration::from_millis(20)));
        assert!(!schedule.take_due(begin + Duration::from_millis(50)));
        assert!(schedule.take_due(begin + Duration::from_millis(1500)), "three were missed: one");
        assert_eq!(schedule.next(), Some(begin + Duration::from_secs(2)));
        assert!(schedule.take_due(begin + Duration::from_secs(60)));
        assert_eq!(schedule.next(), None);
    }

    #[test]
    fn defence_is_rate_limited() {
        let begin = Instant::now();
        let mut schedule = Schedule::default();
        assert!(schedule.should_defend(begin));
        assert!(!schedule.should_defend(begin + Duration::from_millis(900)));
        assert!(schedule.should_defend(begin + Duration::from_secs(1)));
    }
}
