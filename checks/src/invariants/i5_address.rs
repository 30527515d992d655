//! I5: at most one writable node holds the service address.
//!
//! Only timed models check this, because it depends on the lease expiring before another election (L1, V1). Only
//! confirmed leaders count: a crashed agent removes no address, and a resuming one (T3) does not claim leadership yet.

use crate::state::State;

pub(crate) fn holds(state: &State) -> bool {
    state
        .nodes
        .iter()
        .filter(|node| node.address && node.is_confirmed_leader() && node.mysqld.writable)
        .count()
        <= 1
}
