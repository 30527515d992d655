//! L3: recognizes replicas that are still logging in while a new primary waits for them.

use crate::account::Members;

/// The connections that have not authenticated yet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Logins {
    /// The addresses of these clients.
    pub from: Vec<String>,
    /// The server looks up the name of each client's host before it answers (`skip_name_resolve` is OFF).
    pub names_are_looked_up: bool,
}

impl Logins {
    /// Returns whether any is a member's. The leader then keeps waiting, because logins at another node would be as
    /// slow.
    pub fn include_members(&self, members: &Members) -> bool {
        self.from.iter().any(|from| members.hosts.iter().flatten().any(|host| host == from))
    }

    /// Returns the warning about slow logins.
    pub fn warning(&self, waited_ms: u64) -> String {
        let seconds = waited_ms / 1000;
        let what = format!(
            "replicas have been logging in to this server for {seconds} s, and it opens for writes once they are \
             connected"
        );
        if self.names_are_looked_up {
            format!(
                "{what}: mysqld looks up the name of each client's host, and the name server is slow or silent. \
                 Repair name resolution, or put skip_name_resolve=ON into [mysqld] on every node"
            )
        } else {
            format!("{what}: check whether the network or mysqld is overloaded")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_members_are_waited_for() {
        let members = Members {
            hosts: [vec!["db1".to_owned(), "10.0.0.1".to_owned()], vec!["10.0.0.2".to_owned()]].into(),
            refused: false,
        };
        let from = |hosts: &[&str]| Logins {
            from: hosts.iter().map(|host| (*host).to_owned()).collect(),
            names_are_looked_up: true,
        };
        assert!(from(&["10.0.0.9", "10.0.0.2"]).include_members(&members));
        assert!(!from(&["10.0.0.9"]).include_members(&members));
        assert!(!from(&[]).include_members(&members));
        assert!(from(&[]).warning(3_000).contains("skip_name_resolve"));
        assert!(!Logins::default().warning(3_000).contains("skip_name_resolve"));
    }
}
