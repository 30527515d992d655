//! SQL expressions for the paths of the relay log.
//!
//! Without the `relay_log` option, MariaDB reports NULL for both variables. Its files are then in the data directory, and
//! are named after the PID file up to the first dot.

/// Expands to the expression for the path without a sequence number.
macro_rules! relay_log_basename {
    () => {
        "IFNULL(@@global.relay_log_basename, \
         CONCAT(@@datadir, SUBSTRING_INDEX(SUBSTRING_INDEX(@@pid_file, '/', -1), '.', 1), '-relay-bin'))"
    };
}

/// Expands to the expression for the path of the index.
macro_rules! relay_log_index {
    () => {
        concat!(
            "IFNULL(@@global.relay_log_index, CONCAT(",
            $crate::relay_log_names::relay_log_basename!(),
            ", '.index'))"
        )
    };
}

pub(crate) use {relay_log_basename, relay_log_index};
