//! Records the data directory's mount point, so that an unmounted disk is not mistaken for lost data. A rebuild would
//! fill the underlying file system, and the next mount would hide the copy.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use xenon_gtid::Uuid;
use xenon_host::{remove_if_exists, replace_file};

use crate::logs::position::server_uuid_in;
use crate::{Defaults, MysqldOptions};

/// The recorded location and identity of a data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Note {
    /// The data directory as configured.
    data: PathBuf,
    /// The mount point; `None` on the root file system.
    mounted_at: Option<PathBuf>,
    server_uuid: Option<Uuid>,
}

fn data_dir(options: &MysqldOptions) -> Option<PathBuf> {
    let defaults = Defaults::of(options).ok()?;
    defaults.data_dir().or_else(|| options.data_dir.clone())
}

/// Records the current mount point and `server_uuid`. Call this while the server is serving. Blocking.
pub fn note_disk(options: &MysqldOptions) -> io::Result<()> {
    let Some(data) = data_dir(options) else { return Ok(()) };
    let folder = std::fs::canonicalize(&data)?;
    let server_uuid = server_uuid_in(&folder).ok().flatten();
    let note = Note {
        mounted_at: folder.ancestors().find(|top| is_top(top)).map(Path::to_owned),
        data,
        server_uuid,
    };
    let path = options.disk_path();
    if read(&path).as_ref() == Some(&note) {
        return Ok(());
    }
    replace_file(&path, &serde_json::to_vec(&note)?, None)
}

/// Returns the recorded mount point if nothing is mounted there now. Blocking.
pub fn disk_missing(options: &MysqldOptions) -> Option<PathBuf> {
    let note = read(&options.disk_path())?;
    let top = note.mounted_at.filter(|top| !is_top(top))?;
    data_dir(options).is_none_or(|data| data == note.data).then_some(top)
}

/// Returns the last data directory, for when neither the option file nor the server names one. Blocking.
pub(crate) fn noted_folder(options: &MysqldOptions) -> Option<PathBuf> {
    read(&options.disk_path()).map(|note| note.data)
}

/// Removes the record when the data is replaced. Blocking.
pub fn forget_disk(options: &MysqldOptions) -> io::Result<()> {
    remove_if_exists(&options.disk_path())
}

/// Returns the missing mount point if another server's data lies beneath it. Data that an operator has moved there has
/// the recorded `server_uuid`, and is accepted.
pub(crate) fn is_hidden_by_disk(options: &MysqldOptions, folder: &Path) -> Option<PathBuf> {
    let note = read(&options.disk_path()).filter(|note| note.data == folder)?;
    let top = note.mounted_at.filter(|top| !is_top(top))?;
    let known = note.server_uuid?;
    let found = server_uuid_in(folder).ok().flatten()?;
    (found != known).then_some(top)
}

fn read(path: &Path) -> Option<Note> {
    serde_json::from_slice(&std::fs::read(path).ok()?).ok()
}

/// Detects a mount point by its device number. The mount table would also list a service manager's bind mounts.
fn is_top(folder: &Path) -> bool {
    let device = |folder: &Path| std::fs::metadata(folder).map(|meta| meta.dev()).ok();
    match (device(folder), folder.parent().map(device)) {
        (Some(own), Some(Some(above))) => own != above,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(folder: &Path, data: &Path) -> MysqldOptions {
        let defaults_file = folder.join("my.cnf");
        std::fs::write(&defaults_file, format!("[mysqld]\ndatadir={}/\n", data.display())).expect("write");
        MysqldOptions {
            data_dir: None,
            mysqld: crate::process::test_mysqld(),
            defaults_file,
            extra_args: vec![],
            user: None,
            meta_dir: folder.to_owned(),
        }
    }

    #[test]
    fn a_disk_that_is_not_mounted_is_missed() {
        let folder = tempfile::tempdir().expect("folder");
        let data = folder.path().join("data");
        std::fs::create_dir(&data).expect("create");
        let options = options(folder.path(), &data);
        assert_eq!(disk_missing(&options), None, "nothing is known");
        note_disk(&options).expect("noted");
        assert_eq!(disk_missing(&options), None);

        // As if one had been mounted there.
        let [old, new] = ["0f0f0f0f-0000-0000-0000-000000000001", "0f0f0f0f-0000-0000-0000-000000000002"];
        let note = |data: &Path| Note {
            data: data.to_owned(),
            mounted_at: Some(folder.path().join("data")),
            server_uuid: old.parse().ok(),
        };
        let write = |note: &Note| {
            std::fs::write(options.disk_path(), serde_json::to_vec(note).expect("text")).expect("write");
        };
        write(&note(&data));
        assert_eq!(disk_missing(&options).as_ref(), Some(&data));
        assert_eq!(is_hidden_by_disk(&options, &data), None, "it is empty");
        let of = |uuid: &str| {
            std::fs::write(data.join("auto.cnf"), format!("[auto]\nserver-uuid={uuid}\n")).expect("write");
            is_hidden_by_disk(&options, &data)
        };
        assert_eq!((of(old), of(new)), (None, Some(data.clone())));
        write(&note(&folder.path().join("elsewhere")));
        assert_eq!(disk_missing(&options), None, "the option file names another folder now");
        forget_disk(&options).expect("forgotten");
        forget_disk(&options).expect("nothing to forget");
    }

    #[test]
    fn the_top_of_a_disk_is_known() {
        assert!(
            is_top(Path::new("/proc")) && !is_top(Path::new("/proc/sys")) && !is_top(Path::new("/nowhere"))
        );
        assert!(!is_top(Path::new("/")));
    }
}
