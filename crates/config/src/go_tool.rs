//! Compatibility with files written for the Go tool: obsolete keys, ignored keys, and keys that serve as comments.

/// A key that is accepted and not used.
pub(crate) struct GoToolKey {
    pub(crate) section: &'static str,
    pub(crate) key: &'static str,
    /// The note to report; empty for none.
    pub(crate) why: &'static str,
}

const fn ignored(section: &'static str, key: &'static str, why: &'static str) -> GoToolKey {
    GoToolKey { section, key, why }
}

/// Keys in files that the Kubernetes operator or the Go tool generated. The capitalised ones are the Go tool's internal
/// copies of other settings, which it overwrote after reading.
pub(crate) const GO_TOOL_KEYS: &[GoToolKey] = &[
    ignored(
        "raft",
        "semi-sync-degrade",
        "not used: a primary never stops waiting for acknowledgements by itself",
    ),
    ignored("raft", "RequestTimeout", ""),
    ignored("mysql", "ReplHost", ""),
    ignored("mysql", "ReplUser", ""),
    ignored("mysql", "ReplPasswd", ""),
    ignored("mysql", "ReplGtidPurged", ""),
    ignored("backup", "Admin", ""),
    ignored("backup", "Passwd", ""),
    ignored("backup", "Host", ""),
    ignored("backup", "Port", ""),
    ignored("backup", "Basedir", ""),
    ignored("backup", "DefaultsFile", ""),
];

/// Looks up a key of the Go tool, ignoring case as the Go tool did.
pub(crate) fn go_tool_key(section: &str, key: &str) -> Option<&'static GoToolKey> {
    GO_TOOL_KEYS.iter().find(|known| known.section == section && known.key.eq_ignore_ascii_case(key))
}

/// Keys that the Go tool read. It ignored every other one.
const GO_KEYS: &[(&str, &[&str])] = &[
    ("server", &["endpoint", "enable-apis", "peer-address"]),
    (
        "raft",
        &[
            "meta-datadir",
            "heartbeat-timeout",
            "election-timeout",
            "admit-defeat-hearbeat-count",
            "purge-binlog-interval",
            "purge-binlog-disabled",
            "super-idle",
            "leader-start-command",
            "leader-stop-command",
            "candidate-wait-for-2nodes",
        ],
    ),
    (
        "mysql",
        &[
            "admin",
            "passwd",
            "host",
            "port",
            "version",
            "basedir",
            "defaults-file",
            "ping-timeout",
            "admit-defeat-ping-count",
            "semi-sync-timeout-for-two-nodes",
            "master-sysvars",
            "slave-sysvars",
            "monitor-disabled",
        ],
    ),
    ("replication", &["user", "passwd", "gtid-purged"]),
    (
        "backup",
        &[
            "ssh-host",
            "ssh-user",
            "ssh-passwd",
            "ssh-port",
            "backupdir",
            "xtrabackup-bindir",
            "backup-iops-limits",
            "backup-use-memory",
            "backup-parallel",
            "mysqld-monitor-interval",
            "max-allowed-local-trx-count",
        ],
    ),
    ("rpc", &["request-timeout"]),
    ("log", &["level"]),
];

/// Whether the key is unknown to the Go tool, so that no file of that tool uses it. Such keys include secrets and
/// certificates, where a typo must not be ignored.
pub(crate) fn is_unknown_to_go_tool(section: &str, key: &str) -> bool {
    !GO_KEYS.iter().any(|(name, keys)| *name == section && keys.contains(&key))
}

/// Whether the key has no effect, so that any value is accepted.
pub(crate) fn is_unused(name: &str) -> bool {
    matches!(
        name,
        "raft.admit-defeat-hearbeat-count"
            | "raft.candidate-wait-for-2nodes"
            | "mysql.version"
            | "mysql.semi-sync-timeout-for-two-nodes"
            | "replication.gtid-purged"
            | "backup.ssh-host"
            | "backup.ssh-user"
            | "backup.ssh-passwd"
            | "backup.ssh-port"
            | "backup.mysqld-monitor-interval"
            | "backup.max-allowed-local-trx-count"
            | "rpc.request-timeout"
    )
}

/// Words that mark a key as a comment.
const COMMENT_WORDS: &[&str] = &[
    "comment",
    "comments",
    "note",
    "notes",
    "remark",
    "remarks",
    "desc",
    "description",
    "memo",
    "readme",
    "todo",
];

/// Whether a key serves as a comment, which JSON lacks: `"_why"`, `"//"`, `"#"`, `"comment"`, `"port-note"`, or text
/// with non-ASCII letters. Also accepts the `"$schema"` of editors.
pub(crate) fn is_comment_key(key: &str) -> bool {
    let marked = key.starts_with(['_', '#', '$']) || key.starts_with("//") || key.trim().is_empty();
    let foreign = || key.chars().any(|c| !c.is_ascii() && c.is_alphabetic());
    let named = || {
        key.split(|c: char| !c.is_ascii_alphabetic())
            .any(|word| COMMENT_WORDS.iter().any(|note| note.eq_ignore_ascii_case(word)))
    };
    marked || foreign() || named()
}

/// Whether a key looks like free text. The caller first rules out a known key with a stray space or typographic dash.
pub(crate) fn is_sentence(key: &str) -> bool {
    !key.is_ascii() || key.contains(char::is_whitespace)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read::sections;

    #[test]
    fn recognizes_all_go_tool_keys() {
        for (section, keys) in GO_KEYS {
            let (_, known) = sections().into_iter().find(|(name, _)| name == section).unwrap();
            for key in *keys {
                assert!(known.contains(key), "{section}.{key}");
            }
        }
        for (section, keys) in sections() {
            for key in keys {
                assert!(!is_comment_key(key), "{section}.{key}");
            }
        }
    }
}
