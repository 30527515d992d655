//! The input with which `mariadbd --bootstrap` creates the system tables.

use std::io::{self, ErrorKind};
use std::path::PathBuf;

const HELP_SCRIPT: &str = "fill_help_tables.sql";
/// The server's scripts in order, and whether each is required. Newer versions replace `mysql_` with `mariadb_`.
const SCRIPTS: [(&str, bool); 6] = [
    ("mysql_system_tables.sql", true),
    ("mysql_performance_tables.sql", true),
    ("mysql_system_tables_data.sql", true),
    (HELP_SCRIPT, false),
    ("maria_add_gis_sp_bootstrap.sql", false),
    ("mysql_sys_schema.sql", false),
];
const SCRIPT_DIRS: [&str; 3] = ["share/mariadb", "share/mysql", "share"];
const PROLOGUE: &str = "CREATE DATABASE mysql;\nUSE mysql;\n";
/// The scripts create a root account without a password for every name of this host.
const EPILOGUE: &str = "DELETE FROM mysql.global_priv WHERE Host <> 'localhost';\n\
     DELETE FROM mysql.proxies_priv WHERE Host <> 'localhost';\n";

/// The content of the tables behind `HELP`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HelpTables {
    /// As after `mariadb-install-db`.
    Filled,
    /// For data that is copied often, and should be small.
    Empty,
}

/// Joins the scripts that it finds below these base directories. Blocking.
pub fn system_table_statements(bases: &[PathBuf], help: HelpTables) -> io::Result<Vec<u8>> {
    let dirs: Vec<_> = bases.iter().flat_map(|base| SCRIPT_DIRS.map(|dir| base.join(dir))).collect();
    let mut scripts = vec![PROLOGUE.as_bytes().to_vec()];
    for (name, is_required) in SCRIPTS {
        if name == HELP_SCRIPT && help == HelpTables::Empty {
            continue;
        }
        let names = [name.replacen("mysql_", "mariadb_", 1), name.to_owned()];
        let mut files = dirs.iter().flat_map(|dir| names.each_ref().map(|name| dir.join(name)));
        if let Some(file) = files.find(|file| file.is_file()) {
            let unreadable = |error| io::Error::other(format!("cannot read {}: {error}", file.display()));
            scripts.push(std::fs::read(&file).map_err(unreadable)?);
        } else if is_required {
            let why = format!("the server's share directory has no {name}");
            return Err(io::Error::new(ErrorKind::NotFound, why));
        }
    }
    scripts.push(EPILOGUE.as_bytes().to_vec());
    Ok(scripts.join(&b'\n'))
}
