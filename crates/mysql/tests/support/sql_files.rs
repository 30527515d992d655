//! The statements of which MariaDB makes a data folder.

use std::io::{Seek, Write};
use std::path::Path;
use std::process::Command;

/// One file of them, by its name in 10.11: later series have other names, in another folder.
pub(crate) fn read(base: &Path, name: &str) -> Vec<u8> {
    let newer = base.join("share/mariadb").join(name.replacen("mysql_", "mariadb_", 1));
    std::fs::read(base.join("share/mysql").join(name)).or_else(|_| std::fs::read(newer)).expect(name)
}

/// Has `server` make its data folder of `sql`. It needs a `tmpdir` of its own: any server that starts removes the
/// temporary tables in a shared one.
pub(crate) fn bootstrap(server: &mut Command, sql: &[u8]) {
    // From a file: of a server that ends early, a pipe would tell only that it is broken.
    let mut input = tempfile::tempfile().unwrap();
    input.write_all(sql).unwrap();
    input.rewind().unwrap();
    let output = server.arg("--bootstrap").stdin(input).output().unwrap();
    assert!(output.status.success(), "{}: {}", output.status, String::from_utf8_lossy(&output.stderr));
}
