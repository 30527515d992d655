//! The reasons for refusing an import or an adoption.

use serde::{Deserialize, Serialize};

/// A reason for a refusal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacle {
    /// The problem.
    pub what: String,
    /// The way to remove it.
    pub remedy: String,
}

/// An obstacle that the operator can accept by its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Risk {
    /// The name for `--accept`: a setting, a user, or a reader of the binary log.
    pub name: String,
    /// The problem.
    pub what: String,
    /// The way to remove it.
    pub remedy: String,
}

impl Risk {
    /// Describes accounts that have the user name of the configuration key `key`, and another password than Xenon's.
    pub fn of_collision(key: &str, user: &str, hosts: &[String]) -> Option<Risk> {
        if hosts.is_empty() {
            return None;
        }
        let accounts =
            crate::brief_list(hosts.iter().map(|host| format!("'{user}'@'{host}'")), super::LISTED_MAX);
        Some(Risk {
            name: user.to_owned(),
            what: format!(
                "{accounts} has the name of Xenon's own account ({key}) and another password. Its clients would be \
                 refused, and a later change to it would change Xenon's account"
            ),
            remedy: format!(
                "rename that account, or change {key} on every node and rename any account that Xenon has created"
            ),
        })
    }
}

/// Returns the risks whose names are not in `accepted`, as obstacles.
pub fn unaccepted(risks: &[Risk], accepted: &[String]) -> Vec<Obstacle> {
    let open = risks.iter().filter(|risk| !accepted.contains(&risk.name));
    open.map(|Risk { name, what, remedy }| Obstacle {
        what: what.clone(),
        remedy: format!("{remedy}. To go ahead regardless: --accept {name}"),
    })
    .collect()
}
