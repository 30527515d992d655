//! Bootstraps a MariaDB data directory.

use std::io::{Seek, Write};
use std::path::Path;
use std::process::Command;

/// Reads a bootstrap script by its name in 10.11. Later series use other names and paths.
pub(crate) fn read(base: &Path, name: &str) -> Vec<u8> {
    let newer = base.join("share/mariadb").join(name.replacen("mysql_", "mariadb_", 1));
    std::fs::read(base.join("share/mysql").join(name)).or_else(|_| std::fs::read(newer)).expect(name)
}

/// Runs `--bootstrap` with `sql`. The server needs its own `tmpdir`, because any starting server clears a shared one.
pub(crate) fn bootstrap(server: &mut Command, sql: &[u8]) {
    // Use a file, because a broken pipe would hide the server's error.
    let mut input = tempfile::tempfile().unwrap();
    input.write_all(sql).unwrap();
    input.rewind().unwrap();
    let output = server.arg("--bootstrap").stdin(input).output().unwrap();
    assert!(output.status.success(), "{}: {}", output.status, String::from_utf8_lossy(&output.stderr));
}
