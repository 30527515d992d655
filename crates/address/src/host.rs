//! The interfaces and addresses of this host, and the interface for each service address.

use crate::link::{Link, NoLink, choose};
use crate::route::{InterfaceAddress, Routes};
use crate::{Error, Service, Settings};

/// A snapshot of the host's interfaces and addresses.
pub(crate) struct Host {
    pub(crate) links: Vec<Link>,
    pub(crate) held: Vec<InterfaceAddress>,
}

impl Host {
    pub(crate) fn read(routes: &mut Routes) -> Result<Host, Error> {
        Ok(Host { links: routes.links()?, held: routes.addresses()? })
    }

    /// The interface for an address.
    pub(crate) fn place(&self, service: Service, settings: &Settings) -> Result<Link, NoLink> {
        choose(service, settings.interface.as_deref(), &self.links, &self.held)
    }

    pub(crate) fn has(&self, service: Service) -> bool {
        self.held.iter().any(|held| held.service.ip == service.ip)
    }
}

/// An address and its interface, or why it has none.
pub type Placed = (Service, Result<Link, NoLink>);

/// Returns the interface that each address would be added to if this node became the primary.
///
/// # Errors
/// The netlink request fails.
pub fn places(settings: &Settings) -> Result<Vec<Placed>, Error> {
    let host = Host::read(&mut Routes::open()?)?;
    Ok(settings.services.iter().map(|service| (*service, host.place(*service, settings))).collect())
}
