//! L6: faults that health probes miss, such as a lost data directory, a bad disk or stalled commits.

use crate::commit_groups::released_warning;
use crate::commits::CommitStall;
use crate::disk::Disk;
use crate::step::brief;
use crate::warning::{Code, Warning};
use xenon_gtid::GtidSet;

/// The state of the data directory, judged by the working directory of mysqld.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum DataDirState {
    /// There is no process, or no permission to inspect it.
    #[default]
    Unknown,
    /// The directory is in place.
    InPlace,
    /// The directory was moved to this path while the server ran.
    Moved(String),
    /// The directory was deleted while the server ran.
    Deleted,
    /// No server runs, and the directory has no data to start from.
    Missing,
}

impl DataDirState {
    /// Returns whether a restart would find no data, so that received transactions are not durable.
    pub fn is_lost(&self) -> bool {
        matches!(self, DataDirState::Moved(_) | DataDirState::Deleted | DataDirState::Missing)
    }
}

/// The reason why the agent has been unable to log in to a running server for some time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockedOut {
    /// The server has no connection left.
    NoConnections,
    /// The server refuses the agent's account, with this error.
    Refused(String),
    /// The server has answered an agent before, and listens at no address that this agent knows.
    Unreachable(String),
    /// The agent does not support this server, for this reason.
    Unsupported(String),
}

/// The server's current faults, apart from those that probes detect.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Faults {
    /// The data directory, as the server reports it.
    pub data_dir: String,
    /// The state of the data directory.
    pub dir: DataDirState,
    /// The directory whose disk is in the worst state.
    pub disk_dir: String,
    /// The state of that disk.
    pub disk: Disk,
    /// Commits that do not end.
    pub commit_stall: Option<CommitStall>,
    /// Transactions whose commits wait although enough voters have them.
    pub unreleased: Option<GtidSet>,
    /// See [`crate::Commits::wait_for_receivers`].
    pub slow_receivers: bool,
    /// MariaDB: commits have waited for some time, and no replica is connected.
    pub commits_stranded: bool,
    /// MariaDB: the number of commits that recently ended without an acknowledgement.
    pub released_commits: Option<u64>,
    /// The applier's last error, which is kept during retries.
    pub applier: Option<String>,
    /// See [`crate::ApplierWatch::is_unproven`].
    pub applier_unproven: bool,
    /// The reason why the agent cannot log in.
    pub locked_out: Option<LockedOut>,
}

impl Faults {
    /// Why the local server cannot be a primary; `None` when it can.
    pub fn cannot_serve(&self) -> Option<String> {
        match &self.dir {
            DataDirState::Moved(to) => {
                return Some(format!("its data directory {} was moved to {to} while it runs", self.data_dir));
            }
            DataDirState::Deleted => {
                return Some(format!("its data directory {} was deleted while it runs", self.data_dir));
            }
            DataDirState::Missing => {
                return Some(format!(
                    "its data directory {} holds no data: it was deleted or moved away, or its disk is not mounted",
                    self.data_dir
                ));
            }
            DataDirState::Unknown | DataDirState::InPlace => {}
        }
        if let Some(why) = self.disk.cannot_serve() {
            return Some(format!("the disk of {} {why}", self.disk_dir));
        }
        match self.commit_stall {
            Some(CommitStall::NoAcknowledgements { waited_ms }) => Some(format!(
                "its commits have waited for {} s for acknowledgements, though the voters have them",
                waited_ms / 1000
            )),
            Some(CommitStall::Stuck { sessions, waited_ms }) => Some(format!(
                "mysqld answers, but no commit has ended for {} s, {sessions} of them under way",
                waited_ms / 1000
            )),
            None => None,
        }
    }

    /// Returns a warning with advice for each fault.
    pub fn warnings(&self) -> Vec<Warning> {
        let mut warnings = Vec::from_iter(self.released_commits.map(released_warning));
        match &self.dir {
            DataDirState::Moved(to) => warnings.push(Code::DataDirectoryLost.warning(format!(
                "the data directory {} was moved to {to} under the running mysqld: move it back, or stop mysqld \
                 (xenoncli mysql shutdown) and rebuild this node",
                self.data_dir
            ))),
            DataDirState::Deleted => warnings.push(Code::DataDirectoryLost.warning(format!(
                "the data directory {} was deleted under the running mysqld: its data exists only in open files, and \
                 is lost when it exits; rebuild this node",
                self.data_dir
            ))),
            DataDirState::Missing => warnings.push(Code::DataDirectoryLost.warning(format!(
                "the data directory {} holds no data, so mysqld is not started: it was deleted or moved away, or its \
                 disk is not mounted. Bring it back, or rebuild this node",
                self.data_dir
            ))),
            DataDirState::Unknown | DataDirState::InPlace => {}
        }
        if self.disk.cannot_serve().is_some() || matches!(self.disk, Disk::Low { .. } | Disk::Slow { .. }) {
            let code =
                if self.disk.cannot_serve().is_some() { Code::DiskFailing } else { Code::DiskPressure };
            let hint = self.disk.hint();
            let hint = if hint.is_empty() { String::new() } else { format!("; {hint}") };
            warnings.push(
                code.warning(format!("the disk of {} {}{hint}", self.disk_dir, self.disk))
                    .about(&self.disk_dir),
            );
        }
        if let Some(CommitStall::Stuck { .. }) = self.commit_stall
            && let Some(why) = self.cannot_serve()
        {
            warnings.push(
                Code::CommitsStalled
                    .warning(format!("{why}; check its error log and SHOW ENGINE INNODB STATUS")),
            );
        }
        if self.slow_receivers {
            warnings.push(Code::CommitsWaiting.warning(
                "all commits wait, because the connected replicas have yet to receive a transaction. It may be very \
                 large; otherwise check their disks and the network",
            ));
        }
        if let Some(set) = &self.unreleased {
            warnings.push(Code::AcknowledgementLost.warning(format!(
                "enough voters have {}, but commits still wait: an acknowledgement was lost (MySQL bugs 104015, \
                 101056)",
                brief(set)
            )));
        }
        match &self.locked_out {
            Some(LockedOut::NoConnections) => warnings.push(Code::AgentLockedOut.warning("mysqld has no free connection, not even for this agent: raise max_connections, give it an \
                 admin_address, or revoke SUPER and CONNECTION_ADMIN from the clients' accounts").about("connections")),
            Some(LockedOut::Refused(why)) => warnings.push(Code::AgentLockedOut.warning(format!(
                "mysqld does not let this agent in, so the agent cannot monitor or manage it: {why}. Reset the \
                 password of the mysql.admin account to mysql.passwd (ALTER USER), or correct xenon.json and \
                 restart the agent. For a lost password, see docs/install/security.md"
            )).about("login")),
            Some(LockedOut::Unsupported(why)) => warnings.push(
                Code::AgentLockedOut.warning(format!("this agent cannot manage mysqld: {why}")).about("version"),
            ),
            Some(LockedOut::Unreachable(why)) => warnings.push(Code::AgentLockedOut.warning(format!(
                "mysqld runs, but this agent cannot connect to it to monitor or manage it: {why}. If its socket \
                 file was removed, restart mysqld; otherwise set mysql.socket, or mysql.host and mysql.port, to \
                 where it listens"
            )).about("socket")),
            None => {}
        }
        warnings
    }
}
