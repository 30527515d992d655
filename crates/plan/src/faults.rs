//! L6: what is wrong with a server that answers its probes: where its files lie, and whether its commits end.

use crate::commit_groups::released_warning;
use crate::commits::Standstill;
use crate::disk::Disk;
use crate::step::brief;
use crate::warning::{Code, Warning};
use xenon_gtid::GtidSet;

/// Where the process works, compared with where its data folder should be.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Folder {
    /// Not known (no such right, or no process).
    #[default]
    Unknown,
    /// The data folder is where it should be.
    Right,
    /// Somebody has moved the data folder under the running server, to here.
    Moved(String),
    /// Somebody has deleted the data folder under the running server.
    Deleted,
    /// No server runs, and there is nothing there that one could be started with.
    Missing,
}

impl Folder {
    /// A restart would find nothing, so what is received now may be gone then.
    pub fn is_lost(&self) -> bool {
        matches!(self, Folder::Moved(_) | Folder::Deleted | Folder::Missing)
    }
}

/// Why a server that runs has not let the agent in for some time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockedOut {
    /// The server has no connection left.
    Full,
    /// The server refuses the agent's account, with this error.
    Refused(String),
    /// The server has answered an agent before, and listens at no address that this agent knows.
    NoWay(String),
    /// The agent does not support this server, for this reason.
    Unsupported(String),
}

/// What is wrong, of what probes do not show.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Faults {
    /// The data folder, as the server names it.
    pub data_folder: String,
    /// Whether the data folder is where it should be.
    pub folder: Folder,
    /// The folder whose disk is the worst.
    pub disk_folder: String,
    /// The state of that disk.
    pub disk: Disk,
    /// Commits that do not end.
    pub standstill: Option<Standstill>,
    /// Transactions that enough voters have, and whose commits wait all the same.
    pub unreleased: Option<GtidSet>,
    /// See [`crate::Commits::wait_for_receivers`].
    pub slow_receivers: bool,
    /// MariaDB: commits have waited for some time, and no replica is connected.
    pub commits_stranded: bool,
    /// MariaDB: the number of commits that recently ended without an acknowledgement.
    pub released_commits: Option<u64>,
    /// The error that the applier has stopped with, between two attempts at it, too.
    pub applier: Option<String>,
    /// See [`crate::ApplierWatch::is_unproven`].
    pub applier_unproven: bool,
    /// Why the agent has not been let in for some time.
    pub locked_out: Option<LockedOut>,
}

impl Faults {
    /// Why the local server cannot be a primary; `None` when it can.
    pub fn cannot_serve(&self) -> Option<String> {
        match &self.folder {
            Folder::Moved(to) => {
                return Some(format!("its data folder {} was moved to {to} while it runs", self.data_folder));
            }
            Folder::Deleted => {
                return Some(format!("its data folder {} was deleted while it runs", self.data_folder));
            }
            Folder::Missing => {
                return Some(format!(
                    "its data folder {} holds no data: it was deleted or moved away, or its disk is not mounted",
                    self.data_folder
                ));
            }
            Folder::Unknown | Folder::Right => {}
        }
        if let Some(why) = self.disk.cannot_serve() {
            return Some(format!("the disk of {} {why}", self.disk_folder));
        }
        match self.standstill {
            Some(Standstill::Deaf { waited_ms }) => Some(format!(
                "its commits have waited for {} s for acknowledgements, though the voters have them",
                waited_ms / 1000
            )),
            Some(Standstill::Wedged { sessions, waited_ms }) => Some(format!(
                "mysqld answers, but no commit has ended for {} s, {sessions} of them under way",
                waited_ms / 1000
            )),
            None => None,
        }
    }

    /// What an operator should know, and do.
    pub fn warnings(&self) -> Vec<Warning> {
        let mut warnings = Vec::from_iter(self.released_commits.map(released_warning));
        match &self.folder {
            Folder::Moved(to) => warnings.push(Code::DataDirectoryLost.warning(format!(
                "the data folder {} was moved to {to} under the running mysqld: move it back, or stop mysqld \
                 (xenoncli mysql shutdown) and rebuild this node",
                self.data_folder
            ))),
            Folder::Deleted => warnings.push(Code::DataDirectoryLost.warning(format!(
                "the data folder {} was deleted under the running mysqld: what it has exists only in the files that \
                 it holds open, and is gone when it ends; rebuild this node",
                self.data_folder
            ))),
            Folder::Missing => warnings.push(Code::DataDirectoryLost.warning(format!(
                "the data folder {} holds no data, so mysqld is not started: it was deleted or moved away, or its \
                 disk is not mounted. Bring it back, or rebuild this node",
                self.data_folder
            ))),
            Folder::Unknown | Folder::Right => {}
        }
        if self.disk.cannot_serve().is_some() || matches!(self.disk, Disk::Low { .. } | Disk::Slow { .. }) {
            let code =
                if self.disk.cannot_serve().is_some() { Code::DiskFailing } else { Code::DiskPressure };
            let hint = self.disk.hint();
            let hint = if hint.is_empty() { String::new() } else { format!("; {hint}") };
            warnings.push(
                code.warning(format!("the disk of {} {}{hint}", self.disk_folder, self.disk))
                    .about(&self.disk_folder),
            );
        }
        if let Some(Standstill::Wedged { .. }) = self.standstill
            && let Some(why) = self.cannot_serve()
        {
            warnings.push(
                Code::CommitsStalled
                    .warning(format!("{why}; its own log and SHOW ENGINE INNODB STATUS may tell why")),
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
                "enough voters have {}, and its commits wait all the same: an acknowledgement was lost (MySQL bugs \
                 104015, 101056)",
                brief(set)
            )));
        }
        match &self.locked_out {
            Some(LockedOut::Full) => warnings.push(Code::AgentLockedOut.warning("mysqld has no free connection, not even for this agent: raise max_connections, give it an \
                 admin_address, or take SUPER and CONNECTION_ADMIN from the clients' accounts").about("connections")),
            Some(LockedOut::Refused(why)) => warnings.push(Code::AgentLockedOut.warning(format!(
                "mysqld does not let this agent in, which can neither observe nor change it: {why}. Give the account \
                 of mysql.admin the password of mysql.passwd again (ALTER USER), or correct the file and restart the \
                 agent"
            )).about("login")),
            Some(LockedOut::Unsupported(why)) => warnings.push(
                Code::AgentLockedOut.warning(format!("this agent cannot manage mysqld: {why}")).about("version"),
            ),
            Some(LockedOut::NoWay(why)) => warnings.push(Code::AgentLockedOut.warning(format!(
                "mysqld runs, but this agent cannot connect to it, and can neither observe nor change it: {why}. If \
                 its socket's file was removed, restart mysqld; else set mysql.socket, or mysql.host and mysql.port, \
                 to where it listens"
            )).about("socket")),
            None => {}
        }
        warnings
    }
}
