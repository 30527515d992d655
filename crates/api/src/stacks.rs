//! The stacks of a mysqld's threads at one moment.

use serde::{Deserialize, Serialize};

/// Tools that read the stacks of mysqld's threads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum StackTool {
    /// The best one that is installed and does not stop a server that clients wait for.
    #[default]
    Auto,
    /// `/proc` alone: never stops the server, and shows no functions.
    Proc,
    /// elfutils.
    EuStack,
    /// quickstack.
    Quickstack,
    /// gdb.
    Gdb,
    /// pstack, a script around gdb.
    Pstack,
}

impl StackTool {
    /// Returns the name used on the command line.
    pub fn word(self) -> &'static str {
        match self {
            StackTool::Auto => "auto",
            StackTool::Proc => "proc",
            StackTool::EuStack => "eu-stack",
            StackTool::Quickstack => "quickstack",
            StackTool::Gdb => "gdb",
            StackTool::Pstack => "pstack",
        }
    }
}

/// The threads of a mysqld.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Stacks {
    /// Process id of mysqld.
    pub pid: u32,
    /// The tool that was used.
    pub tool: StackTool,
    /// Why no better tool was used, and what to install or which option to give for that; empty otherwise.
    pub note: String,
    /// The duration of the dump, in milliseconds. Every tool but `/proc` pauses the server for part of that time;
    /// eu-stack pauses one thread at a time.
    pub took_ms: u64,
    /// The threads, by their number.
    pub threads: Vec<ThreadStack>,
    /// There were more threads or frames than are listed.
    pub cut: bool,
}

/// One thread.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ThreadStack {
    /// The OS thread ID.
    pub tid: u32,
    /// The server's thread name (`thread/sql/one_connection`), or else the OS name.
    pub name: String,
    /// The OS state, such as `S (sleeping)`.
    pub state: String,
    /// The kernel wait channel; empty if unknown.
    pub wait: String,
    /// The thread's session, without statement text; empty for background threads.
    pub session: String,
    /// The frames, innermost first; empty if unknown.
    pub frames: Vec<String>,
}
