//! Finds or downloads the server installation for tests and benchmarks.

use crate::{Flavor, Installation};
use anyhow::Result;

/// Returns the server of this family, or ends the test as skipped if none can be fetched.
///
/// # Errors
/// The installation is unusable.
pub fn require_server(flavor: Flavor) -> Result<Installation> {
    let name = match flavor {
        Flavor::MySql => "mysql",
        Flavor::MariaDb => "mariadb",
    };
    Installation::of(flavor, &xenon_skip::require(name))
}
