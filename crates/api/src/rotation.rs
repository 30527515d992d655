//! The facts on which a change of credentials relies, besides the members' stages.

use crate::NodeStatus;
use serde::{Deserialize, Serialize};

/// The state of a server's accounts after its agent has given them the passwords in use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServerPasswords {
    /// The accounts have those passwords.
    Current {
        /// The accounts of the same users that have another password, and that somebody else manages.
        except: Vec<String>,
    },
    /// The passwords could not be checked or set, for this reason.
    Failed(String),
}

impl NodeStatus {
    /// Returns whether the node is in its own member list.
    pub fn lists_itself(&self) -> bool {
        self.members.iter().any(|member| member.id == self.id)
    }

    /// Returns the status of this node's cluster's leader, whose member list is the one that counts.
    ///
    /// The old leader of a lost site may still run, but its term is lower. A follower's list proves nothing, because it
    /// may not have received the entry of a new member yet.
    pub fn current_leader<'a>(
        &self,
        statuses: impl IntoIterator<Item = &'a NodeStatus>,
    ) -> Option<&'a NodeStatus> {
        let leaders = statuses.into_iter().filter(|it| it.leads() && it.cluster == self.cluster);
        leaders.filter(|it| it.view_id >= self.view_id).max_by_key(|it| it.view_id)
    }
}
