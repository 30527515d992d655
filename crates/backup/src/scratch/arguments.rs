//! Builds a scratch server's command line from the few node options that determine how its data is read.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use xenon_dialect::Dialect;
use xenon_mysqld::{Defaults, path_option, program_dialect, run_as_user};

use super::ScratchOptions;
use crate::task::blocking;
use crate::{CopyError, Keyring};

/// Options that must match the node's own for the data to be readable and for CLONE to work.
const INHERITED_OPTIONS: [&str; 13] = [
    "basedir",
    "plugin_dir",
    "lc_messages_dir",
    "character_sets_dir",
    "innodb_page_size",
    "innodb_data_file_path",
    "innodb_checksum_algorithm",
    "lower_case_table_names",
    "character_set_server",
    "collation_server",
    "early_plugin_load",
    "max_allowed_packet",
    // The server does not start if its default directory is missing.
    "secure_file_priv",
];
/// Options without which MariaDB cannot read the data, or would rewrite it.
const MARIADB_OPTIONS: [&str; 2] = ["innodb_log_file_size", "innodb_undo_tablespaces"];
/// Part of the name of every encryption key plugin.
const KEY_MANAGEMENT: &str = "key_management";
/// Longest path of a socket that the kernel takes, bytes.
const SOCKET_BYTES_MAX: usize = 107;

pub(crate) fn socket(options: &ScratchOptions) -> Result<PathBuf, CopyError> {
    let path = options.work.path().join("s");
    if path.as_os_str().len() > SOCKET_BYTES_MAX {
        let why = format!(
            "{} is longer than the {SOCKET_BYTES_MAX} bytes that a socket's name may have; use a shorter path",
            path.display()
        );
        return Err(CopyError::impossible("starting a scratch mysqld", why));
    }
    Ok(path)
}

/// Returns the arguments that all scratch servers share.
pub(crate) async fn common_arguments(
    options: &ScratchOptions,
    data: &Path,
) -> Result<Vec<OsString>, CopyError> {
    let dialect: Dialect = program_dialect(&options.mysqld.mysqld).await?;
    let (mysqld, work) = (options.mysqld.clone(), options.work.path().to_owned());
    let (passed, user) = blocking(move || {
        let tmp = work.join("tmp");
        match std::fs::create_dir(&tmp) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(CopyError::io("cannot create", &tmp, error));
            }
            _ => {}
        }
        crate::chown_like(&tmp, &work)?;
        let defaults = Defaults::of(&mysqld).map_err(|source| xenon_mysqld::StartError::DefaultsFile {
            path: mysqld.defaults_file.clone(),
            source,
        })?;
        let user = match run_as_user(&mysqld, &defaults)? {
            Some(user) => Some(user),
            None => defaults.value("user").map(str::to_owned),
        };
        let keyring = work.join("keyring.cnf");
        let mut passed = match Keyring::of(&mysqld)?.write_option_file(&keyring)? {
            true => vec![format!("--defaults-file={}", keyring.display())],
            false => vec!["--no-defaults".to_owned()],
        };
        passed.extend(defaults.arguments(&INHERITED_OPTIONS));
        if dialect.is_mysql57() {
            passed.extend(defaults.arguments(&["innodb_undo_tablespaces"]));
        }
        if dialect.is_mariadb() {
            passed.extend(mariadb_arguments(&defaults));
        }
        Ok((passed, user))
    })
    .await?;
    let work = options.work.path();
    let mut arguments = passed.into_iter().map(OsString::from).collect::<Vec<_>>();
    arguments.push(path_option("--datadir=", data));
    arguments.push(path_option("--socket=", &socket(options)?));
    arguments.push(path_option("--pid-file=", &work.join("scratch.pid")));
    arguments.push(path_option("--log-error=", &work.join("scratch.err")));
    arguments.push(path_option("--tmpdir=", &work.join("tmp")));
    arguments.push(format!("--innodb-buffer-pool-size={}M", options.buffer_pool_mib).into());
    arguments.push(format!("{}=ON", dialect.keywords().skip_start_option).into());
    arguments.extend(
        [
            "--skip-networking",
            "--loose-innodb-redo-log-capacity=32M",
            "--loose-mysqlx=OFF",
            "--skip-log-bin",
            // MariaDB has none of the three: its GTIDs are always on, and it persists nothing.
            "--loose-gtid-mode=ON",
            "--loose-enforce-gtid-consistency=ON",
            "--loose-persisted-globals-load=OFF",
            "--event-scheduler=OFF",
            "--max-connections=20",
            // Generated keys would otherwise end up in the copy.
            "--loose-auto-generate-certs=OFF",
            "--loose-sha256-password-auto-generate-rsa-keys=OFF",
            "--loose-caching-sha2-password-auto-generate-rsa-keys=OFF",
        ]
        .map(OsString::from),
    );
    arguments.extend(user.map(|user| format!("--user={user}").into()));
    Ok(arguments)
}

/// Returns the additional arguments for MariaDB. `--skip-ssl` avoids generating a certificate at each start.
fn mariadb_arguments(defaults: &Defaults) -> Vec<String> {
    let mut arguments = defaults.arguments(&MARIADB_OPTIONS);
    let plugins = defaults.arguments(&["plugin_load", "plugin_load_add"]);
    arguments.extend(plugins.into_iter().filter(|argument| argument.contains(KEY_MANAGEMENT)));
    arguments.push("--skip-ssl".to_owned());
    arguments
}
