//! Records the data directory's mount point, so that an unmounted disk is not mistaken for lost data. A rebuild would
//! fill the underlying file system, and the next mount would hide the copy.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use xenon_gtid::Uuid;
use xenon_host::{AtomicWrite, remove_if_exists};

use crate::logs::position::server_uuid_in;
use crate::{Defaults, MysqldOptions};

/// The recorded location and identity of a data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct MountRecord {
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
pub fn record_mount(options: &MysqldOptions) -> io::Result<()> {
    let Some(data) = data_dir(options) else { return Ok(()) };
    let dir = std::fs::canonicalize(&data)?;
    let server_uuid = server_uuid_in(&dir).ok().flatten();
    let record = MountRecord {
        mounted_at: dir.ancestors().find(|mount_point| is_mount_point(mount_point)).map(Path::to_owned),
        data,
        server_uuid,
    };
    let path = options.disk_path();
    if read(&path).as_ref() == Some(&record) {
        return Ok(());
    }
    AtomicWrite::SHARED.write(&path, &serde_json::to_vec(&record)?)
}

/// Returns the recorded mount point if nothing is mounted there now. Blocking.
pub fn disk_missing(options: &MysqldOptions) -> Option<PathBuf> {
    let record = read(&options.disk_path())?;
    let mount_point = record.mounted_at.filter(|mount_point| !is_mount_point(mount_point))?;
    data_dir(options).is_none_or(|data| data == record.data).then_some(mount_point)
}

/// Returns the last data directory, for when neither the option file nor the server names one. Blocking.
pub fn recorded_data_dir(options: &MysqldOptions) -> Option<PathBuf> {
    read(&options.disk_path()).map(|record| record.data)
}

/// Removes the record when the data is replaced. Blocking.
pub fn remove_mount_record(options: &MysqldOptions) -> io::Result<()> {
    remove_if_exists(&options.disk_path())
}

/// Returns the missing mount point if the data in `dir` may be another server's. Only the recorded `server_uuid` shows
/// that an operator has moved the data there. MariaDB stores none, so its operator must delete the record.
pub(crate) fn missing_mount_over_foreign_data(options: &MysqldOptions, dir: &Path) -> Option<PathBuf> {
    let record = read(&options.disk_path()).filter(|record| record.data == dir)?;
    let mount_point = record.mounted_at.filter(|mount_point| !is_mount_point(mount_point))?;
    let is_own = record.server_uuid.is_some() && record.server_uuid == server_uuid_in(dir).ok().flatten();
    (!is_own).then_some(mount_point)
}

fn read(path: &Path) -> Option<MountRecord> {
    serde_json::from_slice(&std::fs::read(path).ok()?).ok()
}

/// Detects a mount point by its device number. The mount table would also list a service manager's bind mounts.
fn is_mount_point(dir: &Path) -> bool {
    let device = |dir: &Path| std::fs::metadata(dir).map(|meta| meta.dev()).ok();
    match (device(dir), dir.parent().map(device)) {
        (Some(own), Some(Some(above))) => own != above,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(dir: &Path, data: &Path) -> MysqldOptions {
        let defaults_file = dir.join("my.cnf");
        std::fs::write(&defaults_file, format!("[mysqld]\ndatadir={}/\n", data.display())).expect("write");
        MysqldOptions {
            data_dir: None,
            mysqld: crate::process::test_mysqld(),
            defaults_file,
            extra_args: vec![],
            user: None,
            meta_dir: dir.to_owned(),
        }
    }

    #[test]
    fn detects_unmounted_disk() {
        let dir = tempfile::tempdir().expect("directory");
        let data = dir.path().join("data");
        std::fs::create_dir(&data).expect("create");
        let options = options(dir.path(), &data);
        assert_eq!(disk_missing(&options), None, "nothing is known");
        record_mount(&options).expect("noted");
        assert_eq!(disk_missing(&options), None);

        // Simulate a disk that was mounted there.
        let [old, new] = ["0f0f0f0f-0000-0000-0000-000000000001", "0f0f0f0f-0000-0000-0000-000000000002"];
        let record = |data: &Path| MountRecord {
            data: data.to_owned(),
            mounted_at: Some(dir.path().join("data")),
            server_uuid: old.parse().ok(),
        };
        let write = |record: &MountRecord| {
            std::fs::write(options.disk_path(), serde_json::to_vec(record).expect("text")).expect("write");
        };
        write(&record(&data));
        assert_eq!(disk_missing(&options).as_ref(), Some(&data));
        assert_eq!(missing_mount_over_foreign_data(&options, &data).as_ref(), Some(&data), "no auto.cnf");
        let of = |uuid: &str| {
            std::fs::write(data.join("auto.cnf"), format!("[auto]\nserver-uuid={uuid}\n")).expect("write");
            missing_mount_over_foreign_data(&options, &data)
        };
        assert_eq!((of(old), of(new)), (None, Some(data.clone())));
        assert_eq!(of("damaged").as_ref(), Some(&data));
        std::fs::remove_file(data.join("auto.cnf")).expect("remove");
        write(&MountRecord { server_uuid: None, ..record(&data) });
        assert_eq!(missing_mount_over_foreign_data(&options, &data).as_ref(), Some(&data), "MariaDB");
        write(&record(&dir.path().join("elsewhere")));
        assert_eq!(disk_missing(&options), None, "the option file names another directory now");
        remove_mount_record(&options).expect("forgotten");
        assert_eq!(missing_mount_over_foreign_data(&options, &data), None);
        remove_mount_record(&options).expect("nothing to forget");
    }

    #[test]
    fn detects_mount_points() {
        assert!(
            is_mount_point(Path::new("/proc"))
                && !is_mount_point(Path::new("/proc/sys"))
                && !is_mount_point(Path::new("/nowhere"))
        );
        assert!(!is_mount_point(Path::new("/")));
    }
}
