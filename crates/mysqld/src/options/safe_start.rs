//! Checks that an option file makes the server start read-only, whoever starts it (L5).

use crate::{Defaults, MysqldOptions};

/// Returns the lines that a MariaDB option file lacks for a safe start by another program: read-only, replication
/// stopped, and relay logs kept. MariaDB has no `SET PERSIST`. Blocking.
pub fn missing_safe_start_options(options: &MysqldOptions) -> Vec<&'static str> {
    // mysqld would not start with an unreadable option file either.
    let Ok(defaults) = Defaults::of(options) else { return Vec::new() };
    [
        (defaults.is_on("read_only"), "read_only = ON"),
        (defaults.is_on("skip_slave_start"), "skip_slave_start = ON"),
        (!defaults.is_on("relay_log_recovery"), "relay_log_recovery = OFF"),
    ]
    .into_iter()
    .filter_map(|(is_so, line)| (!is_so).then_some(line))
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_missing_safe_start_options() {
        let dir = tempfile::tempdir().expect("a directory");
        let options = MysqldOptions {
            mysqld: crate::process::test_mysqld(),
            defaults_file: dir.path().join("my.cnf"),
            extra_args: Vec::new(),
            data_dir: None,
            user: None,
            meta_dir: dir.path().to_owned(),
        };
        assert!(missing_safe_start_options(&options).is_empty(), "there is no such file");
        for (text, lacks) in [
            ("", &["read_only = ON", "skip_slave_start = ON"][..]),
            ("read-only\nskip-slave-start=1", &[]),
            (
                "read_only=0\nskip_slave_start\nrelay-log-recovery=ON",
                &["read_only = ON", "relay_log_recovery = OFF"],
            ),
        ] {
            std::fs::write(&options.defaults_file, format!("[mysqld]\n{text}\n")).expect("written");
            assert_eq!(missing_safe_start_options(&options), lacks, "{text}");
        }
    }
}
