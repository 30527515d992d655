//! What MHA calls the phases of a failover.

/// Our phases by how their names begin, with MHA's number and function. Its 1 (`check_settings`) and 5 (`cleanup`)
/// have none here: agents watch all the time, and leave nothing to clean.
const NAMES: [(&str, &str); 7] = [
    ("fence", "2.2 force_shutdown_internal"),
    ("frozen", "2 force_shutdown, 3.1 check_set_latest_slaves"),
    ("rescued", "3.2 save_master_binlog, 3.3.1 find_latest_base_slave, 3.3.3 recover_master"),
    ("caught-up", "3.3.3 recover_master"),
    ("apply-all", "3.3.3 recover_master"),
    ("elected", "3.3.2 select_new_master"),
    ("write-marker", "4 Slaves Recovery Phase"),
];

/// The steps that make the winner a primary are one phase there.
const OTHERS: &str = "3.3.4 activated";

/// MHA's name for a phase of a report.
pub(super) fn name(ours: &str) -> &'static str {
    NAMES.iter().find(|(begin, _)| ours.starts_with(begin)).map_or(OTHERS, |(_, theirs)| theirs)
}
