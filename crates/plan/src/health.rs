//! L6: classifies mysqld as dead, hung or merely slow, from its process state and from probes that have their own
//! connections and deadlines.

/// The state of the local server, by its process and its probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Verdict {
    /// The process does not run.
    Dead,
    /// The process has not answered yet. A long crash recovery is not a hang.
    Starting,
    /// The server answers, or is busy.
    Serving,
    /// The server answered before, but missed this many probes in a row.
    Missing(u32),
    /// The server missed too many probes, although it answered before or should have started long ago.
    Hung,
    /// The server refuses or closes connections, because it is shutting down.
    Dying,
}

/// How a probe ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Probe {
    /// The server answered.
    Answered,
    /// The server did not answer within the deadline.
    TimedOut,
    /// The server did not answer within the deadline, but its threads are running. Probes queue behind clients in a
    /// thread pool, and on a host without free CPU time.
    Busy,
    /// The server did not answer within the deadline, and is neither running nor stopped. It is deadlocked, or waits
    /// for its disk or its clients' locks.
    Waiting,
    /// The server (or the kernel) refused the connection, or said that it shuts down.
    Refused,
    /// The server is alive, but has no free connection or refuses the login.
    Rejected,
}

/// Derives a verdict from the probes of the current process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    verdict: Verdict,
    misses_to_hang: u32,
    /// The consecutive connections without a greeting after which a starting process counts as hung; `None` for no
    /// limit.
    silences_to_hang: Option<u32>,
    silences: u32,
}

impl Health {
    /// The health of a process that does not run yet.
    pub fn new(misses_to_hang: u32) -> Health {
        Health {
            verdict: Verdict::Dead,
            misses_to_hang: misses_to_hang.max(1),
            silences_to_hang: None,
            silences: 0,
        }
    }

    /// The present verdict.
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// Records a process that this agent did not start, which may already be hung. A starting or recovering server
    /// refuses connections. A server that accepts `silences_to_hang` in a row without a greeting is hung.
    pub fn on_found(&mut self, silences_to_hang: u32) {
        self.on_start();
        self.silences_to_hang = Some(silences_to_hang.max(1));
    }

    /// A process was started, or found.
    pub fn on_start(&mut self) {
        self.silences_to_hang = None;
        self.silences = 0;
        if self.verdict == Verdict::Dead {
            self.verdict = Verdict::Starting;
        }
    }

    /// The process is gone.
    pub fn on_exit(&mut self) {
        self.verdict = Verdict::Dead;
    }

    /// A probe has ended.
    pub fn on_probe(&mut self, probe: Probe) {
        self.silences = if matches!(probe, Probe::TimedOut | Probe::Waiting) {
            self.silences.saturating_add(1)
        } else {
            0
        };
        self.verdict = match (probe, self.verdict) {
            // Ignore late results for a process that has exited.
            (_, Verdict::Dead) => Verdict::Dead,
            (Probe::Answered | Probe::Rejected, _) => Verdict::Serving,
            (Probe::Busy, Verdict::Missing(_)) => Verdict::Serving,
            (Probe::Busy, verdict) => verdict,
            (_, Verdict::Starting) if self.silences_to_hang.is_some_and(|bound| self.silences >= bound) => {
                Verdict::Hung
            }
            (_, Verdict::Starting) => Verdict::Starting,
            // A hung server refuses connections once its listen queue is full. That is not a shutdown, and the verdict
            // must remain for D3 to apply.
            (Probe::Refused | Probe::TimedOut | Probe::Waiting, Verdict::Hung) => Verdict::Hung,
            (Probe::Refused, _) => Verdict::Dying,
            (Probe::TimedOut | Probe::Waiting, Verdict::Dying) => Verdict::Dying,
            (Probe::TimedOut | Probe::Waiting, Verdict::Missing(misses)) => self.missed(misses + 1),
            (Probe::TimedOut | Probe::Waiting, Verdict::Serving) => self.missed(1),
        };
    }

    fn missed(&self, misses: u32) -> Verdict {
        if misses >= self.misses_to_hang { Verdict::Hung } else { Verdict::Missing(misses) }
    }

    /// L6: why a primary in this state cannot serve; `None` when it can, or may yet.
    pub fn cannot_serve(&self) -> Option<&'static str> {
        match self.verdict {
            Verdict::Dead => Some("mysqld has died"),
            Verdict::Hung => Some("mysqld hangs"),
            Verdict::Dying => Some("mysqld shuts down"),
            Verdict::Starting => Some("mysqld is starting"),
            Verdict::Serving | Verdict::Missing(_) => None,
        }
    }
}
