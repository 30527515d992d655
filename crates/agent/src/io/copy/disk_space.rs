//! W4: disk checks for a rebuild: permissions, free space, and which disk holds the data.

use super::{CopyPaths, Result, blocking};
use std::path::Path;
use xenon_backup::{CopyError, Layout, rebuild_dir};
use xenon_gtid::GtidSet;
use xenon_mysqld::MysqldOptions;
use xenon_node::DiskSpace;

impl CopyPaths {
    /// Returns the copy's GTID set, if its files do not record all of it.
    pub(crate) fn executed(&self) -> &GtidSet {
        &self.executed
    }

    /// Returns the location of the replaced data, if there was any.
    pub(crate) fn old_data(&self) -> Option<&Path> {
        self.swap.as_ref().filter(|_| self.had_data).map(xenon_backup::Swap::old)
    }
}

/// Checks that the data directory can be replaced, and measures the free space. Changes nothing.
pub(crate) async fn room(options: &MysqldOptions) -> Result<DiskSpace> {
    let options = options.clone();
    blocking(move || {
        let layout = Layout::of(&options)?;
        let beside = layout.work_parent().to_owned();
        layout.check_writable()?;
        rebuild_dir::check_name(&layout)?;
        let space = rustix::fs::statvfs(&beside).map_err(|error| CopyError::Io {
            doing: "cannot read the free space at",
            path: beside.clone(),
            source: error.into(),
        })?;
        let kept = layout.kept();
        Ok(DiskSpace { data: layout.data, free_bytes: space.f_bavail.saturating_mul(space.f_frsize), kept })
    })
    .await
}

/// Estimates the tablespaces that a copy includes from outside of the data directory; 0 if the layout is unknown.
pub(crate) async fn outside_bytes(options: MysqldOptions) -> u64 {
    blocking(move || Ok(Layout::of(&options)?.outside_bytes())).await.unwrap_or(0)
}

/// Records which disk holds the data directory. Called while the server is running, which proves the disk right.
pub(crate) async fn record_mount(options: MysqldOptions) {
    let noted = tokio::task::spawn_blocking(move || xenon_mysqld::record_mount(&options)).await;
    if let Ok(Err(error)) = noted {
        tracing::warn!(%error, "cannot record which disk holds the data directory");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// Creates a node whose data directory has siblings, like `/var/lib/mysql1` and `/var/lib/mysql2`.
    fn node(beside: &Path, name: &str) -> MysqldOptions {
        let data = beside.join(name);
        std::fs::create_dir(&data).expect("create");
        std::fs::write(data.join("ibdata1"), "data").expect("write");
        let defaults_file = beside.join(format!("{name}.cnf"));
        std::fs::write(&defaults_file, format!("[mysqld]\ndatadir={}\n", data.display())).expect("write");
        let basedir = std::env::var_os("MYSQL_BASEDIR").unwrap_or_else(|| "/usr".into());
        let meta_dir = beside.to_owned();
        MysqldOptions {
            mysqld: xenon_mysqld::find_mysqld(Path::new(&basedir)).expect("a server in MYSQL_BASEDIR"),
            defaults_file,
            extra_args: vec![],
            data_dir: None,
            user: None,
            meta_dir,
        }
    }

    fn work_dirs(beside: &Path) -> usize {
        let entries = std::fs::read_dir(beside).expect("read").flatten();
        entries.filter(|entry| entry.path().join("made-by-xenon").exists()).count()
    }

    #[tokio::test]
    async fn each_node_of_a_host_has_its_own_dirs() {
        let dir = tempfile::tempdir().expect("directory");
        let beside = dir.path();
        let (one, two) = (node(beside, "mysql1"), node(beside, "mysql2"));
        for name in ["mysql2.xenon-old-1-1", "mysql1.xenon-old-1-1", "mysql2.xenon-old-2-1"] {
            std::fs::create_dir(beside.join(name)).expect("create");
        }
        let kept = [room(&one).await.expect("room").kept, room(&two).await.expect("room").kept];
        assert_eq!((kept, work_dirs(beside)), ([1, 2], 0));
        for node in [&one, &two] {
            rebuild_dir::open_empty(node).await.expect("opened");
        }
        rebuild_dir::remove(&one).await.expect("removed");
        assert_eq!(work_dirs(beside), 1, "the other's copy is left alone");
    }
}
