//! The statements of which MariaDB makes a data folder.

use std::path::Path;

/// One file of them, by its name in 10.11: later series have other names, in another folder.
pub(crate) fn read(base: &Path, name: &str) -> Vec<u8> {
    let newer = base.join("share/mariadb").join(name.replacen("mysql_", "mariadb_", 1));
    std::fs::read(base.join("share/mysql").join(name)).or_else(|_| std::fs::read(newer)).expect(name)
}
