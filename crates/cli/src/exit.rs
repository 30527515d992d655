//! Exit codes.

use std::process::{ExitCode, Termination};

/// An exit code. Scripts rely on them, so a code keeps its meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The command succeeded.
    Done = 0,
    /// Refused or failed.
    Failed = 1,
    /// Wrong usage.
    Usage = 2,
    /// No server takes writes, or more than one does.
    NoPrimary = 3,
    /// Writes work, but another failure could stop them.
    Weakened = 4,
    /// Every node serves, and something needs attention.
    Attention = 5,
}

impl Termination for Exit {
    fn report(self) -> ExitCode {
        ExitCode::from(self as u8)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the description in docs/reference/http-api.md.
    fn meaning(exit: Exit) -> &'static str {
        match exit {
            Exit::Done => "done, or shown",
            Exit::Failed => "refused or failed. Standard error says what, why, and what to try",
            Exit::Usage => "wrong usage: the command line was not understood, nothing was done",
            Exit::NoPrimary => "`status --check`, `primary`: no server takes writes, or two do",
            Exit::Weakened => {
                "`status --check`: writes go on, but a node is down or cannot take over, or failovers are off"
            }
            Exit::Attention => "`status --check`: every node serves, and something else needs attention",
        }
    }

    #[test]
    fn the_reference_has_every_code() {
        let page = include_str!("../../../docs/reference/http-api.md");
        let section = page
            .split("\n## ")
            .find(|section| section.starts_with("Exit codes of xenoncli\n"))
            .expect("its section");
        let rows: Vec<&str> = section.lines().filter(|line| line.starts_with("| ")).skip(1).collect();
        let codes = [Exit::Done, Exit::Failed, Exit::Usage, Exit::NoPrimary, Exit::Weakened, Exit::Attention];
        let wanted = codes.map(|exit| format!("| {} | {} |", exit as u8, meaning(exit)));
        assert_eq!(rows, wanted);
    }
}
