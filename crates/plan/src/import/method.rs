//! Decides whether an import may copy files instead of rows.
//!
//! A physical copy is faster, and survives schema changes. The logical copy is always the fallback.

use super::{ImportFacts, is_provider_account};
use crate::rebuild::can_clone;

/// A logical copy of less takes seconds, which is shorter than the restarts of a physical one.
const BYTES_MIN: u64 = 64 << 20;
/// A slower CLONE keeps a schema change waiting, and the redo log can overtake a slower backup tool.
const THROTTLE_MIN_MIB_S: u32 = 8;

/// Returns whether a physical copy of `donor` would pay. A `throttle_mib_s` of 0 means no limit.
pub fn favours_physical_copy(donor: &ImportFacts, throttle_mib_s: u32) -> bool {
    let is_fast = throttle_mib_s == 0 || throttle_mib_s >= THROTTLE_MIN_MIB_S;
    is_fast && donor.row_bytes + donor.index_bytes >= BYTES_MIN
}

/// Returns the reason why `node` cannot CLONE `donor` with the account that has read the donor's facts.
pub fn clone_obstacle(donor: &ImportFacts, node: &ImportFacts) -> Option<String> {
    let (from, to) = (donor.dialect.version.to_string(), node.dialect.version.to_string());
    let why = if !donor.dialect.has_clone() {
        "it has no CLONE".to_owned()
    } else if !can_clone(&from, &to) {
        format!("MySQL {to} cannot clone {from}")
    } else if donor.accounts.iter().any(|account| is_provider_account(&account.user)) {
        "it is a managed service".to_owned()
    } else if donor.variable("clone_max_concurrency").is_empty() {
        "its clone plugin is not loaded (INSTALL PLUGIN clone SONAME 'mysql_clone.so')".to_owned()
    } else if donor.variable("clone_block_ddl") != "OFF" {
        "its CLONE blocks schema changes, as before 8.0.27 or with clone_block_ddl".to_owned()
    } else if !donor.lacks(&["BACKUP_ADMIN"]).is_empty() {
        "the account lacks BACKUP_ADMIN".to_owned()
    } else {
        return None;
    };
    Some(why)
}
