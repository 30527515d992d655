//! Detects servers whose TLS ends at version 1.1, which the port cannot speak. It treats them as servers without TLS.

use super::backend::{open, prove};
use super::credentials::Secret;
use super::handshake::{Greeting, Handshake};
use crate::routes::Target;
use crate::server::Failure;
use mysql_common::constants::CapabilityFlags as Flags;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use xenon_dialect::Dialect;

/// A server's host, port and version.
type Build = (String, u16, Vec<u8>);

/// The results of the probes. Commercial and Percona builds of the same releases do have TLS 1.2.
static IS_TOO_OLD: Mutex<BTreeMap<Build, bool>> = Mutex::new(BTreeMap::new());

/// Returns whether the server offers TLS, but only versions before 1.2. Probes it once, on another connection.
pub(super) async fn is_too_old(greeting: &Greeting, target: &Target) -> Result<bool, Failure> {
    if !greeting.capabilities.contains(Flags::CLIENT_SSL) || !may_use_yassl(&greeting.version) {
        return Ok(false);
    }
    let build = (target.host.clone(), target.port, greeting.version.clone());
    let results = || IS_TOO_OLD.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = results().get(&build) {
        return Ok(*known);
    }
    let mut handshake = Handshake::own("xenon_no_client");
    handshake.capabilities.insert(Flags::CLIENT_SSL);
    let probe = Box::pin(open(target, super::Source::default())).await?;
    let is_too_old = match Box::pin(prove(probe, handshake, &Secret::password(&[]))).await {
        Err(Failure::Broken(error)) => match error.get_ref() {
            Some(cause) if cause.is::<rustls::Error>() => true,
            _ => return Err(error.into()),
        },
        _ => false,
    };
    results().insert(build, is_too_old);
    Ok(is_too_old)
}

pub(super) fn may_use_yassl(version: &[u8]) -> bool {
    Dialect::parse(&String::from_utf8_lossy(version)).is_some_and(|dialect| dialect.may_use_yassl())
}
