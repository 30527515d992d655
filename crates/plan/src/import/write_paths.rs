//! M2: finds what could still commit on a server after it has been closed.
//!
//! A trigger, a view or a function is no such path, whoever its definer is: the server checks `read_only` for the
//! account that sends the statement (seen on MariaDB 10.11, and MySQL 5.7 and 9.7). Procedures and events are.

use super::{LISTED_MAX, Obstacle, is_provider_account};
use crate::brief_list;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use xenon_dialect::Dialect;

/// The name of an account or a role.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct GranteeName {
    /// The user or role.
    pub user: String,
    /// The host pattern. It is empty for a MariaDB role.
    pub host: String,
}

impl fmt::Display for GranteeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let user = self.user.replace('\'', "''");
        if self.host.is_empty() { write!(f, "'{user}'") } else { write!(f, "'{user}'@'{}'", self.host) }
    }
}

/// An account or a role, with the privileges that were granted to it directly.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Grantee {
    /// The name.
    pub name: GranteeName,
    /// The grantee is an unlocked account that does not only admit a user of the operating system.
    pub admits_clients: bool,
    /// The grantee can write in spite of `read_only`.
    pub passes_read_only: bool,
    /// MariaDB: the grantee can log in while the agent turns clients away.
    pub passes_offline: bool,
    /// The grantee has `EXECUTE` on something.
    pub can_execute: bool,
    /// The roles that were granted to it, or to everyone.
    pub roles: Vec<GranteeName>,
}

/// A procedure or an event that runs as its definer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    /// The database and the name.
    pub name: String,
    /// The definer.
    pub definer: GranteeName,
}

/// A client's session, or a running event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenSession {
    /// The ID for `KILL`.
    pub id: u64,
    /// The user and the client's host. Inside a stored program, these are the definer's.
    pub client: GranteeName,
    /// The session has selected a database, as applications do and agents do not.
    pub has_database: bool,
    /// The session runs no statement.
    pub is_idle: bool,
}

/// The accounts, programs and sessions of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Writers {
    /// The family and version.
    pub dialect: Dialect,
    /// `super_read_only` is on.
    pub is_super_read_only: bool,
    /// The user name with which the agents log in.
    pub agent_user: String,
    /// The hosts from which they do.
    pub agent_hosts: BTreeSet<String>,
    /// The accounts and roles.
    pub grantees: BTreeMap<GranteeName, Grantee>,
    /// The procedures with `SQL SECURITY DEFINER`.
    pub procedures: Vec<Program>,
    /// The enabled events, if the scheduler runs.
    pub events: Vec<Program>,
    /// The sessions.
    pub sessions: Vec<OpenSession>,
}

/// The way in which a server is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Closing {
    /// An agent closes an import's source. It stops the events, and turns clients away if a procedure could write.
    ByAgent,
    /// The server becomes a replica. Its events stop, and clients can log in.
    Switchover,
    /// The operator sets `read_only`, and nothing else changes.
    ByOperator,
}

impl Closing {
    /// Returns the closing of an import's source.
    pub fn of_source(is_controllable: bool) -> Closing {
        if is_controllable { Closing::ByAgent } else { Closing::ByOperator }
    }
}

/// The ways in which a closed server could still commit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WritePaths {
    /// The paths that an operator must remove.
    pub lasting: Vec<Obstacle>,
    /// Privileged sessions that may be an administrator's, and end by themselves.
    pub passing: Option<Obstacle>,
}

impl Writers {
    /// Returns the paths that `closing` leaves open.
    ///
    /// The agents' user and the accounts that admit no clients count only while they have sessions. Somebody has to
    /// keep the privilege in order to open the server again.
    pub fn paths_after(&self, closing: Closing) -> WritePaths {
        if self.is_super_read_only || (self.dialect.has_super_read_only() && closing != Closing::ByOperator) {
            return WritePaths::default();
        }
        let (applications, others): (Vec<_>, Vec<_>) =
            self.privileged_sessions(closing).partition(|session| session.has_database);
        let lasting = [
            self.through_accounts(),
            self.through_procedures(closing),
            self.through_events(closing),
            self.through_sessions(&applications),
        ];
        WritePaths {
            lasting: lasting.into_iter().flatten().collect(),
            passing: self.through_sessions(&others),
        }
    }

    fn through_accounts(&self) -> Option<Obstacle> {
        let accounts: Vec<_> = self.clients().filter(|name| self.is_privileged(name)).collect();
        if accounts.is_empty() {
            return None;
        }
        let grantees = accounts.iter().flat_map(|name| self.with_roles(name));
        let holders: BTreeSet<String> =
            grantees.filter(|it| it.passes_read_only).map(|it| it.name.to_string()).collect();
        let privileges =
            if self.dialect.lets_super_write() { "READ_ONLY ADMIN, SUPER" } else { "READ_ONLY ADMIN" };
        Some(self.obstacle(
            format!("{} can write in spite of read_only", brief_list(accounts, LISTED_MAX)),
            &format!(
                "REVOKE {privileges} ON *.* FROM {}; use sql_log_bin = 0 for an account that the nodes' \
                 agents have too, and let the clients reconnect",
                Vec::from_iter(holders).join(", ")
            ),
        ))
    }

    fn through_procedures(&self, closing: Closing) -> Option<Obstacle> {
        let procedures = self.privileged_programs(&self.procedures)?;
        let can_call = |name: &&GranteeName| {
            let held = self.with_roles(name);
            let can_log_in = closing != Closing::ByAgent || held.iter().any(|it| it.passes_offline);
            can_log_in && held.iter().any(|it| it.can_execute)
        };
        let callers: Vec<_> = self.clients().filter(can_call).collect();
        if callers.is_empty() {
            return None;
        }
        Some(self.obstacle(
            format!(
                "procedures run as a definer whom read_only does not stop, and {} may call them: {procedures}",
                brief_list(callers, LISTED_MAX)
            ),
            "give them a definer without READ_ONLY ADMIN, or run ALTER PROCEDURE … SQL SECURITY INVOKER",
        ))
    }

    fn through_events(&self, closing: Closing) -> Option<Obstacle> {
        if closing != Closing::ByOperator {
            return None;
        }
        // Any event can call a privileged procedure, even if its own definer is locked.
        let events = match self.privileged_programs(&self.procedures) {
            Some(_) => describe(self.events.iter()),
            None => self.privileged_programs(&self.events),
        }?;
        Some(self.obstacle(
            format!("scheduled events can write in spite of read_only: {events}"),
            "switch event_scheduler off there, and on at the new primary afterwards",
        ))
    }

    fn through_sessions(&self, sessions: &[&OpenSession]) -> Option<Obstacle> {
        if sessions.is_empty() {
            return None;
        }
        let list = sessions.iter().map(|it| format!("{} (session {})", it.client, it.id));
        Some(self.obstacle(
            format!("clients whom read_only does not stop are connected: {}", brief_list(list, LISTED_MAX)),
            "end these sessions, and give any application among them an account without READ_ONLY ADMIN",
        ))
    }

    fn obstacle(&self, what: String, remedy: &str) -> Obstacle {
        let remedy = if self.dialect.has_super_read_only() {
            "set super_read_only instead of read_only, or take SUPER and CONNECTION_ADMIN from these accounts"
        } else {
            remedy
        };
        Obstacle { what, remedy: remedy.to_owned() }
    }

    /// Returns the accounts that an application may use at any time.
    fn clients(&self) -> impl Iterator<Item = &GranteeName> {
        self.grantees.values().filter(|it| self.is_client(it)).map(|it| &it.name)
    }

    fn is_client(&self, grantee: &Grantee) -> bool {
        grantee.admits_clients && grantee.name.user != self.agent_user
    }

    /// Returns the sessions of the privileged accounts that [`Self::clients`] leaves out.
    fn privileged_sessions(&self, closing: Closing) -> impl Iterator<Item = &OpenSession> {
        let others = self.grantees.values().filter(|it| !self.is_client(it)).map(|it| &it.name);
        let accounts: Vec<_> = others.filter(|name| self.is_privileged(name)).collect();
        self.sessions.iter().filter(move |session| {
            let GranteeName { user, host } = &session.client;
            if !session.has_database && *user == self.agent_user && self.agent_hosts.contains(host) {
                return false;
            }
            // An agent ends the stored programs that run when it closes the server.
            if closing != Closing::ByOperator && !session.is_idle && accounts.contains(&&session.client) {
                return false;
            }
            accounts.iter().any(|it| it.user == *user && (it.host != "localhost" || it.host == *host))
        })
    }

    fn privileged_programs(&self, programs: &[Program]) -> Option<String> {
        describe(programs.iter().filter(|program| self.is_privileged(&program.definer)))
    }

    fn is_privileged(&self, name: &GranteeName) -> bool {
        // A managed service keeps its accounts from applications, and the operator cannot change them.
        !is_provider_account(&name.user) && self.with_roles(name).iter().any(|it| it.passes_read_only)
    }

    /// Returns a grantee and every role that it can activate.
    fn with_roles(&self, name: &GranteeName) -> Vec<&Grantee> {
        let mut pending = Vec::from_iter(self.grantees.get(name));
        let mut found = Vec::new();
        while let Some(grantee) = pending.pop() {
            if !found.contains(&grantee) {
                found.push(grantee);
                pending.extend(grantee.roles.iter().filter_map(|role| self.grantees.get(role)));
            }
        }
        found
    }
}

fn describe<'a>(programs: impl Iterator<Item = &'a Program>) -> Option<String> {
    let list = brief_list(programs.map(|it| format!("{} (of {})", it.name, it.definer)), LISTED_MAX);
    (!list.is_empty()).then_some(list)
}
