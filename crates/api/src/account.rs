//! MySQL accounts, for `mysql createuser` and the other account commands.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A password on its way to the agent that sets it. `Debug` prints `***`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Password(String);

impl Password {
    /// Returns the plain text, which must never reach a log, an argument or an error.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl From<&str> for Password {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// An account to create.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewAccount {
    /// The user name.
    pub user: String,
    /// The host pattern, such as `%` or `10.0.0.%`.
    pub host: String,
    /// The password.
    pub password: Password,
    /// The account must connect with TLS.
    pub require_tls: bool,
    /// The privileges to grant.
    pub rights: Rights,
}

/// The privileges of a new account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Rights {
    /// No privileges (`USAGE`).
    None,
    /// All privileges, with GRANT OPTION.
    All,
    /// Specific privileges.
    Some {
        /// Privilege names, such as `SELECT`, `CREATE TEMPORARY TABLES` or `ALL`.
        privileges: Vec<String>,
        /// The database, or `*` for all.
        database: String,
        /// The table, or `*` for all.
        table: String,
    },
}

/// An existing account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Account {
    /// The user name; empty for an anonymous account.
    pub user: String,
    /// The host pattern, such as `%` or `10.0.0.%`.
    pub host: String,
    /// The account has the SUPER privilege.
    pub is_super: bool,
    /// The account must connect with TLS.
    pub requires_tls: bool,
    /// The account is locked.
    pub is_locked: bool,
    /// The authentication plugin.
    pub plugin: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_never_printed() {
        let account = NewAccount {
            user: "app".to_owned(),
            host: "%".to_owned(),
            password: Password::from("hush"),
            require_tls: true,
            rights: Rights::All,
        };
        assert!(!format!("{account:?}").contains("hush"));
        let json = serde_json::to_string(&account).expect("JSON");
        assert_eq!(serde_json::from_str::<NewAccount>(&json).expect("the same"), account);
    }
}
