//! What the loop publishes at every turn, so that health checks are answered without asking the node.
//!
//! A view says when it was taken and until when the lease holds; whoever answers from it compares both with the clock.
//! So an agent that was stopped, or whose loop waits for a disk, never goes on saying that its node may be written to.

use std::time::{Duration, Instant};
use xenon_node::{Check, Checks};

/// A view may be at least so old: a busy machine delays a turn of the loop.
pub(super) const MAX_AGE_LEAST: Duration = Duration::from_millis(500);
/// A replica's lag counts as known for so long after the observation that showed it: observations come once a second.
const OBSERVATION_GRACE: Duration = Duration::from_secs(2);

/// One node at one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct View {
    pub(super) at: Instant,
    pub(super) state: &'static str,
    /// L1: when leadership ends unless it is confirmed before. `None`: nothing ends it (T4, or no majority is without
    /// this node).
    pub(super) lease_until: Option<Instant>,
    /// It leads and its server is open for writes, as far as that is no matter of time.
    pub(super) primary: Check,
    /// Its server answers, or it is a witness, which has none.
    pub(super) server: Check,
    /// It serves reads of replicated data.
    pub(super) replica: Check,
    /// When its lag was known last, and what it was.
    pub(super) lag: Option<(Instant, Duration)>,
    /// It is a witness: it has no server, and none is missed.
    pub(super) witness: bool,
    /// It belongs to a cluster and knows who leads it.
    pub(super) joined: Check,
    /// The replicas can take more writes.
    pub(super) headroom: Check,
}

/// What outlives one view.
#[derive(Debug, Default)]
pub(crate) struct Known {
    lag: Option<(Instant, Duration)>,
}

impl Known {
    /// One that is not known now was known before, for as long as the server replicates from somebody.
    fn lag(&mut self, checks: &Checks) -> Option<(Instant, Duration)> {
        self.lag = if checks.replicates { checks.lag.or(self.lag) } else { None };
        self.lag
    }
}

impl View {
    pub(super) fn of(checks: &Checks, witness: bool, known: &mut Known, at: Instant) -> View {
        View {
            at,
            state: checks.state,
            lease_until: checks.lease_until,
            primary: checks.primary,
            server: checks.server,
            replica: checks.replica,
            lag: known.lag(checks),
            witness,
            joined: checks.joined,
            headroom: checks.headroom,
        }
    }

    /// Before the loop has said anything.
    pub(super) fn unknown(at: Instant) -> View {
        const WHY: &str = "the agent is starting";
        View {
            at,
            state: "STARTING",
            lease_until: None,
            primary: Err(WHY),
            server: Err(WHY),
            replica: Err(WHY),
            lag: None,
            witness: false,
            joined: Err(WHY),
            headroom: Err(WHY),
        }
    }

    fn fresh(&self, now: Instant, max_age: Duration) -> Check {
        if now.saturating_duration_since(self.at) > max_age {
            return Err("the agent has not updated its state for too long");
        }
        Ok(())
    }

    pub(super) fn is_primary(&self, now: Instant, max_age: Duration) -> Check {
        self.fresh(now, max_age)?;
        self.primary?;
        match self.lease_until {
            Some(until) if now >= until => Err("its lease as the leader has expired"),
            _ => Ok(()),
        }
    }

    /// A lag that is not known any more grows with the time since.
    pub(super) fn lag(&self, now: Instant) -> Option<Duration> {
        let (at, lag) = self.lag?;
        Some(lag + now.saturating_duration_since(at).saturating_sub(OBSERVATION_GRACE))
    }

    pub(super) fn is_replica(&self, now: Instant, max_age: Duration, most: Option<Duration>) -> Check {
        self.fresh(now, max_age)?;
        self.replica?;
        match (most, self.lag(now)) {
            (None, _) => Ok(()),
            (Some(most), Some(lag)) if lag <= most => Ok(()),
            (Some(_), Some(_)) => Err("it lags more than that"),
            (Some(_), None) => Err("its lag is not known"),
        }
    }

    pub(super) fn has_headroom(&self, now: Instant, max_age: Duration) -> Check {
        self.fresh(now, max_age)?;
        self.headroom
    }

    /// The agent lives and its mysqld answers.
    pub(super) fn is_healthy(&self, now: Instant, max_age: Duration) -> Check {
        self.fresh(now, max_age)?;
        self.server
    }

    /// It does what it is there for.
    pub(super) fn is_ready(&self, now: Instant, max_age: Duration) -> Check {
        self.is_healthy(now, max_age)?;
        self.joined?;
        if self.witness || self.is_primary(now, max_age).is_ok() {
            return Ok(());
        }
        self.is_replica(now, max_age, None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AGE: Duration = Duration::from_millis(800);

    fn view(at: Instant) -> View {
        View {
            state: "LEADER",
            primary: Ok(()),
            server: Ok(()),
            joined: Ok(()),
            lease_until: Some(at + Duration::from_millis(600)),
            ..View::unknown(at)
        }
    }

    #[test]
    fn a_lease_ends_by_the_clock_whoever_publishes() {
        let at = Instant::now();
        let ms = |ms| at + Duration::from_millis(ms);
        let view = view(at);
        assert_eq!(view.is_primary(ms(599), AGE), Ok(()));
        assert_eq!(view.is_primary(ms(600), AGE), Err("its lease as the leader has expired"));
        // Nothing ends it but silence of the loop.
        let view = View { lease_until: None, ..view };
        assert_eq!(view.is_primary(ms(800), AGE), Ok(()));
        assert!(view.is_primary(ms(801), AGE).is_err());
        assert!(view.is_healthy(ms(801), AGE).is_err());
        assert!(view.is_ready(ms(801), AGE).is_err());
        let view = View { primary: Err("its server is read-only"), ..view };
        assert_eq!(view.is_primary(ms(1), AGE), Err("its server is read-only"));
    }

    #[test]
    fn a_lag_that_is_not_known_any_more_grows() {
        let at = Instant::now();
        let secs = Duration::from_secs;
        let replica = View { replica: Ok(()), lag: Some((at, secs(1))), ..View::unknown(at) };
        let is_replica = |after: u64, most| {
            let now = at + secs(after);
            View { at: now, ..replica }.is_replica(now, AGE, most)
        };
        assert!(is_replica(2, Some(secs(1))).is_ok());
        assert_eq!(is_replica(3, Some(secs(1))), Err("it lags more than that"));
        assert!(is_replica(11, Some(secs(10))).is_ok());
        assert!(is_replica(12, Some(secs(10))).is_err());
        assert!(is_replica(100, None).is_ok(), "without a bound any lag will do");
        let unknown = View { lag: None, ..replica };
        assert_eq!(unknown.is_replica(at, AGE, Some(secs(9))), Err("its lag is not known"));
        assert!(unknown.is_ready(at, AGE).is_err());
    }
}
