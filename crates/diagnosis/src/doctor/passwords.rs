//! Reports accounts that anybody can use.

use super::Findings;
use xenon_api::Level;
use xenon_plan::{SqlError, brief_list};

const CHECK: &str = "empty-passwords";
const NAMED_MAX: usize = 10;

/// Reports the accounts that have no password.
pub fn check(accounts: Result<Vec<String>, SqlError>, found: &mut Findings) {
    match accounts {
        Ok(accounts) if accounts.is_empty() => found.ok(CHECK, "no account accepts an empty password"),
        Ok(accounts) => found.add(
            CHECK,
            Level::Warn,
            format!(
                "these accounts have no password: {}",
                brief_list(accounts.iter().map(String::as_str), NAMED_MAX)
            ),
            "on the primary: ALTER USER IF EXISTS … IDENTIFIED BY '…', or DROP USER IF EXISTS …",
        ),
        Err(error) => {
            found.add(CHECK, Level::Unknown, error.to_string(), "grant mysql.admin SELECT on mysql.*")
        }
    }
}
