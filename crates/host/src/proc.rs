//! Reads facts about the host from `/proc`.

use rustix::process::Pid;

/// Returns the kernel's boot ID, which changes at every reboot.
pub fn boot_id() -> Option<String> {
    kernel_value("random/boot_id")
}

/// Returns the host name, or an empty string if it is unknown.
pub fn hostname() -> String {
    kernel_value("hostname").unwrap_or_default()
}

/// Returns whether this process runs in a container of Xenon, whose first process is Xenon or a wrapper around it.
pub fn in_container() -> bool {
    let command = std::fs::read_to_string("/proc/1/cmdline").unwrap_or_default();
    command.split('\0').any(|word| matches!(word.rsplit('/').next(), Some("xenon" | "xenoncli")))
}

fn kernel_value(name: &str) -> Option<String> {
    let text = std::fs::read_to_string(format!("/proc/sys/kernel/{name}")).ok()?;
    Some(text.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Lists the processes of this PID namespace.
pub fn processes() -> impl Iterator<Item = Pid> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok().and_then(Pid::from_raw))
}
