//! Makes room in a data directory that the server's package has initialized. Nothing is deleted.

use super::MANUAL_INSTALLATION;
use crate::failure::{Failure, Outcome};
use anyhow::Context;
use std::ffi::{OsStr, OsString};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

/// The agent ignores entries of the data directory with this prefix.
const AGENT_PREFIX: &str = ".xenon-";
const SYSTEM_SCHEMAS: [&str; 3] = ["mysql", "performance_schema", "sys"];

/// Lists a directory without the entries of the file system and of the agent. A missing directory is empty.
pub(super) fn entries(dir: &Path) -> Outcome<Vec<OsString>> {
    let listed = std::fs::read_dir(dir).and_then(|list| list.map(|entry| Ok(entry?.file_name())).collect());
    let mut names: Vec<OsString> = match listed {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        listed => listed.with_context(|| format!("cannot list {}", dir.display()))?,
    };
    names.retain(|name| name != "lost+found" && !name.to_string_lossy().starts_with(AGENT_PREFIX));
    names.sort();
    Ok(names)
}

/// Fails unless the directory is empty, or belongs to a server without databases.
pub(super) fn require_unused(dir: &Path) -> Outcome {
    let names = entries(dir)?;
    if !names.is_empty() && !xenon_mysqld::holds_data(dir) {
        return Err(Failure::new(format!(
            "{} is neither empty nor a server's data directory",
            dir.display()
        ))
        .hint("move its files away, or correct datadir in the option file"));
    }
    let Some(database) = names.iter().find(|name| is_database(dir, name)) else { return Ok(()) };
    Err(Failure::new(format!("{} holds the database {}", dir.display(), database.display()))
        .hint(MANUAL_INSTALLATION))
}

fn is_database(dir: &Path, name: &OsStr) -> bool {
    let (path, name) = (dir.join(name), name.to_string_lossy());
    // Some packages create an empty schema named test.
    let is_empty_test =
        name == "test" && entries(&path).is_ok_and(|files| files.iter().all(|file| file == "db.opt"));
    path.is_dir() && !name.starts_with(['#', '.']) && !SYSTEM_SCHEMAS.contains(&&*name) && !is_empty_test
}

/// Empties the data directory of a stopped server, and returns the new place of its files. The directory itself stays,
/// because it may be a mount point or have a security label.
pub(super) fn set_aside(dir: &Path) -> Outcome<Option<PathBuf>> {
    let Some(inside) = move_to_subdirectory(dir, "before-setup")? else { return Ok(None) };
    // The rename fails across file systems, and if the name is in use.
    let beside = dir.with_extension("before-xenon");
    Ok(Some(if std::fs::rename(&inside, &beside).is_ok() { beside } else { inside }))
}

/// Moves the entries into a subdirectory that the agent ignores, or continues an interrupted move.
pub(super) fn move_to_subdirectory(dir: &Path, label: &str) -> Outcome<Option<PathBuf>> {
    let mut names = entries(dir)?;
    if names.is_empty() {
        return Ok(None);
    }
    // The system schema goes last, because `require_unused` recognizes a data directory by it.
    names.sort_by_key(|name| name == "mysql");
    let kept = (1..u32::MAX)
        .map(|number| dir.join(format!("{AGENT_PREFIX}{label}-{number}")))
        .find(|kept| names.iter().all(|name| kept.join(name).symlink_metadata().is_err()))
        .context("no directory name is free")?;
    let move_all = || {
        let owner = dir.metadata()?;
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&kept)?;
        // Backup tools walk the whole data directory as the server's user.
        xenon_host::set_owner(&kept, owner.uid(), owner.gid())?;
        names.iter().try_for_each(|name| std::fs::rename(dir.join(name), kept.join(name)))?;
        xenon_host::sync_dir(&kept).and_then(|()| xenon_host::sync_dir(dir))
    };
    move_all().with_context(|| format!("cannot move the files to {}", kept.display()))?;
    Ok(Some(kept))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create(dir: &Path, files: &str) {
        for path in files.split_whitespace().map(|file| dir.join(file)) {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, files).unwrap();
        }
    }

    #[test]
    fn accepts_only_a_server_without_databases() {
        for (files, is_unused) in [
            ("lost+found/1", true),
            ("mysql/a sys/b #innodb_redo/c test/db.opt ibdata1", true),
            ("mysql/a test/t.ibd", false),
            ("mysql/a shop/db.opt", false),
            ("notes.txt", false),
        ] {
            let dir = tempfile::tempdir().unwrap();
            create(dir.path(), files);
            assert_eq!(require_unused(dir.path()).is_ok(), is_unused, "{files}");
        }
    }

    #[test]
    fn continues_a_move_and_overwrites_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let [first, rest, second] = ["ibdata1", "mysql/a", "ibdata1 mysql/a"].map(|files| {
            create(dir.path(), files);
            move_to_subdirectory(dir.path(), "before-setup").unwrap().unwrap()
        });
        assert!(first == rest && first != second);
        assert_eq!(std::fs::read_to_string(first.join("ibdata1")).unwrap(), "ibdata1");
    }
}
