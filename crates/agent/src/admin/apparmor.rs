//! Detects directories that AppArmor forbids mysqld to write to. Packaged profiles allow only the default directories.

use std::path::{Path, PathBuf};
use xenon_diagnosis::doctor::{APPARMOR_LOCAL, APPARMOR_PROFILE};

const PROFILE_LINES_MAX: usize = 10_000;
/// Limit on the brace expansions of one rule.
const EXPANSIONS_MAX: usize = 64;

/// Returns the directories that an enforcing profile denies to mysqld. Empty if mysqld is unconfined.
pub(super) fn denied(mysqld: Option<u32>, dirs: &[PathBuf]) -> Vec<PathBuf> {
    if !is_confined(mysqld) {
        return Vec::new();
    }
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let rules = format!("{}\n{}", read(APPARMOR_PROFILE), read(APPARMOR_LOCAL));
    dirs.iter().filter(|dir| !may_write(&rules, dir)).cloned().collect()
}

/// Checks both the process's label and the kernel's profile list, which not every user can read.
fn is_confined(mysqld: Option<u32>) -> bool {
    let of_process = mysqld
        .into_iter()
        .flat_map(|pid| [format!("/proc/{pid}/attr/apparmor/current"), format!("/proc/{pid}/attr/current")]);
    let mut lists = of_process.chain(["/sys/kernel/security/apparmor/profiles".to_owned()]);
    lists.any(|path| std::fs::read_to_string(path).is_ok_and(|list| enforces(&list)))
}

/// Searches for a line such as `/usr/sbin/mysqld (enforce)`.
fn enforces(list: &str) -> bool {
    list.lines().any(|line| {
        let name = line.trim_matches(['\0', ' ']).strip_suffix(" (enforce)");
        name.is_some_and(|name| name.rsplit('/').next() == Some("mysqld"))
    })
}

/// Returns whether a rule lets mysqld write in this directory and its subdirectories.
fn may_write(rules: &str, dir: &Path) -> bool {
    let file = dir.join("a/b").display().to_string();
    rules.lines().take(PROFILE_LINES_MAX).any(|line| {
        let rule = line.trim();
        // This abstraction allows the shared temporary directories.
        if rule.contains("<abstractions/user-tmp>") {
            return ["/tmp/", "/var/tmp/"].iter().any(|tmp| file.starts_with(tmp));
        }
        let rule = rule.strip_prefix("owner ").unwrap_or(rule);
        let Some(rule) = rule.strip_suffix(',').filter(|rule| !rule.starts_with(['#', '@'])) else {
            return false;
        };
        if rule == "file" {
            return true;
        }
        let Some((pattern, rights)) = rule.rsplit_once(char::is_whitespace) else { return false };
        let pattern = pattern.trim().trim_matches('"');
        pattern.starts_with('/') && rights.contains('w') && matches(pattern, &file)
    })
}

/// Matches an AppArmor glob: `**` is any text, `*` any text within a path component, `{a,b}` either alternative.
fn matches(pattern: &str, path: &str) -> bool {
    let mut left = vec![pattern.to_owned()];
    for _ in 0..EXPANSIONS_MAX {
        let Some(pattern) = left.pop() else { return false };
        let braces = pattern.find('}').and_then(|end| Some((pattern.get(..end)?.rfind('{')?, end)));
        let Some((begin, end)) = braces else {
            if matches_wildcards(&pattern, path) {
                return true;
            }
            continue;
        };
        let (before, choices, after) = (&pattern[..begin], &pattern[begin + 1..end], &pattern[end + 1..]);
        left.extend(choices.split(',').map(|choice| format!("{before}{choice}{after}")));
    }
    false
}

/// Matches a glob without braces in one pass, tracking every reachable offset in the path.
fn matches_wildcards(pattern: &str, path: &str) -> bool {
    let path = path.as_bytes();
    let mut at = vec![false; path.len() + 1];
    at[0] = true;
    let mut rest = pattern.as_bytes();
    while let Some(first) = rest.first() {
        let any = rest.starts_with(b"**");
        rest = &rest[if any { 2 } else { 1 }..];
        if any || *first == b'*' {
            for place in 1..at.len() {
                at[place] |= at[place - 1] && (any || path[place - 1] != b'/');
            }
        } else {
            for place in (1..at.len()).rev() {
                at[place] = at[place - 1] && (*first == b'?' || path[place - 1] == *first);
            }
            at[0] = false;
        }
    }
    at.last() == Some(&true)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Modelled on the packaged profile.
    const RULES: &str = "#include <tunables/global>\n/usr/sbin/mysqld {\n  #include <abstractions/user-tmp>\n  /etc/mysql/** r,\n  \
         # /backup/** rwk,\n  /var/lib/mysql/ r,\n  /var/lib/mysql/** rwk,\n  /{,var/}run/mysqld/* rw,\n  owner \"/my data/**\" rwk,\n}\n";

    #[test]
    fn dirs_that_mysqld_may_write_to() {
        for (dir, may) in [
            ("/var/lib/mysql", true),
            ("/var/lib/mysql.xenon-rebuild", false),
            ("/var/lib/xenon", false),
            ("/backup", false),
            ("/etc/mysql", false),
            ("/tmp/x", true),
            ("/run/mysqld", false),
            ("/my data/1", true),
        ] {
            assert_eq!(may_write(RULES, Path::new(dir)), may, "{dir}");
        }
        assert!(may_write("  /{backup,srv/{a,b}}/** rwk,", Path::new("/srv/b")));
        assert!(may_write("  file,", Path::new("/anywhere")));
    }

    #[test]
    fn only_an_enforcing_profile_of_mysqld_counts() {
        assert!(enforces("/usr/sbin/cupsd (enforce)\n/usr/sbin/mysqld (enforce)\n"));
        assert!(enforces("mysqld (enforce)\n\0"));
        for other in ["/usr/sbin/mysqld (complain)", "docker-default (enforce)", "unconfined", ""] {
            assert!(!enforces(other), "{other}");
        }
    }
}
