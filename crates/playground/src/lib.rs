//! Clusters of real agents and servers on this machine, for `xenoncli playground`. The test kit builds on them.
//!
//! The crate signals only the cluster's own processes. It identifies them by their start time, and by a configuration
//! path or working directory inside the cluster's directory.

mod address;
mod caller;
mod cluster;
mod directory;
mod files;
mod guard;
mod installation;
mod node;
mod outside;
mod process;
mod reaper;
mod state;
mod template;
pub mod volume;
mod wait;

pub use address::AddressBlock;
pub use caller::Caller;
pub use cluster::{Cluster, Options};
pub use files::{Accounts, SITES, Settings, own_tmpdir, random_text};
pub use installation::{Executables, Installation};
pub use node::{Account, Node};
pub use outside::{OUTSIDE_INDEX, start_without_agent};
pub use process::{Process, Signal};
pub use state::{BACKUP_DIR, LOG_FILE, STATE_FILE, State};
pub use template::{DataTemplate, Logins, REDO_CAPACITY};
pub use wait::{Waited, wait_until};
pub use xenon_dialect::Flavor;
