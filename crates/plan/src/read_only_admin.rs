//! F3, MariaDB: only the agent's own sessions may write on a read-only server.
//!
//! Each agent judges its own server. A logged `REVOKE` would stop the applier of a replica that lacks the account, and would
//! miss an account that only a replica has.

use crate::import::write_paths::GranteeName;
use std::collections::{BTreeMap, BTreeSet};

/// The role through which the agent has `READ_ONLY ADMIN` once its user defines a procedure or an event. A login activates its
/// default role, and a stored program does not activate its definer's (seen on 10.11 and 11.8).
pub const AGENT_ROLE: &str = "xenon_agent";

/// The grants that bear on writes on a read-only server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Grants {
    /// The accounts and roles that have the privilege directly.
    pub holders: Vec<GranteeName>,
    /// The default role of each host of the agent's user that has one.
    pub default_roles: BTreeMap<String, String>,
    /// Each role with one that it includes.
    pub included_roles: Vec<(String, String)>,
    /// A procedure or an event runs as the agent's user. For other objects, the server checks the account that sends the
    /// statement.
    pub is_agent_definer: bool,
}

/// A correction of one account or role.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    /// The grantee loses the privilege.
    Revoke(GranteeName),
    /// This account of the agent gets the privilege through [`AGENT_ROLE`] instead.
    MoveToRole(GranteeName),
}

impl Grants {
    /// Returns the corrections that are due.
    pub fn changes(&self, agent_user: &str) -> Vec<Change> {
        let agent_roles = self.agent_roles();
        let change = |holder: &GranteeName| {
            if holder.host.is_empty() {
                return (!agent_roles.contains(holder.user.as_str())).then(|| Change::Revoke(holder.clone()));
            }
            if holder.user != agent_user {
                return Some(Change::Revoke(holder.clone()));
            }
            // An account has one default role, and the agent may need the privileges of the operator's.
            let is_free = self.default_roles.get(&holder.host).is_none_or(|role| role == AGENT_ROLE);
            (self.is_agent_definer && is_free).then(|| Change::MoveToRole(holder.clone()))
        };
        self.holders.iter().filter_map(change).collect()
    }

    /// Returns the roles from which the agent's sessions may have the privilege.
    fn agent_roles(&self) -> BTreeSet<&str> {
        let mut roles = BTreeSet::new();
        let mut pending: Vec<&str> = self.default_roles.values().map(String::as_str).collect();
        pending.push(AGENT_ROLE);
        while let Some(role) = pending.pop() {
            if roles.insert(role) {
                let included = self.included_roles.iter().filter(|(outer, _)| outer == role);
                pending.extend(included.map(|(_, inner)| inner.as_str()));
            }
        }
        roles
    }
}

impl Change {
    /// Returns whether a session of `user` may keep the privilege after this change. Anybody may have activated a role, and the
    /// sessions of an anonymous account have any name.
    pub fn affects_sessions_of(&self, user: &str) -> bool {
        match self {
            Change::Revoke(name) => name.host.is_empty() || name.user.is_empty() || name.user == user,
            Change::MoveToRole(_) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(user: &str, host: &str) -> GranteeName {
        GranteeName { user: user.to_owned(), host: host.to_owned() }
    }

    #[test]
    fn only_the_agent_and_its_roles_keep_the_privilege() {
        let kept = [name("xenon", "localhost"), name("xenon", "%"), name("inner", ""), name(AGENT_ROLE, "")];
        let revoked = [name("root", "localhost"), name("PUBLIC", ""), name("xenon", ""), name("", "%")];
        let mut grants = Grants {
            holders: [kept, revoked.clone()].concat(),
            default_roles: [("%".to_owned(), "outer".to_owned())].into(),
            included_roles: vec![("outer".to_owned(), "inner".to_owned())],
            is_agent_definer: false,
        };
        let mut expected = Vec::from(revoked.map(Change::Revoke));
        assert_eq!(grants.changes("xenon"), expected);

        grants.is_agent_definer = true;
        expected.insert(0, Change::MoveToRole(name("xenon", "localhost")));
        assert_eq!(grants.changes("xenon"), expected);
    }
}
