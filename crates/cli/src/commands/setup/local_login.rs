//! The login of maintenance tools, such as logrotate, to this host's own server.
//!
//! Debian's and Ubuntu's packages read `debian.cnf`, whose account does not exist in the new data.

use super::files::{self, OPTION_FILE};
use super::system::Owner;
use crate::failure::Outcome;
use crate::output::note;
use anyhow::Context;
use std::path::Path;
use xenon_config::Config;

pub(crate) const LOCAL_LOGIN: &str = "/etc/mysql/xenon-local.cnf";
const PACKAGE_LOGIN: &str = "/etc/mysql/debian.cnf";
const FORMER_PACKAGE_LOGIN: &str = "/etc/mysql/debian.cnf.before-xenon";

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
    if !Path::new(LOCAL_LOGIN).exists() {
        files::install(LOCAL_LOGIN, &login, Owner::ROOT, 0o600)?;
    }
    let link = || -> std::io::Result<()> {
        if Path::new(PACKAGE_LOGIN).symlink_metadata().is_ok_and(|metadata| metadata.is_file()) {
            std::fs::rename(PACKAGE_LOGIN, FORMER_PACKAGE_LOGIN)?;
        }
        if Path::new(FORMER_PACKAGE_LOGIN).exists() && !Path::new(PACKAGE_LOGIN).is_symlink() {
            std::os::unix::fs::symlink(LOCAL_LOGIN, PACKAGE_LOGIN)?;
            note(&format!("linked {PACKAGE_LOGIN} to {LOCAL_LOGIN}, for log rotation"));
        }
        Ok(())
    };
    Ok(link().with_context(|| format!("cannot replace {PACKAGE_LOGIN}"))?)
}

/// Gives the package its own login back.
pub(super) fn restore_package_login() -> Outcome {
    if Path::new(FORMER_PACKAGE_LOGIN).exists() {
        std::fs::rename(FORMER_PACKAGE_LOGIN, PACKAGE_LOGIN)
            .with_context(|| format!("cannot restore {PACKAGE_LOGIN}"))?;
    }
    Ok(())
}
