//! The login of maintenance tools, such as logrotate, to this host's own server.
//!
//! Debian's and Ubuntu's packages read `debian.cnf`, whose account does not exist in the new data.

use super::files::{self, OPTION_FILE};
use super::system::Owner;
use crate::failure::Outcome;
use anyhow::Context;
use std::path::Path;
use xenon_config::Config;

pub(crate) const LOCAL_LOGIN: &str = "/etc/mysql/xenon-local.cnf";
const PACKAGE_LOGIN: &str = "/etc/mysql/debian.cnf";
const FORMER_PACKAGE_LOGIN: &str = "/etc/mysql/debian.cnf.before-xenon";
/// Debian's MySQL package overwrites this file unless it has that section. Through a link, it would overwrite the login.
const PACKAGE_LOGIN_TEXT: &str = "# Xenon wrote this file, for the package's tools.\n\
     !include /etc/mysql/xenon-local.cnf\n[mysql_upgrade]\n";
/// The first line that the package writes.
const PACKAGE_HEADER: &str = "# Automatically generated for Debian scripts";

/// Adds what is missing, also on a host that an earlier version has set up.
pub(super) fn install(config: &Config) -> Outcome {
    let (Some(password), Some(socket)) = (&config.bootstrap.admin_passwd, &config.mysql.socket) else {
        return Ok(());
    };
    if config.mysql.defaults_file != Path::new(OPTION_FILE) {
        return Ok(());
    }
    let login = format!(
        "# Logs in to this host's own server.\n[client]\nuser = {}\npassword = \"{}\"\nhost = localhost\nsocket = \"{}\"\n",
        config.bootstrap.admin_user,
        password.expose().replace('\\', "\\\\").replace('"', "\\\""),
        socket.display(),
    );
    // The package may have written through the link of an earlier version.
    if std::fs::read_to_string(LOCAL_LOGIN).map_or(true, |text| text.starts_with(PACKAGE_HEADER)) {
        files::install(LOCAL_LOGIN, &login, Owner::ROOT, 0o600)?;
    }
    let package_login = Path::new(PACKAGE_LOGIN);
    if std::fs::read(package_login).is_ok_and(|text| text == PACKAGE_LOGIN_TEXT.as_bytes()) {
        return Ok(());
    }
    if package_login.symlink_metadata().is_ok_and(|metadata| metadata.is_file()) {
        std::fs::rename(package_login, FORMER_PACKAGE_LOGIN)
            .with_context(|| format!("cannot replace {PACKAGE_LOGIN}"))?;
    }
    if Path::new(FORMER_PACKAGE_LOGIN).exists() {
        files::install(PACKAGE_LOGIN, PACKAGE_LOGIN_TEXT, Owner::ROOT, 0o600)?;
    }
    Ok(())
}

/// Returns whether the package had an account of its own before setup.
pub(super) fn had_package_account() -> bool {
    std::fs::read_to_string(FORMER_PACKAGE_LOGIN).is_ok_and(|text| text.contains("debian-sys-maint"))
}

/// Gives the package its own login back.
pub(super) fn restore_package_login() -> Outcome {
    if Path::new(FORMER_PACKAGE_LOGIN).exists() {
        std::fs::rename(FORMER_PACKAGE_LOGIN, PACKAGE_LOGIN)
            .with_context(|| format!("cannot restore {PACKAGE_LOGIN}"))?;
    }
    Ok(())
}
