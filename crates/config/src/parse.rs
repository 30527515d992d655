//! Parses and validates the text of a configuration, and collects all findings. Reads no file.

use crate::check;
use crate::config::Config;
use crate::environment::{self, Environment};
use crate::finding::{Finding, Findings, Place, Severity};
use crate::positions::places;
use crate::read::{ExplicitKeys, read};
use crate::syntax;
use crate::tree::{Node, Value};
use std::path::{Path, PathBuf};

/// The longest text that is read, bytes. Real files have a few thousand.
pub const TEXT_LIMIT_BYTES: usize = 1 << 20;

/// The deepest nesting that is read; a configuration has three.
pub(crate) const DEPTH_LIMIT: usize = 32;

/// A valid configuration with its warnings.
#[derive(Debug, Clone, PartialEq)]
pub struct Loaded {
    /// The configuration. Paths of secrets and certificates are resolved against the file's directory.
    pub config: Config,
    /// Warnings and notes, in the order of the lines; no errors.
    pub warnings: Findings,
    /// The file's path and its explicitly set keys.
    pub source: Source,
}

/// The keys that a file sets explicitly.
#[derive(Debug, Clone, PartialEq)]
pub struct Source {
    /// The file, as it was named.
    pub path: PathBuf,
    pub(crate) given: ExplicitKeys,
}

impl Source {
    /// Whether the file or the environment sets this key (`section.key`) or section.
    pub fn gives(&self, key: &str) -> bool {
        self.given.contains_key(key)
    }

    /// Returns the position of a key (`section.key`) or section.
    pub fn place(&self, key: &str) -> Option<Place> {
        self.given.get(key)?.key
    }
}

/// Parses and validates a text. `path` labels the findings, and is the base for relative secret and certificate paths.
///
/// # Errors
/// Returns all errors, warnings and notes, or only the first syntax error if the text is not JSON5.
pub fn parse(text: &str, path: &Path) -> Result<Loaded, Findings> {
    parse_in(text, path, &Environment::default())
}

pub(crate) fn parse_in(text: &str, path: &Path, environment: &Environment) -> Result<Loaded, Findings> {
    let mut findings = Findings::new(path);
    let fail = |mut findings: Findings, finding: Finding| {
        findings.push(finding);
        Err(findings)
    };

    if text.len() > TEXT_LIMIT_BYTES {
        let finding = too_large(text.len() as u64);
        return fail(findings, finding);
    }
    let places = places(text);
    if places.depth > DEPTH_LIMIT {
        let what = format!("brackets nested deeper than {DEPTH_LIMIT}");
        let finding =
            Finding::new(Severity::Error, places.deepest, "", what, "a configuration has three levels");
        return fail(findings, finding);
    }
    let mut root = match Node::parse(text, &places) {
        Ok(root) => root,
        Err(_) if is_mha_file(text) => {
            let what = "this is a configuration file of MHA";
            let hint = format!("convert it: xenoncli init --from-mha {} --address THIS_HOST", path.display());
            return fail(findings, Finding::new(Severity::Error, None, "", what, hint));
        }
        Err(error) => return fail(findings, syntax::finding(&error, &places)),
    };

    environment::apply(&environment.overrides, &mut root, &mut findings);
    let (mut config, given) = read(&root, &mut findings);
    if !given.contains_key("server.endpoint") && !config.raft.members.is_empty() {
        match environment.local_member(&config.raft.members) {
            Ok(own) => config.server.endpoint = own,
            Err(error) => config.endpoint_error = Some(error),
        }
    }
    // If the root is not an object, further findings would be noise.
    if matches!(root.value, Value::Object(_)) {
        check::check(&mut config, &given, &mut findings);
    }
    findings.sort();
    if findings.has_errors() {
        return Err(findings);
    }
    let directory = path.parent().unwrap_or(Path::new(""));
    let (server, client, webhook) = (&mut config.server, &mut config.client, &mut config.webhook);
    for file in [
        &mut server.secret_file,
        &mut server.api_tokens_file,
        &mut server.api_tls_cert,
        &mut server.api_tls_key,
        &mut server.tls_ca,
        &mut server.tls_cert,
        &mut server.tls_key,
        &mut client.tls_cert,
        &mut client.tls_key,
        &mut webhook.token_file,
        &mut webhook.url_file,
        &mut webhook.proxy_login_file,
        &mut config.bootstrap.admin_passwd_file,
        &mut config.bootstrap.passwd_file,
        &mut config.bootstrap.init_sql,
        &mut config.bootstrap.import_from,
        &mut config.bootstrap.restore_key_file,
        &mut config.backup.s3_access_key_file,
        &mut config.backup.key_file,
        &mut config.backup.s3_secret_key_file,
        &mut config.backup.gcs_key_file,
        &mut config.backup.azure_key_file,
        &mut config.backup.work_dir,
        &mut config.mysql.passwd_file,
        &mut config.replication.passwd_file,
    ]
    .into_iter()
    .flatten()
    {
        *file = directory.join(&*file);
    }
    Ok(Loaded { config, warnings: findings, source: Source { path: path.to_owned(), given } })
}

/// Returns the key and the place of a secret that the text itself holds, even if the environment overrides it. Returns
/// an error if the text cannot be parsed.
pub(crate) fn inline_secret(text: &str) -> Result<Option<(&'static str, Option<Place>)>, ()> {
    let places = places(text);
    if places.depth > DEPTH_LIMIT {
        return Err(());
    }
    let root = Node::parse(text, &places).map_err(drop)?;
    let (config, given) = read(&root, &mut Findings::new(Path::new("")));
    let secrets = [
        ("server.secret", config.server.secret.is_some()),
        ("mysql.passwd", !config.mysql.passwd.is_empty()),
        ("replication.passwd", given.contains_key("replication.passwd")),
        ("bootstrap.admin-passwd", config.bootstrap.admin_passwd.is_some()),
        ("backup.ssh-passwd", !config.backup.ssh_passwd.is_empty()),
        ("backup.s3-secret-key", config.backup.s3_secret_key.is_some()),
        ("webhook.proxy-login", config.webhook.proxy_login.is_some()),
        ("webhook.url", config.webhook.url.is_some_and(|url| url.has_path())),
    ];
    let key = secrets.into_iter().find_map(|(key, is_present)| is_present.then_some(key));
    Ok(key.map(|key| (key, given.get(key).and_then(|given| given.key))))
}

/// MHA's sections are `[server default]`, `[server1]` and so on. A plain `[server]` belongs to a MySQL option file.
fn is_mha_file(text: &str) -> bool {
    text.lines().filter_map(|line| line.trim().strip_prefix("[server")).any(|rest| !rest.starts_with(']'))
}

pub(crate) fn too_large(bytes: u64) -> Finding {
    let what = format!("the file has {bytes} bytes, more than {TEXT_LIMIT_BYTES}");
    Finding::new(Severity::Error, None, "", what, "name the right file")
}
