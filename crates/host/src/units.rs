//! The systemd service that a server runs in, and Xenon's override of it.

use std::path::PathBuf;

/// The directory of overrides that last until the next boot.
pub const UNIT_OVERRIDES: &str = "/run/systemd/system";

/// Returns the file that keeps a server's own unit from starting it, and from deleting its runtime directory.
pub fn override_file(unit: &str) -> PathBuf {
    PathBuf::from(format!("{UNIT_OVERRIDES}/{unit}.d/xenon-takes-over.conf"))
}

/// Returns the system service in whose control group a process runs. Blocking.
pub fn owning_service(pid: i32) -> Option<String> {
    service_in(&std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?)
}

fn service_in(control_groups: &str) -> Option<String> {
    let mut paths = control_groups.lines().filter(|line| line.contains("/system.slice/"));
    paths
        .find_map(|path| path.rsplit('/').next().filter(|name| name.ends_with(".service")).map(str::to_owned))
}

/// Returns whether a unit has the name of a server's, such as `mysql.service` or `mariadb@shop.service`.
pub fn is_server_unit(unit: &str) -> bool {
    ["mysql", "mariadb"].iter().any(|prefix| unit.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_system_services() {
        for (control_groups, expected) in [
            ("0::/system.slice/mysql.service\n", Some("mysql.service")),
            (
                "2:cpu:/\n1:name=systemd:/system.slice/system-mariadb.slice/mariadb@a.service\n",
                Some("mariadb@a.service"),
            ),
            ("0::/user.slice/user-0.slice/session-3.scope\n", None),
            ("0::/\n", None),
        ] {
            assert_eq!(service_in(control_groups).as_deref(), expected, "{control_groups}");
        }
    }
}
