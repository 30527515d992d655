//! The files of a new node: xenon.json, the server's option file and certificate, and the administrator's login.

use super::server::Server;
use super::source::Source;
use super::system::Owner;
use super::{STATE_DIR, SetupArguments, members};
use crate::commands::init;
use crate::failure::{Failure, Outcome};
use crate::master_secret::derive;
use crate::output::note;
use anyhow::Context;
use serde_json::json;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use xenon_config::{Credential, DEFAULT_PATH, Endpoint, InitOptions, ListenAddress, Secret};

/// The packaged AppArmor profiles let mysqld read /etc/mysql, but not /etc/xenon.
pub(crate) const OPTION_FILE: &str = "/etc/mysql/xenon.cnf";
/// The certificate and its key.
pub(super) const CERTIFICATE_FILE: &str = "/etc/mysql/xenon-server.pem";
pub(super) const LOGIN_FILE: &str = "/etc/xenon/admin.cnf";
/// The login at the source of an import. It is in the state directory, so that the agent can remove it.
pub(super) const IMPORT_FILE: &str = "/var/lib/xenon/import.cnf";

/// The validated contents.
pub(super) struct Files {
    config: String,
    options: String,
    login: String,
    certificate: Option<String>,
    /// The login at the source of an import.
    import: Option<String>,
}

impl Files {
    pub(super) fn prepare(
        arguments: &SetupArguments,
        own: &Endpoint,
        server: &Server,
        source: Option<Source>,
        secret: Secret,
    ) -> Outcome<Self> {
        if arguments.defaults_file.as_deref() == Some(Path::new(OPTION_FILE)) {
            return Err(Failure::new(format!("setup writes {OPTION_FILE} itself"))
                .hint("rename your file")
                .usage());
        }
        let password = derive(&secret, Credential::AdminPassword);
        let options = server.option_file(source.as_ref());
        let import = source.and_then(|source| source.login);
        let mut bootstrap = json!({"initialize": true, "admin-passwd": password.expose()});
        if let (Some(_), Some(keys)) = (&import, bootstrap.as_object_mut()) {
            keys.insert("import-from".to_owned(), IMPORT_FILE.into());
        }
        let config = xenon_config::template(&InitOptions {
            address: own.host().to_owned(),
            port: own.port(),
            bind_address: members::bind_address(&arguments.members, own)?,
            members: arguments.members.clone(),
            name: init::default_node_name(own.host()),
            cluster_name: arguments.cluster_name.clone(),
            site: arguments.site.clone(),
            vip: arguments.vip,
            admin: "xenon".to_owned(),
            admin_password: derive(&secret, Credential::AgentPassword),
            repl_password: derive(&secret, Credential::ReplicationPassword),
            secret,
            socket: Some(server.socket.clone()),
            mysql_port: server.port,
            basedir: server.basedir.clone(),
            defaults_file: OPTION_FILE.into(),
            meta_datadir: STATE_DIR.into(),
            extra_sections: vec![("bootstrap", bootstrap)],
            ..InitOptions::default()
        });
        let loaded = init::validate(&config, Path::new(DEFAULT_PATH), "setup")?;
        loaded.warnings.iter().for_each(|warning| note(&warning.to_string()));
        let login = format!(
            "# Logs in to the primary through this node.\n[client]\nuser = {}\npassword = {}\nhost = 127.0.0.1\nport = {}\n",
            loaded.config.bootstrap.admin_user,
            password.expose(),
            loaded.config.client.listen.as_ref().map_or(server.port, ListenAddress::port),
        );
        let certificate = server.needs_certificate().then(|| self_signed(own.host())).transpose()?;
        Ok(Self { config, options, login, certificate, import })
    }

    pub(super) fn write(&self, owner: Owner) -> Outcome {
        if std::fs::read(OPTION_FILE).is_ok_and(|old| old != self.options.as_bytes()) {
            let kept = format!("{OPTION_FILE}.{}", jiff::Timestamp::now().as_second());
            std::fs::rename(OPTION_FILE, &kept).with_context(|| format!("cannot create {kept}"))?;
            note(&format!("kept the previous option file as {kept}"));
        }
        if let Some(certificate) = &self.certificate {
            install(CERTIFICATE_FILE, certificate, owner, 0o600)?;
        }
        if let Some(import) = &self.import {
            install(IMPORT_FILE, import, owner, 0o600)?;
        }
        install(OPTION_FILE, &self.options, Owner::ROOT, 0o644)?;
        install(LOGIN_FILE, &self.login, Owner::ROOT, 0o600)?;
        install(DEFAULT_PATH, &self.config, owner, 0o600)
    }
}

fn self_signed(host: &str) -> anyhow::Result<String> {
    let made =
        rcgen::generate_simple_self_signed([host.to_owned()]).context("cannot create a certificate")?;
    Ok(made.cert.pem() + &made.signing_key.serialize_pem())
}

/// Writes a file, and reports that.
pub(super) fn install(path: &str, text: &str, owner: Owner, mode: u32) -> Outcome {
    write(Path::new(path), text, owner, mode).with_context(|| format!("cannot write {path}"))?;
    note(&format!("wrote {path}"));
    Ok(())
}

/// The file appears complete, with its final owner and with a mode that does not depend on root's umask.
pub(super) fn write(path: &Path, text: &str, owner: Owner, mode: u32) -> anyhow::Result<()> {
    let dir = path.parent().context("it has no directory")?;
    if !dir.exists() {
        Owner::ROOT.take_dir(dir, 0o755)?;
    }
    let mut file = tempfile::NamedTempFile::new_in(dir)?;
    file.write_all(text.as_bytes())?;
    owner.take(file.path())?;
    file.as_file().set_permissions(PermissionsExt::from_mode(mode))?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(xenon_host::sync_dir(dir)?)
}
