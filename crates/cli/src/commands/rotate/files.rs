//! Puts new credentials into this host's files. Everything else in them stays as it is.

use crate::commands::setup::files::OPTION_FILE;
use crate::commands::setup::local_login::LOCAL_LOGIN;
use crate::failure::{Failure, Outcome};
use crate::master_secret::derive;
use crate::output::note;
use crate::session;
use anyhow::Context;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use xenon_config::{Credential, Keyring, Secret};

/// The administrator's login, which setup and the playground write beside xenon.json.
const LOGIN_FILE: &str = "admin.cnf";
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// The new content of a file.
pub(super) struct Change {
    path: PathBuf,
    text: String,
}

impl Change {
    /// Resolves a symbolic link, so that its target is replaced and the link stays.
    fn new(path: &Path, text: String) -> Outcome<Change> {
        let path = path.canonicalize().with_context(|| format!("cannot find {}", path.display()))?;
        let directory = path.parent().unwrap_or(&path);
        if let Err(error) = rustix::fs::access(directory, rustix::fs::Access::WRITE_OK) {
            return Err(Failure::new(format!("cannot replace {}: {error}", path.display()))
                .hint("run the command as root; on Kubernetes, edit the Secret instead"));
        }
        Ok(Change { path, text })
    }

    pub(super) fn write(self) -> Outcome {
        if std::fs::read(&self.path).is_ok_and(|old| old == self.text.as_bytes()) {
            return Ok(());
        }
        let replace =
            || xenon_host::replace_file(&self.path, self.text.as_bytes(), Some(&self.path.metadata()?));
        replace().with_context(|| format!("cannot write {}", self.path.display()))?;
        note(&format!("wrote {}", self.path.display()));
        Ok(())
    }
}

/// Returns the new content of every file that holds a credential. Changes nothing.
pub(super) fn prepare(path: &Path, secret: &Secret) -> Outcome<Vec<Change>> {
    let config = session::configuration(path)?;
    let mut changes = Vec::new();
    let mut inline = Vec::new();
    for (credential, key) in Keyring::new(&config).keys {
        // An agent without a password logs in as the owner of the socket.
        if credential == Credential::AgentPassword && key.wanted.is_empty() {
            continue;
        }
        let value = derive(secret, credential);
        if matches!(credential, Credential::AdminPassword | Credential::AgentPassword) {
            changes.extend(login(&path.with_file_name(LOGIN_FILE), &key.user, &value)?);
            if config.mysql.defaults_file == Path::new(OPTION_FILE) {
                changes.extend(login(Path::new(LOCAL_LOGIN), &key.user, &value)?);
            }
        }
        match credential.file(&config) {
            Some(file) => changes.push(Change::new(file, format!("{}\n", value.expose()))?),
            None => inline.push((credential, value)),
        }
    }
    if !inline.is_empty() {
        changes.push(Change::new(path, configuration(path, &inline)?)?);
    }
    let is_shared = |change: &&Change| changes.iter().filter(|other| other.path == change.path).count() > 1;
    if let Some(shared) = changes.iter().find(is_shared) {
        return Err(Failure::new(format!("{} holds two credentials", shared.path.display()))
            .hint("give each its own file, and restart the agent"));
    }
    Ok(changes)
}

fn configuration(path: &Path, values: &[(Credential, Secret)]) -> Outcome<String> {
    let name = path.display();
    if path.metadata().is_ok_and(|metadata| metadata.mode() & 0o004 != 0) {
        return Err(Failure::new(format!("everybody on this host could read the new secrets in {name}"))
            .hint(format!("chmod 600 {name}")));
    }
    let original = std::fs::read_to_string(path)
        .map_err(|error| Failure::new(format!("{name}: {error}")).hint("save it as UTF-8"))?;
    let mark = if original.starts_with(BYTE_ORDER_MARK) { BYTE_ORDER_MARK } else { "" };
    let mut text = original.trim_start_matches(BYTE_ORDER_MARK).to_owned();
    let parse =
        |text: &str| xenon_config::parse(text, path).map_err(|findings| Failure::new(findings.to_string()));
    for (credential, value) in values {
        text = xenon_config::with_secret(&text, &parse(&text)?.source, credential.key(), value)
            .map_err(|error| Failure::new(format!("{name}: {error}")).hint("add the section to the file"))?;
    }
    parse(&text)?;
    Ok(format!("{mark}{text}"))
}

/// Returns the option file with the new password, if it is the login of this user.
fn login(path: &Path, user: &str, password: &Secret) -> Outcome<Option<Change>> {
    if !path.exists() {
        return Ok(None);
    }
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let value_of = |line: &'_ str, name: &str| {
        let (option, value) = line.split_once('=')?;
        (option.trim() == name).then(|| value.trim().to_owned())
    };
    if !text.lines().any(|line| value_of(line, "user").as_deref() == Some(user)) {
        return Ok(None);
    }
    let new_line = |line: &str| match value_of(line, "password") {
        Some(_) => format!("password = {}\n", password.expose()),
        None => format!("{line}\n"),
    };
    Change::new(path, text.lines().map(new_line).collect()).map(Some)
}
