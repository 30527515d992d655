//! Searches a cluster's files and processes for leaked secrets.

use anyhow::{Result, bail, ensure};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use xenon_testkit::{LocalCluster, STATE_FILE};

/// Larger files are not looked at.
const FILE_MAX: u64 = 32 << 20;

/// The owner and the value of a secret.
pub type Secret = (String, String);

/// The passwords and the secret that every cluster has.
pub fn of(cluster: &LocalCluster) -> Vec<Secret> {
    let accounts = cluster.accounts();
    let known = [&accounts.admin, &accounts.app, &accounts.replication];
    let mut secrets: Vec<Secret> =
        known.iter().map(|account| (account.user.clone(), account.password.clone())).collect();
    secrets.push(("the cluster".to_owned(), accounts.secret));
    secrets
}

/// Returns the owner of the first secret that occurs in the text.
pub fn found_in<'a>(text: &str, secrets: &'a [Secret]) -> Option<&'a str> {
    secrets.iter().find(|(_, secret)| text.contains(secret)).map(|(whose, _)| whose.as_str())
}

/// Searches the cluster's files, and the arguments and environment of all processes.
///
/// # Errors
/// A secret is found, or implausibly few files or processes were searched.
pub fn check_no_leaks(cluster: &LocalCluster, secrets: &[Secret]) -> Result<()> {
    ensure!(secrets.iter().all(|(_, secret)| secret.len() > 15), "a secret that stands everywhere");
    let mut kept: Vec<_> = vec![cluster.dir().join(STATE_FILE)];
    for node in cluster.nodes() {
        let keyring = node.meta().join("credentials.json");
        let is_shared = keyring.metadata().is_ok_and(|file| file.mode() & 0o077 != 0);
        ensure!(!is_shared, "other users may read {}", keyring.display());
        kept.extend([node.config(), node.admin_login(), node.app_login(), node.port_login(), keyring]);
    }
    let mut dirs = vec![cluster.dir().to_owned()];
    let mut looked = 0;
    while let Some(dir) = dirs.pop() {
        for entry in std::fs::read_dir(dir)?.flatten() {
            let path = entry.path();
            let Ok(meta) = path.symlink_metadata() else { continue };
            if meta.is_dir() {
                dirs.push(path);
            } else if meta.is_file() && meta.len() < FILE_MAX && !kept.contains(&path) {
                looked += 1;
                let text = std::fs::read(&path).unwrap_or_default();
                // Most of a fresh server's files is zeros.
                let text =
                    text.chunks(1024).filter(|block| **block != [0; 1024]).collect::<Vec<_>>().concat();
                // Use string search, because comparing byte windows takes a minute in a debug build.
                let text = String::from_utf8_lossy(&text);
                if let Some(whose) = found_in(&text, secrets)
                    && !(whose == cluster.accounts().replication.user && is_innodb_file(&path))
                {
                    bail!("the secret of {whose} stands in {}", path.display());
                }
            }
        }
    }
    ensure!(looked > 30, "only {looked} files were looked at");
    let mut processes = 0;
    for process in std::fs::read_dir("/proc")?.flatten() {
        for what in ["cmdline", "environ"] {
            let path = process.path().join(what);
            let Ok(text) = std::fs::read(&path) else { continue };
            processes += 1;
            if let Some(whose) = found_in(&String::from_utf8_lossy(&text), secrets) {
                bail!("the secret of {whose} stands in {}", path.display());
            }
        }
    }
    ensure!(processes > 2 * 2 * cluster.nodes().len(), "only {processes} were looked at");
    Ok(())
}

/// A replica keeps the password that it logs in with in a table, mysql.slave_master_info: that is how MySQL does it. On 8.4 it was
/// seen in the temporary tablespace, too.
fn is_innodb_file(path: &Path) -> bool {
    let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let has = |part: &str| path.components().any(|component| component.as_os_str() == part);
    name == "mysql.ibd"
        || has("#innodb_redo")
        || ["ibdata", "ibtmp", "undo_", "#ib_", "ib_logfile"].iter().any(|begin| name.starts_with(begin))
}
