//! The event log of a run, with time, node, kind and message on each line.

use crate::world::queue::Us;

#[derive(Debug, Default)]
pub(crate) struct Log {
    wanted: bool,
    lines: Vec<String>,
}

impl Log {
    pub(crate) fn new(wanted: bool) -> Log {
        Log { wanted, lines: Vec::new() }
    }

    /// Adds a line. `what` is evaluated only if logging is enabled, which it is not in most runs.
    pub(crate) fn write(&mut self, now: Us, node: &str, kind: &str, what: impl FnOnce() -> String) {
        if self.wanted {
            let (s, us) = (now / 1_000_000, now % 1_000_000);
            self.lines.push(format!("{s:>5}.{us:06}  {node:<4} {kind:<8} {}", what()));
        }
    }

    pub(crate) fn is_wanted(&self) -> bool {
        self.wanted
    }

    pub(crate) fn lines(&self) -> &[String] {
        &self.lines
    }

    pub(crate) fn into_lines(self) -> Vec<String> {
        self.lines
    }
}
