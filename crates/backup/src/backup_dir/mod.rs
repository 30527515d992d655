//! Backups: a copy of a node's data, verified by starting a server on it, and a manifest.
//!
//! | file | what |
//! |---|---|
//! | `manifest.json` | [`crate::Manifest`]: where it came from, its GTID position, every file with length and SHA-256 |
//! | `manifest.json.sha256` | the manifest's own SHA-256, in the form that `sha256sum -c` reads |
//! | `data/` | the data directory: recovered and shut down cleanly, so it starts without recovery |
//!
//! A backup is written to `NAME.incomplete` and renamed after fsync, so a backup under its final name is always
//! complete. An older backup of that name is removed only afterwards.

pub(crate) mod check;
pub(crate) mod files;
pub(crate) mod manifest;
pub(crate) mod method;
mod pages;
mod replace;
pub(crate) mod reseal;
pub(crate) mod restore;
mod stream;
pub(crate) mod take;

/// The data directory in a backup.
const DATA: &str = "data";
const MANIFEST: &str = "manifest.json";
const MANIFEST_SUM: &str = "manifest.json.sha256";
