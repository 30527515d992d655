//! The durable state of an import. The file holds the source's password, so only the agent's user can read it.

use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use xenon_api::{ImportPlan, Refusal, Verification};
use xenon_backup::AccountName;

const FILE: &str = "import.json";
const FORMAT: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    format: u32,
    pub(super) plan: ImportPlan,
    /// The accounts that the server had before the import.
    pub(super) kept_accounts: BTreeSet<AccountName>,
    /// The node copies from the founder instead of the source.
    #[serde(default)]
    pub(super) copies_from_founder: bool,
    /// The server has a whole copy.
    pub(super) is_copied: bool,
    /// M4: this node, the founder, may have closed the source.
    pub(super) closes_source: bool,
    pub(super) verification: Option<Verification>,
    /// The known differences between the source and the copy.
    pub(super) notes: Vec<String>,
    /// The permanent error that has stopped the import. A restarted agent must not copy the source again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) stop: Option<Refusal>,
}

impl Record {
    pub(super) fn new(plan: ImportPlan, kept_accounts: BTreeSet<AccountName>, is_copied: bool) -> Record {
        Record {
            format: FORMAT,
            plan,
            kept_accounts,
            copies_from_founder: false,
            is_copied,
            closes_source: false,
            verification: None,
            notes: Vec::new(),
            stop: None,
        }
    }

    /// A damaged record is never taken for a missing one, because the source may be waiting to be opened.
    pub(super) fn load(dir: &Path) -> anyhow::Result<Option<Record>> {
        let path = dir.join(FILE);
        let text = match std::fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            result => result.with_context(|| format!("cannot read {}", path.display()))?,
        };
        // The parser's message could quote the password.
        let record = serde_json::from_slice::<Record>(&text).ok().with_context(|| {
            format!(
                "{} is damaged. Remove it, start the agent, and repeat xenoncli import start unless the cutover is \
                 over; check read_only on the source",
                path.display()
            )
        })?;
        ensure!(record.format == FORMAT, "{} was written by a newer agent", path.display());
        Ok(Some(record))
    }

    pub(super) async fn save(&self, dir: &Path) -> Result<(), Refusal> {
        let text = serde_json::to_vec_pretty(self);
        let path = dir.join(FILE);
        write(move || xenon_host::replace_file(&path, &text?, None)).await
    }

    /// Removes the record, and the login file from which the import would begin again.
    pub(super) async fn remove(dir: &Path, login: Option<&Path>) -> Result<(), Refusal> {
        let dir = dir.to_owned();
        let login = login.map(Path::to_owned);
        write(move || {
            if let Some(login) = login {
                xenon_host::remove_if_exists(&login)?;
            }
            xenon_host::remove_if_exists(&dir.join(FILE))?;
            xenon_host::sync_dir(&dir)
        })
        .await
    }
}

/// Has no deadline, because a write that was given up could later replace a newer record.
async fn write(work: impl FnOnce() -> io::Result<()> + Send + 'static) -> Result<(), Refusal> {
    let written = tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(error.into()));
    written.map_err(|error| {
        Refusal::new(format!("{FILE} cannot be written: {error}"), "check the disk of raft.meta-datadir")
    })
}
