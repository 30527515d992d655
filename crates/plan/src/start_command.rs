//! The retry policy for a failed `leader-start-command`.
//!
//! The command may have partly succeeded. Most commands add an IP address, which fails the second time, so unlimited
//! retries would only hide the first error.

/// A service that the command calls, such as a cloud API, may be down for minutes.
const RETRY_DELAYS_MS: [u64; 5] = [5_000, 10_000, 20_000, 40_000, 80_000];

/// The errors of `ip address add` for an existing address, which vary by iproute2 and kernel version.
const ADDRESS_EXISTS_ERRORS: [&str; 3] =
    ["RTNETLINK answers: File exists", "Address already assigned", "address already assigned"];

/// The start command of one leadership.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StartCommand {
    failures: usize,
    /// How the command failed the first time.
    first: String,
    /// Why the command does not run again; `None` while it may.
    end: Option<End>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    AddressHere,
    Exhausted,
}

/// The response to a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AfterFailure {
    /// The command runs again.
    Retry {
        /// The pause before that, milliseconds.
        pause_ms: u64,
    },
    /// The output shows that the address is already assigned, so a retry cannot help.
    AddressHere,
    /// No retries are left.
    Exhausted,
}

impl StartCommand {
    /// Records a failure. `why` has the command's exit status and output.
    pub fn on_failure(&mut self, why: &str) -> AfterFailure {
        if ADDRESS_EXISTS_ERRORS.iter().any(|text| why.contains(text)) {
            self.end = Some(End::AddressHere);
            return AfterFailure::AddressHere;
        }
        if self.failures == 0 {
            why.clone_into(&mut self.first);
        }
        self.failures += 1;
        match RETRY_DELAYS_MS.get(self.failures - 1) {
            Some(pause_ms) => AfterFailure::Retry { pause_ms: *pause_ms },
            None => {
                self.end = Some(End::Exhausted);
                AfterFailure::Exhausted
            }
        }
    }

    /// Returns whether the retries are exhausted, which leaves the command's effect unknown.
    pub fn is_exhausted(&self) -> bool {
        self.end == Some(End::Exhausted)
    }

    /// The warning for an operator, for as long as this node leads.
    pub fn warning(&self) -> Option<String> {
        let first = Some(&self.first).filter(|first| !first.is_empty())?;
        Some(match self.end? {
            End::AddressHere => format!(
                "leader-start-command failed ({first}); the address is here, and what follows it in the command was \
                 not run: run that by hand, and repair the command"
            ),
            End::Exhausted => format!(
                "leader-start-command failed {} times and does not run again; first error: {first}. Perform its \
                 steps manually, and repair the command",
                self.failures
            ),
        })
    }
}
