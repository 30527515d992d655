//! Maps failover phases to their names in MHA.

/// Phase name prefixes, with MHA's phase number and function. MHA's phases 1 (`check_settings`) and 5 (`cleanup`) have
/// no equivalent: agents check continuously and leave nothing to clean up.
const NAMES: [(&str, &str); 7] = [
    ("fence", "2.2 force_shutdown_internal"),
    ("frozen", "2 force_shutdown, 3.1 check_set_latest_slaves"),
    ("rescued", "3.2 save_master_binlog, 3.3.1 find_latest_base_slave, 3.3.3 recover_master"),
    ("caught-up", "3.3.3 recover_master"),
    ("apply-all", "3.3.3 recover_master"),
    ("elected", "3.3.2 select_new_master"),
    ("write-marker", "4 Slaves Recovery Phase"),
];

/// MHA treats the remaining promotion steps as one phase.
const OTHERS: &str = "3.3.4 activated";

/// MHA's name for a phase of a report.
pub(super) fn name(ours: &str) -> &'static str {
    NAMES.iter().find(|(begin, _)| ours.starts_with(begin)).map_or(OTHERS, |(_, theirs)| theirs)
}
