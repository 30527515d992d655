//! The core's timers on the monotonic clock (protocol.md section 11).

use crate::rng::Rng;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};
use xenon_config::Timers;
use xenon_election::{Delay, Term, Timer};

/// How long a planned handover may take before it is undone. Closing writes has its own, shorter bound.
pub(crate) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);
/// T1: short, since an operator's change of the config is refused until then.
const CLIENTS_FIRST_DELAY: Duration = Duration::from_millis(25);
/// Heartbeat rounds whose sending time is kept: more than fit into a lease.
const ROUNDS_MAX: usize = 64;

/// Armed timers, and when heartbeat rounds were sent.
pub(crate) struct Clock {
    times: Timers,
    armed: BTreeMap<Timer, Instant>,
    rounds: VecDeque<(Term, u64, Instant)>,
}

impl Clock {
    pub(crate) fn new(times: Timers) -> Clock {
        Clock { times, armed: BTreeMap::new(), rounds: VecDeque::new() }
    }

    /// The election timeout T.
    pub(crate) fn election(&self) -> Duration {
        Duration::from_millis(self.times.election_ms)
    }

    pub(crate) fn arm(&mut self, now: Instant, rng: &mut Rng, timer: Timer, delay: Delay, term: Term) {
        let ms = Duration::from_millis;
        let at = match delay {
            Delay::Now => now,
            Delay::Heartbeat => now + ms(self.times.heartbeat_ms),
            Delay::LeaderContact => now + ms(self.times.heartbeat_ms).mul_f64(rng.between(2.0..3.0)),
            Delay::ElectionBase => now + self.election(),
            Delay::ClientsFirst => now + CLIENTS_FIRST_DELAY.min(ms(self.times.heartbeat_ms)),
            Delay::HandOver => now + HANDOVER_TIMEOUT,
            Delay::Election { rank } => now + self.election_timeout(rng, rank),
            // L1: the lease counts from when the heartbeat was sent. If that time is no longer known, it expires now.
            Delay::LeaseFrom { round } => self
                .rounds
                .iter()
                .find(|(sent_in, sent, _)| *sent_in == term && *sent == round)
                .map_or(now, |(_, _, at)| *at + ms(self.times.lease_ms)),
        };
        self.armed.insert(timer, at);
    }

    /// V1: in [T, 2T). V8: the first in the order of succession draws from the first third.
    fn election_timeout(&self, rng: &mut Rng, rank: u8) -> Duration {
        let t = self.times.election_ms as f64;
        let third = t / 3.0;
        let (from, to) = if rank == 0 { (0.0, third) } else { (third, t) };
        let extra = rng.between(from..to);
        Duration::from_secs_f64((t + extra) / 1000.0)
    }

    pub(crate) fn disarm(&mut self, timer: Timer) {
        self.armed.remove(&timer);
    }

    /// Notes when a heartbeat of this round is sent.
    pub(crate) fn round_sent(&mut self, now: Instant, term: Term, round: u64) {
        if self.rounds.back().is_some_and(|(last_term, last, _)| *last_term == term && *last >= round) {
            return;
        }
        if self.rounds.len() == ROUNDS_MAX {
            self.rounds.pop_front();
        }
        self.rounds.push_back((term, round, now));
    }

    /// The time between the end of a lease and the first possible campaign.
    pub(crate) fn beyond_lease(&self) -> Duration {
        Duration::from_millis(self.times.election_ms.saturating_sub(self.times.lease_ms))
    }

    /// When the next timer runs out.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.armed.values().min().copied()
    }

    /// L1: when leadership ends unless a majority confirms it before; `None` when nothing ends it.
    pub(crate) fn lease_until(&self) -> Option<Instant> {
        self.armed.get(&Timer::Lease).copied()
    }

    /// Removes and returns one expired timer.
    pub(crate) fn pop(&mut self, now: Instant) -> Option<Timer> {
        let timer = self.armed.iter().find(|(_, at)| **at <= now).map(|(timer, _)| *timer)?;
        self.armed.remove(&timer);
        Some(timer)
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clock() -> Clock {
        Clock::new(Timers {
            heartbeat_ms: 200,
            election_ms: 1000,
            lease_ms: 800,
            probe_interval_ms: 250,
            probe_deadline_ms: 1000,
            probe_misses: 2,
        })
    }

    #[test]
    fn v1_election_timeouts_lie_between_t_and_2t_and_the_first_in_line_is_first() {
        let (clock, mut rng) = (clock(), Rng::new(7));
        for _ in 0..1000 {
            let (first, other) = (clock.election_timeout(&mut rng, 0), clock.election_timeout(&mut rng, 1));
            assert!(first >= Duration::from_millis(1000) && first < Duration::from_millis(1334));
            assert!(other >= Duration::from_millis(1333) && other < Duration::from_millis(2000));
        }
    }

    #[test]
    fn l1_the_lease_counts_from_the_sending() {
        let (mut clock, mut rng, begin) = (clock(), Rng::new(7), Instant::now());
        clock.round_sent(begin, 3, 1);
        let now = begin + Duration::from_millis(500);
        clock.round_sent(now, 3, 2);
        clock.arm(now, &mut rng, Timer::Lease, Delay::LeaseFrom { round: 1 }, 3);
        assert_eq!(clock.next().unwrap() - now, Duration::from_millis(300));
        clock.arm(now, &mut rng, Timer::Lease, Delay::LeaseFrom { round: 2 }, 3);
        assert_eq!(clock.next().unwrap() - now, Duration::from_millis(800));
        // A round from another term does not extend the lease.
        clock.arm(now, &mut rng, Timer::Lease, Delay::LeaseFrom { round: 2 }, 4);
        assert_eq!(clock.pop(now), Some(Timer::Lease));
    }
}
