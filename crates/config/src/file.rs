//! The file itself: reading it, and who else can.

use crate::finding::{Finding, Findings, Place, Severity};
use crate::parse::{Loaded, TEXT_LIMIT_BYTES, parse, too_large};
use crate::secret::Secret;
use crate::tokens::parse_tokens;
use crate::webhook::WebhookUrl;
use std::fs::{File, Metadata};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The longest shared secret in a file of its own, bytes.
const SECRET_LIMIT_BYTES: u64 = 4096;
/// The longest file of tokens, bytes.
const TOKENS_LIMIT_BYTES: u64 = 128 << 10;

/// Reads, checks and completes the configuration in a file, including `server.secret-file`.
///
/// # Errors
/// The file or the secret's file cannot be read (why, as which user, what to do), or see [`parse`].
pub fn load(path: &Path) -> Result<Loaded, Findings> {
    let (bytes, metadata) = match read_bytes(path, TEXT_LIMIT_BYTES as u64) {
        Ok(read) => read,
        Err(finding) => {
            let mut findings = Findings::new(path);
            findings.push(finding);
            return Err(findings);
        }
    };
    let (text, remark) = decoded(bytes);
    let mut loaded = match parse(&text, path) {
        Ok(loaded) => loaded,
        Err(mut findings) => {
            remark.into_iter().for_each(|remark| findings.push(remark));
            findings.sort();
            return Err(findings);
        }
    };
    remark.into_iter().for_each(|remark| loaded.warnings.push(remark));
    open_to_others(&metadata, &mut loaded);
    read_secret(&mut loaded);
    read_passwords(&mut loaded);
    read_tokens(&mut loaded);
    read_webhook_token(&mut loaded);
    loaded.warnings.sort();
    if loaded.warnings.has_errors() { Err(loaded.warnings) } else { Ok(loaded) }
}

/// Reads another program's configuration file with the size limit and encodings of [`load`]. Invalid bytes become U+FFFD.
///
/// # Errors
/// The file is unreadable, too large or not a regular file.
pub fn read_text(path: &Path) -> Result<String, String> {
    let (bytes, _) = read_bytes(path, TEXT_LIMIT_BYTES as u64).map_err(|finding| finding.what)?;
    Ok(decoded(bytes).0)
}

/// The text of a configuration as editors save it: with a mark of its coding (UTF-8 or UTF-16), or without one. Notes
/// in another coding, such as GBK, were no matter for the Go tool, and are none here; a value in use is one
/// ([`crate::field::text`]).
fn decoded(bytes: Vec<u8>) -> (String, Option<Finding>) {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let units = bytes.get(2..).unwrap_or_default().chunks(2);
        let units = units.map(|pair| unit([pair[0], pair.get(1).copied().unwrap_or(0)]));
        char::decode_utf16(units).map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER)).collect()
    };
    match bytes.as_slice() {
        [0xff, 0xfe, ..] => return (utf16(u16::from_le_bytes), None),
        [0xfe, 0xff, ..] => return (utf16(u16::from_be_bytes), None),
        _ => {}
    }
    let (text, remark) = match String::from_utf8(bytes) {
        Ok(text) => (text, None),
        Err(error) => {
            let remark = not_utf8(Severity::Warning, error.as_bytes(), error.utf8_error().valid_up_to());
            (String::from_utf8_lossy(error.as_bytes()).into_owned(), Some(remark))
        }
    };
    match text.strip_prefix('\u{feff}') {
        Some(rest) => (rest.to_owned(), remark),
        None => (text, remark),
    }
}

/// Text and metadata of a regular file.
fn read(path: &Path, limit: u64) -> Result<(String, Metadata), Finding> {
    let (bytes, metadata) = read_bytes(path, limit)?;
    match String::from_utf8(bytes) {
        Ok(text) => Ok((text, metadata)),
        Err(error) => Err(not_utf8(Severity::Error, error.as_bytes(), error.utf8_error().valid_up_to())),
    }
}

/// Content and metadata of a regular file, both of the same open file.
fn read_bytes(path: &Path, limit: u64) -> Result<(Vec<u8>, Metadata), Finding> {
    let unreadable = |error: io::Error| unreadable(&error, &user_name());
    // Checked before it is opened: opening a pipe would wait for its writer.
    let before = std::fs::metadata(path).map_err(unreadable)?;
    if !before.is_file() {
        let what = if before.is_dir() { "is a folder" } else { "is no regular file" };
        return Err(Finding::new(Severity::Error, None, "", what, "name the file"));
    }
    let mut file = File::open(path).map_err(unreadable)?;
    let metadata = file.metadata().map_err(unreadable)?;
    let mut bytes = Vec::new();
    file.by_ref().take(limit + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > limit {
        return Err(too_large(metadata.len().max(limit + 1)));
    }
    Ok((bytes, metadata))
}

fn unreadable(error: &io::Error, user: &str) -> Finding {
    let (what, hint) = match error.kind() {
        ErrorKind::NotFound => {
            ("no such file".to_owned(), "name the file with -c, or make one with xenoncli init".to_owned())
        }
        ErrorKind::PermissionDenied => (
            format!("{user} may not read it"),
            "make that user its owner, or run as the user who is".to_owned(),
        ),
        _ => (format!("{user} cannot read it: {error}"), String::new()),
    };
    Finding::new(Severity::Error, None, "", what, hint)
}

fn not_utf8(severity: Severity, bytes: &[u8], valid: usize) -> Finding {
    let before = String::from_utf8_lossy(bytes.get(..valid).unwrap_or_default());
    let place = crate::places::places_end(&before);
    Finding::new(severity, Some(place), "", "not UTF-8 from here on", "save it as UTF-8")
}

/// `user mysql (uid 27)`: who this process is to the file system.
fn user_name() -> String {
    let uid = rustix::process::geteuid().as_raw();
    let names = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let name = names.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)?.parse() == Ok(uid)).then(|| name.to_owned())
    });
    match name {
        Some(name) => format!("user {name} (uid {uid})"),
        None => format!("uid {uid}"),
    }
}

/// Who besides the owner can read secrets in the file, or change what the agent runs.
fn open_to_others(metadata: &Metadata, loaded: &mut Loaded) {
    let mode = metadata.permissions().mode() & 0o777;
    let config = &loaded.config;
    let secrets = [
        ("server.secret", config.server.secret.as_ref().is_some_and(|secret| !secret.is_empty())),
        ("mysql.passwd", !config.mysql.passwd.is_empty()),
        ("replication.passwd", loaded.source.gives("replication.passwd")),
        ("backup.ssh-passwd", !config.backup.ssh_passwd.is_empty()),
        ("webhook.proxy-login", config.webhook.proxy_login.is_some()),
        ("webhook.url", config.webhook.url.as_ref().is_some_and(WebhookUrl::has_path)),
    ];
    let file = loaded.source.path.display().to_string();
    if let Some((key, _)) = secrets.iter().find(|(_, present)| *present)
        && let Some((severity, what)) = readable(mode)
    {
        let place = loaded.source.place(key);
        let hint = format!("chmod 600 {file}");
        loaded.warnings.push(Finding::new(
            severity,
            place,
            *key,
            format!("a secret in a file that {what}"),
            hint,
        ));
    }
    if mode & 0o022 != 0 {
        let who = if mode & 0o002 != 0 { "everybody on this host" } else { "its group" };
        let what = format!(
            "{who} can change it (mode {mode:04o}), and the agent runs the commands that stand in it"
        );
        loaded.warnings.push(Finding::new(Severity::Warning, None, "", what, format!("chmod go-w {file}")));
    }
}

/// Everybody is a warning; a group may be meant, so it is a note.
fn readable(mode: u32) -> Option<(Severity, String)> {
    if mode & 0o004 != 0 {
        Some((Severity::Warning, format!("everybody on this host can read (mode {mode:04o})")))
    } else if mode & 0o040 != 0 {
        Some((Severity::Note, format!("its group can read (mode {mode:04o})")))
    } else {
        None
    }
}

/// Fills in the secret from its own file.
fn read_secret(loaded: &mut Loaded) {
    const KEY: &str = "server.secret-file";
    let Some(path) = loaded.config.server.secret_file.clone() else { return };
    let Some(secret) = secret_of(&path, KEY, "write a random text of 32 characters", loaded) else { return };
    loaded.warnings.list_weak(&secret, KEY, loaded.source.place(KEY));
    loaded.config.file_secret = Some(secret);
}

/// Fills in the passwords that have their own files.
fn read_passwords(loaded: &mut Loaded) {
    const IF_EMPTY: &str = "write the password into it";
    if let Some(path) = loaded.config.mysql.passwd_file.clone()
        && let Some(password) = secret_of(&path, "mysql.passwd-file", IF_EMPTY, loaded)
    {
        loaded.config.mysql.passwd = password;
    }
    if let Some(path) = loaded.config.replication.passwd_file.clone()
        && let Some(password) = secret_of(&path, "replication.passwd-file", IF_EMPTY, loaded)
    {
        loaded.config.replication.passwd = password;
    }
}

/// Fills in the token of the receiver of messages from its file.
fn read_webhook_token(loaded: &mut Loaded) {
    const KEY: &str = "webhook.token-file";
    let Some(path) = loaded.config.webhook.token_file.clone() else { return };
    let Some(token) = secret_of(&path, KEY, "write the receiver's token into it", loaded) else { return };
    if token.expose().bytes().all(|byte| byte.is_ascii_graphic()) {
        loaded.config.webhook_token = Some(token);
        return;
    }
    let what = format!("{}: holds more than a token", path.display());
    let hint = "write the token alone into it";
    loaded.warnings.push(Finding::new(Severity::Error, loaded.source.place(KEY), KEY, what, hint));
}

/// A secret from a file that holds nothing else; `None` when a finding says why there is none.
fn secret_of(path: &Path, key: &str, if_empty: &str, loaded: &mut Loaded) -> Option<Secret> {
    let place = loaded.source.place(key);
    let name = path.display();
    let mut tell = |severity, what: String, hint: String| {
        loaded.warnings.push(Finding::new(severity, place, key, what, hint));
    };
    let (text, metadata) = match read(path, SECRET_LIMIT_BYTES) {
        Ok(read) => read,
        Err(problem) => {
            let hint = if problem.what == "no such file" {
                "make it, or correct the path".to_owned()
            } else {
                problem.hint
            };
            tell(Severity::Error, format!("{name}: {}", problem.what), hint);
            return None;
        }
    };
    // Editors and `echo` end a line; the secret is the same as when it stands in server.secret.
    let secret = Secret::from(text.trim_end_matches(['\n', '\r']));
    if secret.is_empty() {
        tell(Severity::Error, format!("{name}: is empty"), if_empty.to_owned());
        return None;
    }
    if let Some((severity, what)) = readable(metadata.permissions().mode() & 0o777) {
        tell(severity, format!("{name}: a file that {what}"), format!("chmod 600 {name}"));
    }
    Some(secret)
}

/// Fills in the tokens of the HTTP API from their file. Whoever reads that file may operate the cluster, so unlike the
/// file of the secret, which others of the group may share, it is refused when anybody but its owner can.
fn read_tokens(loaded: &mut Loaded) {
    const KEY: &str = "server.api-tokens-file";
    let Some(path) = loaded.config.server.api_tokens_file.clone() else { return };
    let place = loaded.source.place(KEY);
    let name = path.display();
    let mut refuse = |what: String, hint: String| {
        loaded.warnings.push(Finding::new(Severity::Error, place, KEY, format!("{name}: {what}"), hint));
    };
    let (text, metadata) = match read(&path, TOKENS_LIMIT_BYTES) {
        Ok(read) => read,
        Err(problem) if problem.what == "no such file" => {
            return refuse(problem.what, "make it, or correct the path".to_owned());
        }
        Err(problem) => return refuse(problem.what, problem.hint),
    };
    if let Some((_, what)) = readable(metadata.permissions().mode() & 0o777) {
        return refuse(format!("tokens in a file that {what}"), format!("chmod 600 {name}"));
    }
    match parse_tokens(&text) {
        Ok(tokens) => loaded.config.api_tokens = tokens,
        Err((line, what, hint)) => refuse(format!("line {line} {what}"), hint),
    }
}

impl Loaded {
    /// Where a key stands, for a message about it: `xenon.json:12:9`, or the file alone when a default is meant.
    pub fn place_of(&self, key: &str) -> String {
        match self.source.place(key) {
            Some(Place { line, column }) => format!("{}:{line}:{column}", self.source.path.display()),
            None => self.source.path.display().to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn why_a_file_cannot_be_read_and_as_which_user() {
        let table = [
            (ErrorKind::NotFound, "no such file; name the file with -c, or make one with xenoncli init"),
            (
                ErrorKind::PermissionDenied,
                "user mysql (uid 27) may not read it; make that user its owner, or run as the user who is",
            ),
            (ErrorKind::TimedOut, "user mysql (uid 27) cannot read it: timed out"),
        ];
        for (kind, wanted) in table {
            assert_eq!(unreadable(&kind.into(), "user mysql (uid 27)").to_string(), wanted);
        }
        assert!(user_name().contains("uid "));
    }
}
