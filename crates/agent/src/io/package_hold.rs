//! Keeps mysqld from starting while its package is only partly installed, also after a reboot or the end of a maintenance.

use anyhow::{Result, ensure};
use std::path::Path;
use xenon_config::{DEFAULT_PATH, PACKAGE_HOLD};

/// The package manager's hooks know only the default configuration. Blocking.
pub(crate) fn is_held(config_path: &Path) -> bool {
    config_path == Path::new(DEFAULT_PATH) && Path::new(PACKAGE_HOLD).exists()
}

pub(super) fn require_released(config_path: &Path) -> Result<()> {
    ensure!(
        !is_held(config_path),
        "the upgrade of its package is unfinished; complete it with dpkg --configure -a, or start regardless with \
         xenoncli mysql start"
    );
    Ok(())
}

/// An operator's request overrides the hold. Blocking.
pub(crate) fn release(config_path: &Path) {
    if is_held(config_path)
        && let Err(error) = std::fs::remove_file(PACKAGE_HOLD)
    {
        tracing::warn!(%error, "cannot remove {PACKAGE_HOLD}");
    }
}
