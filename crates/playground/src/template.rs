//! Data directory templates, initialized once per server version, cached, and copied for each node.
//!
//! Initialization takes five seconds, and a copy less than one. Accounts are created during initialization, outside the
//! binlog, so no node starts with errant transactions. Their random passwords are stored in a private file beside the
//! template, so all clusters of one user share them.

use crate::directory::create_private_dir;
use crate::files::{own_tmpdir, random_text, write_private};
use crate::installation::Installation;
use crate::node::Account;
use anyhow::{Context, Result, anyhow, bail};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use xenon_dialect::Flavor;
use xenon_mysqld::{HelpTables, path_option, server_command, system_table_statements};

/// The redo log size during and after initialization. With a smaller log, initialization waits for checkpoints.
pub const REDO_CAPACITY: &str = "32M";

/// Version of the templates' content, so that an older template is not used.
const LAYOUT_VERSION: u32 = 1;
const INITIALIZE_TIMEOUT: Duration = Duration::from_secs(180);
/// An incomplete template of this age was left behind by a dead process.
const ABANDONED_AGE: Duration = Duration::from_secs(900);
/// Chunk size in bytes for detecting holes in a sparse copy.
const CHUNK_BYTES: usize = 64 << 10;

/// A directory with fresh data of one server version.
#[derive(Debug, Clone)]
pub struct DataTemplate {
    dir: PathBuf,
    /// The accounts in it.
    pub logins: Logins,
}

/// The accounts in a template.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Logins {
    /// The account with all privileges.
    pub admin: Account,
    pub(crate) app: Account,
}

impl DataTemplate {
    /// Returns the cached template for this server and the account host `clients`, creating it if needed. Uses `fallback`
    /// if there is no cache directory.
    pub fn obtain(base: &Installation, clients: &str, fallback: &Path) -> Result<Self> {
        let cache = cache_dir().filter(|cache| create_private_dir(cache).is_ok());
        let parent = cache.as_deref().unwrap_or(fallback);
        let from = clients.split('/').next().unwrap_or_default();
        let version = match base.flavor {
            Flavor::MySql => base.version.clone(),
            Flavor::MariaDb => format!("mariadb-{}", base.version),
        };
        let name = format!("data-{version}-{LAYOUT_VERSION}-{from}-{}", rustix::process::geteuid().as_raw());
        let dir = parent.join(&name);
        if let Some(found) = Self::at(&dir) {
            return Ok(found);
        }
        remove_abandoned(parent, &name);
        let staging = tempfile::Builder::new()
            .prefix(&format!("{name}.making-"))
            .tempdir_in(parent)
            .with_context(|| format!("cannot write {}", parent.display()))?;
        initialize(base, clients, staging.path())?;
        // Another process may have created an equivalent template in the meantime.
        let made = staging.keep();
        if fs::rename(&made, &dir).is_err() {
            let found = Self::at(&dir);
            if found.is_none() {
                // An invalid template occupies the path.
                let _ = fs::remove_dir_all(&dir);
                fs::rename(&made, &dir).with_context(|| format!("cannot create {}", dir.display()))?;
            } else {
                let _ = fs::remove_dir_all(&made);
            }
        }
        Self::at(&dir).ok_or_else(|| anyhow!("{} was made, but cannot be read", dir.display()))
    }

    fn at(dir: &Path) -> Option<Self> {
        // This file is written last, so it marks a complete template.
        let text = fs::read_to_string(dir.join("logins.json")).ok()?;
        let logins = serde_json::from_str(&text).ok()?;
        Some(Self { dir: dir.to_owned(), logins })
    }

    /// Copies the data to a new directory.
    pub fn copy_to(&self, data: &Path) -> Result<()> {
        copy_dir(&self.dir.join("data"), data)
            .with_context(|| format!("the data directory {} cannot be filled", data.display()))
    }
}

fn cache_dir() -> Option<PathBuf> {
    let from = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    from("XENON_CACHE")
        .or_else(|| from("XDG_CACHE_HOME").map(|dir| dir.join("xenon")))
        .or_else(|| from("HOME").or_else(std::env::home_dir).map(|home| home.join(".cache/xenon")))
        .filter(|dir| dir.is_absolute())
}

fn remove_abandoned(parent: &Path, name: &str) {
    let prefix = format!("{name}.making-");
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let old = entry
            .metadata()
            .and_then(|metadata| metadata.modified())
            .is_ok_and(|made| SystemTime::now().duration_since(made).is_ok_and(|age| age > ABANDONED_AGE));
        if old && entry.file_name().to_string_lossy().starts_with(&prefix) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

fn initialize(base: &Installation, clients: &str, dir: &Path) -> Result<()> {
    let account = |user: &str| Account { user: user.to_owned(), password: random_text(24) };
    let logins = Logins { admin: account("root"), app: account("app") };
    let (init, data) = (dir.join("init.sql"), dir.join("data"));
    let accounts = init_statements(base.flavor, &logins, clients);
    let mut command = server_command(&base.mysqld);
    command
        .arg("--no-defaults")
        .arg(path_option("--basedir=", &base.dir))
        .arg(path_option("--datadir=", &data))
        .args(own_tmpdir(dir).map(|option| format!("--{option}")))
        .arg("--innodb-buffer-pool-size=64M")
        // An interrupted initialization is repeated, so its commits need not be durable.
        .arg("--innodb-flush-log-at-trx-commit=2");
    let mode = match base.flavor {
        Flavor::MySql => {
            write_private(&init, &accounts)?;
            command
                .arg(path_option("--init-file=", &init))
                .arg("--disable-log-bin")
                .arg(format!("--loose-innodb-redo-log-capacity={REDO_CAPACITY}"));
            "--initialize-insecure"
        }
        Flavor::MariaDb => {
            let tables = system_table_statements(std::slice::from_ref(&base.dir), HelpTables::Empty)
                .with_context(|| format!("{} lacks files of the server's package", base.dir.display()))?;
            write_private(&init, &(String::from_utf8(tables)? + &accounts))?;
            create_private_dir(&data)?;
            command.arg(format!("--innodb-log-file-size={REDO_CAPACITY}")).stdin(File::open(&init)?);
            "--bootstrap"
        }
    };
    if rustix::process::geteuid().is_root() {
        command.arg("--user=root");
    }
    let log = dir.join("initialize.log");
    let output_text = File::create(&log).with_context(|| format!("cannot write {}", log.display()))?;
    let child = command
        .arg(mode)
        .stdout(output_text.try_clone()?)
        .stderr(output_text)
        .spawn()
        .with_context(|| format!("cannot run {}", base.mysqld.display()))?;
    let program = base.flavor.program();
    let status =
        xenon_host::wait_within(child, INITIALIZE_TIMEOUT).with_context(|| format!("{program} {mode}"))?;
    if !status.success() {
        let output_text = fs::read_to_string(&log).unwrap_or_default();
        let last: Vec<&str> = output_text.lines().rev().take(8).collect();
        let last: Vec<&str> = last.into_iter().rev().collect();
        bail!("{program} {mode} failed ({status}); the end of its log:\n{}", last.join("\n"));
    }
    // Each copy must generate its own server_uuid.
    fs::remove_file(data.join("auto.cnf")).ok();
    fs::remove_file(&init)?;
    write_private(&dir.join("logins.json"), &serde_json::to_string(&logins)?)
}

/// Returns the account statements, one per line as an init file requires.
fn init_statements(flavor: Flavor, logins: &Logins, clients: &str) -> String {
    let Logins { admin, app } = logins;
    let local_root = match flavor {
        Flavor::MySql => format!("ALTER USER 'root'@'localhost' IDENTIFIED BY '{}';\n", admin.password),
        // Distribution packages also allow socket authentication.
        Flavor::MariaDb => format!(
            "FLUSH PRIVILEGES;\n\
             ALTER USER 'root'@'localhost' IDENTIFIED VIA mysql_native_password USING PASSWORD('{}') OR unix_socket;\n",
            admin.password
        ),
    };
    format!(
        "{local_root}\
         CREATE USER '{admin}'@'{clients}' IDENTIFIED BY '{admin_password}';\n\
         GRANT ALL ON *.* TO '{admin}'@'{clients}' WITH GRANT OPTION;\n\
         CREATE DATABASE app;\n\
         CREATE USER '{app}'@'{clients}' IDENTIFIED BY '{app_password}';\n\
         GRANT ALL ON app.* TO '{app}'@'{clients}';\n",
        admin = admin.user,
        admin_password = admin.password,
        app = app.user,
        app_password = app.password,
    )
}

fn copy_dir(from: &Path, to: &Path) -> Result<()> {
    fs::DirBuilder::new().mode(0o700).create(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        let kind = entry.file_type()?;
        if kind.is_dir() {
            copy_dir(&entry.path(), &target)?;
        } else if kind.is_file() {
            copy_file(&entry.path(), &target)?;
        }
    }
    Ok(())
}

/// Copies a file sparsely, since fresh data is mostly zeros. Redo logs are copied in full: otherwise each commit would
/// wait for block allocation.
fn copy_file(from: &Path, to: &Path) -> Result<()> {
    let mut source = File::open(from)?;
    let metadata = source.metadata()?;
    let keep_zeros = from.parent().and_then(Path::file_name).is_some_and(|name| name == "#innodb_redo")
        || from.file_name().is_some_and(|name| name == "ib_logfile0");
    let mut target =
        File::options().write(true).create_new(true).mode(metadata.permissions().mode() & 0o777).open(to)?;
    target.set_len(metadata.size())?;
    let mut buffer = vec![0_u8; CHUNK_BYTES];
    // Comparing slices uses memcmp. In an unoptimised build, a loop over bytes takes almost a second per node.
    let zeros = buffer.clone();
    loop {
        let length = source.read(&mut buffer)?;
        let Some(bytes) = buffer.get(..length).filter(|bytes| !bytes.is_empty()) else { return Ok(()) };
        if keep_zeros || !zeros.starts_with(bytes) {
            target.write_all(bytes)?;
        } else {
            target.seek(SeekFrom::Current(i64::try_from(length)?))?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sparse_copy_has_the_same_content() {
        let dir = tempfile::tempdir().expect("directory");
        let from = dir.path().join("from");
        fs::create_dir_all(from.join("inner")).expect("directory");
        let mut bytes = vec![0_u8; 3 * CHUNK_BYTES + 17];
        bytes[CHUNK_BYTES + 5] = 7;
        fs::write(from.join("inner/holes"), &bytes).expect("write");
        fs::write(from.join("zeros"), vec![0_u8; 100]).expect("write");
        fs::write(from.join("empty"), b"").expect("write");
        let to = dir.path().join("to");
        copy_dir(&from, &to).expect("copy");
        assert_eq!(fs::read(to.join("inner/holes")).expect("read"), bytes);
        assert_eq!(fs::read(to.join("zeros")).expect("read"), vec![0_u8; 100]);
        assert_eq!(fs::read(to.join("empty")).expect("read"), b"");
    }
}
