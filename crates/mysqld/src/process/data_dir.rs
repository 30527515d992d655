//! Detects that a running mysqld's data directory was moved or deleted.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use xenon_plan::DataDirState;

/// The kernel's suffix for an unlinked directory.
const DELETED: &str = " (deleted)";

/// Compares mysqld's working directory, which is its data directory, with the path `data`. Blocking.
pub fn dir_of(pid: i32, data: &Path) -> DataDirState {
    // Resolve both through /proc, so that they are in the process's mount namespace.
    let (Ok(works_in), Ok(link)) =
        (std::fs::metadata(format!("/proc/{pid}/cwd")), std::fs::read_link(format!("/proc/{pid}/cwd")))
    else {
        return DataDirState::Unknown;
    };
    let root = format!("/proc/{pid}/root");
    let inside = Path::new(&root).join(data.strip_prefix("/").unwrap_or(data));
    match std::fs::metadata(&inside) {
        Ok(named) if (named.dev(), named.ino()) == (works_in.dev(), works_in.ino()) => {
            // After `rm -rf data/*` the directory is the same, and the server works on files without a name.
            let is_emptied = !super::start::holds_data(&inside) && inside.exists();
            return if is_emptied { DataDirState::Deleted } else { DataDirState::InPlace };
        }
        Ok(_) => {}
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        // No permission, or the disk fails: other checks notice that.
        Err(_) => return DataDirState::Unknown,
    }
    let link = link.to_string_lossy();
    if link.ends_with(DELETED) { DataDirState::Deleted } else { DataDirState::Moved(link.into_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn detects_moved_and_deleted_data_dir() {
        let parent = tempfile::tempdir().expect("directory");
        let (data, elsewhere) = (parent.path().join("data"), parent.path().join("elsewhere"));
        std::fs::create_dir_all(data.join("mysql")).expect("create");
        let mut child = Command::new("sleep").arg("60").current_dir(&data).spawn().expect("sleep runs");
        let pid = i32::try_from(child.id()).expect("pid");
        let now = || dir_of(pid, &data);
        let right = now();
        std::fs::remove_dir(data.join("mysql")).expect("remove");
        let emptied = now();
        std::fs::rename(&data, &elsewhere).expect("move");
        let moved = now();
        // Another one in its place is not it.
        std::fs::create_dir(&data).expect("create");
        let replaced = now();
        std::fs::remove_dir(&elsewhere).expect("remove");
        let deleted = now();
        child.kill().expect("kill");
        child.wait().expect("reap");
        let elsewhere = DataDirState::Moved(elsewhere.to_string_lossy().into_owned());
        assert_eq!(
            [right, emptied, moved, replaced, deleted],
            [
                DataDirState::InPlace,
                DataDirState::Deleted,
                elsewhere.clone(),
                elsewhere,
                DataDirState::Deleted
            ]
        );
        assert_eq!(now(), DataDirState::Unknown, "the process is gone");
    }
}
