//! A scratch server on a new data directory, for a logical copy or for a new node.

use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::Duration;

use tokio::time::Instant;
use xenon_mysqld::{Defaults, program_dialect};

use super::NO_DURABILITY_OPTIONS;
use crate::task::blocking;
use crate::{CopyError, Scratch, ScratchOptions, chown_like};

/// Options of the node that decide how new tables and their indexes are stored.
pub(super) const STORAGE_OPTIONS: [&str; 12] = [
    "innodb_file_per_table",
    "innodb_default_row_format",
    "innodb_encrypt_tables",
    "innodb_ft_min_token_size",
    "innodb_ft_max_token_size",
    "innodb_ft_enable_stopword",
    "ngram_token_size",
    "ft_min_word_len",
    "ft_max_word_len",
    "ft_stopword_file",
    "aria_block_size",
    "aria_encrypt_tables",
];

const LOAD_OPTIONS: [&str; 4] = [
    "--skip-grant-tables",
    "--max-allowed-packet=1G",
    "--explicit-defaults-for-timestamp=ON",
    "--loose-restrict-fk-on-non-standard-key=OFF",
];

/// The switches for generated certificates and keys.
const KEY_OPTIONS: [&str; 3] = [
    "auto_generate_certs",
    "sha256_password_auto_generate_rsa_keys",
    "caching_sha2_password_auto_generate_rsa_keys",
];

impl Scratch {
    /// Creates `data` and starts a writable server on it. MariaDB starts without system tables, and gets the donor's.
    pub(crate) async fn start_blank(
        options: &ScratchOptions,
        data: &Path,
        deadline: Duration,
    ) -> Result<Self, CopyError> {
        let until = Instant::now() + deadline;
        let storage = create_data_dir(options, data).await?.arguments(&STORAGE_OPTIONS);
        let mut arguments: Vec<_> = storage.iter().map(String::as_str).chain(NO_DURABILITY_OPTIONS).collect();
        if program_dialect(&options.mysqld.mysqld).await?.has_initialize() {
            Self::initialize(options, data, &arguments, until, deadline).await?;
        }
        arguments.extend(LOAD_OPTIONS);
        Self::start(options, data.to_owned(), &arguments, until, deadline).await
    }

    /// Creates `data` with system tables, and starts a server on it. Its only account is root, without a password.
    pub(crate) async fn start_new(
        options: &ScratchOptions,
        data: &Path,
        deadline: Duration,
    ) -> Result<Self, CopyError> {
        let until = Instant::now() + deadline;
        let defaults = create_data_dir(options, data).await?;
        let inherited =
            defaults.arguments(&[&STORAGE_OPTIONS[..], &["default_authentication_plugin"]].concat());
        let inherited = inherited.iter().map(|option| option.replacen("--", "--loose-", 1));
        // The node's own server would generate the keys without syncing them, and a torn key prevents later starts.
        let keys = KEY_OPTIONS.map(|name| format!("--loose-{name}={}", defaults.value(name).unwrap_or("ON")));
        let arguments: Vec<_> = inherited.chain(keys).collect();
        let arguments: Vec<_> = arguments.iter().map(String::as_str).chain(NO_DURABILITY_OPTIONS).collect();
        if program_dialect(&options.mysqld.mysqld).await?.has_initialize() {
            Self::initialize(options, data, &arguments, until, deadline).await?;
        } else {
            super::system_tables::create(options, &defaults, data, &arguments, deadline).await?;
        }
        Self::start(options, data.to_owned(), &arguments, until, deadline).await
    }
}

/// Creates an empty data directory, and returns the node's options.
async fn create_data_dir(options: &ScratchOptions, data: &Path) -> Result<Defaults, CopyError> {
    let (mysqld, work, directory) = (options.mysqld.clone(), options.work.clone(), data.to_owned());
    blocking(move || {
        let created = std::fs::DirBuilder::new().mode(0o700).create(&directory);
        created.map_err(|error| CopyError::io("cannot create", &directory, error))?;
        chown_like(&directory, work.path())?;
        Defaults::of(&mysqld).map_err(|error| CopyError::io("cannot read", &mysqld.defaults_file, error))
    })
    .await
}
