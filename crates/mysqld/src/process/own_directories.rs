//! Hides the agent's directories from MariaDB, which lists every subdirectory of its data directory as a database.
//! `mariadb-dump --all-databases` then fails with error 1102 (seen on 10.11).

use std::collections::BTreeSet;
use std::path::Path;

const PREFIX: &str = ".xenon-";
/// A rebuild creates this directory while the server runs.
const REBUILD: &str = ".xenon-rebuild";
/// Old data gets the second prefix while it is deleted.
const RENAMED: (&str, &str) = (".xenon-old-", ".xenon-removed-");

/// Returns the values for `ignore_db_dirs`, which takes no patterns. Blocking.
pub fn own_directories(data_dir: &Path) -> BTreeSet<String> {
    let entries = std::fs::read_dir(data_dir).into_iter().flatten().flatten();
    let existing = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names = BTreeSet::from([REBUILD.to_owned()]);
    for name in existing.filter(|name| name.starts_with(PREFIX)) {
        names.insert(name.replacen(RENAMED.0, RENAMED.1, 1));
        names.insert(name);
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_present_and_future_directories() {
        let data = tempfile::tempdir().unwrap();
        for name in ["shop", ".xenon-before-setup-1", ".xenon-old-7"] {
            std::fs::create_dir(data.path().join(name)).unwrap();
        }
        let expected = [".xenon-before-setup-1", ".xenon-old-7", ".xenon-rebuild", ".xenon-removed-7"];
        assert_eq!(Vec::from_iter(own_directories(data.path())), expected);
    }
}
