//! The configuration and persisted state from which a node starts.

use crate::rebuild::SavedRebuild;
use crate::{AddressFound, Mysqld, Rewind};
use std::path::PathBuf;
use std::sync::Arc;
use xenon_api::TimingStatus;
use xenon_config::Config;
use xenon_election::{NodeId, Record, Rules};
use xenon_plan::HostError;
use xenon_plan::observation::ServerState;

/// The arguments for creating a node.
#[derive(Debug)]
pub struct Start {
    /// The node's ID in the member list.
    pub id: NodeId,
    /// The node's configuration.
    pub config: Arc<Config>,
    /// The path of the configuration file.
    pub config_path: String,
    /// The durable record of elections (S1).
    pub record: Record,
    /// The rules of elections; only tests switch some off.
    pub rules: Rules,
    /// The server, if it answers.
    pub server: Option<ServerState>,
    /// The mysqld process, if known.
    pub mysqld: Option<Mysqld>,
    /// Identifies this boot of the host.
    pub boot: Option<String>,
    /// The agent's process ID.
    pub pid: u32,
    /// The seed of all random numbers.
    pub seed: u64,
    /// Formats milliseconds since 1970 as a date and time of day.
    pub calendar: fn(u64) -> String,
    /// A mysqld executable is available.
    pub has_program: bool,
    /// The package manager is replacing the stopped server, so the agent must not start it.
    pub is_server_held: bool,
    /// The persisted state.
    pub notes: SavedState,
    /// The initial state of the service address.
    pub address: AddressFound,
}

/// The state files from the agent's previous run.
#[derive(Debug, Default)]
pub struct SavedState {
    /// [`StateFile::RunHistory`](crate::StateFile::RunHistory).
    pub history: Option<Vec<u8>>,
    /// [`StateFile::Position`](crate::StateFile::Position).
    pub position: Option<Vec<u8>>,
    /// [`StateFile::Logs`](crate::StateFile::Logs).
    pub logs: Option<Vec<u8>>,
    /// [`StateFile::PrimaryTasks`](crate::StateFile::PrimaryTasks).
    pub tasks: Option<Vec<u8>>,
    /// [`StateFile::Throttle`](crate::StateFile::Throttle).
    pub throttle: Option<Vec<u8>>,
    /// [`StateFile::ScheduledSwitchover`](crate::StateFile::ScheduledSwitchover), or what is wrong with it.
    pub planned: Option<Result<Vec<u8>, HostError>>,
    /// [`StateFile::Maintenance`](crate::StateFile::Maintenance).
    pub maintenance: Option<Vec<u8>>,
    /// [`StateFile::PauseEnd`](crate::StateFile::PauseEnd).
    pub pause_end: Option<Vec<u8>>,
    /// [`StateFile::Fencing`](crate::StateFile::Fencing).
    pub fencing: Option<Vec<u8>>,
    /// [`StateFile::Until`](crate::StateFile::Until).
    pub until: Option<Vec<u8>>,
    /// [`StateFile::BackupHold`](crate::StateFile::BackupHold).
    pub backup_hold: Option<Vec<u8>>,
    /// [`StateFile::DifferingTables`](crate::StateFile::DifferingTables).
    pub differing_tables: Option<Vec<u8>>,
    /// A rewind that is under way.
    pub rewind: Option<Rewind>,
    /// The last rebuild.
    pub rebuild: Option<SavedRebuild>,
    /// The directory of an interrupted backup.
    pub backup: Option<PathBuf>,
    /// The last promotion here.
    pub last_promotion: Option<TimingStatus>,
    /// Messages to log as events at startup.
    pub warnings: Vec<String>,
}
