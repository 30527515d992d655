//! Records when and from which IP addresses members send messages. The addresses are used for the replication account's
//! hosts and as a fallback when DNS fails.

use crate::MemberLocation;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use xenon_api::Envelope;
use xenon_config::{Config, Endpoint};
use xenon_election::{ConfigId, Election, Message, NodeId, Refusal};
use xenon_gtid::Uuid;
use xenon_plan::DesiredRole;
use xenon_plan::account::{Members, is_refusal};

/// The most addresses that are kept of one member.
const ADDRESSES_MAX: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Peers {
    /// The time of each member's last message.
    heard: BTreeMap<NodeId, Instant>,
    /// The voters that last refused this node because it lacks their transactions, since a leader was last known.
    ahead: BTreeSet<NodeId>,
    /// S5: the members whose servers may have lost rows, by their last message.
    lacking_rows: BTreeSet<NodeId>,
    /// The cluster of the last message, for answers of a node that has none yet.
    cluster: Option<Uuid>,
    /// The addresses of each member: its location, then those it has connected from since it moved there.
    of: BTreeMap<NodeId, Vec<IpAddr>>,
    /// The verified addresses of the members whose endpoints are host names.
    locations: BTreeMap<NodeId, MemberLocation>,
    /// Counts address changes, to invalidate `account_hosts`.
    changes: u64,
    account_hosts: AccountHosts,
}

/// The cached hosts of the members' servers, keyed by the config and the address change count.
type AccountHosts = ((Option<(Uuid, ConfigId)>, u64), Arc<[Vec<String>]>);

impl Peers {
    /// Records a message from `address`. Returns whether the sender is a member.
    pub(crate) fn on_message(
        &mut self,
        now: Instant,
        core: &Election,
        envelope: &Envelope,
        address: IpAddr,
    ) -> bool {
        self.cluster = Some(envelope.cluster);
        let id = &envelope.from;
        if !core.has_member(id) {
            return false;
        }
        self.heard.insert(id.clone(), now);
        if envelope.may_lack_rows {
            self.lacking_rows.insert(id.clone());
        } else {
            self.lacking_rows.remove(id);
        }
        match &envelope.message {
            _ if core.leader().is_some() => self.ahead.clear(),
            Message::VoteReply { refusal: Some(Refusal::Behind { .. }), .. } => {
                self.ahead.insert(id.clone());
            }
            Message::VoteReply { refusal: None | Some(Refusal::Doubtful { .. }), .. } => {
                self.ahead.remove(id);
            }
            _ => {}
        }
        let known = self.of(id);
        if !known.contains(&address) && known.len() < ADDRESSES_MAX {
            self.of.entry(id.clone()).or_default().push(address);
            self.changes += 1;
        }
        true
    }

    /// Forgets the former addresses of the members that have moved, because other hosts may have them by now.
    pub(crate) fn on_located(&mut self, locations: BTreeMap<NodeId, MemberLocation>) {
        for (id, location) in &locations {
            let former = self.locations.get(id).map(|former| former.address);
            if former != Some(location.address) {
                let known = self.of.entry(id.clone()).or_default();
                known.retain(|address| former.is_none() && *address != location.address);
                known.insert(0, location.address);
                self.changes += 1;
            }
        }
        self.locations = locations;
    }

    /// Returns the address that mysqld must use instead of a member's host name.
    pub(crate) fn replacement_for(&self, host: &str) -> Option<IpAddr> {
        let mut replaced = self.locations.iter().filter(|(_, location)| location.replaces_name);
        replaced.find(|(id, _)| has_host(id, host)).map(|(_, location)| location.address)
    }

    /// Reverses [`Peers::replacement_for`]. Any other host is returned unchanged.
    pub(crate) fn name_for(&self, host: &str) -> String {
        let mut replaced = self.locations.iter().filter(|(_, location)| location.replaces_name);
        let member = replaced.find(|(_, location)| host.parse() == Ok(location.address));
        let endpoint = member.and_then(|(id, _)| id.as_str().parse::<Endpoint>().ok());
        endpoint.as_ref().map_or(host, Endpoint::host).to_owned()
    }

    /// Returns the voters that refuse this node because it lacks transactions that they have.
    pub(crate) fn voters_ahead(&self) -> impl Iterator<Item = &NodeId> {
        self.ahead.iter()
    }

    /// Returns the members whose servers may have lost rows.
    pub(crate) fn lacking_rows(&self) -> impl Iterator<Item = &NodeId> {
        self.lacking_rows.iter()
    }

    /// Forgets nodes that are no members any more.
    pub(crate) fn forget_non_members(&mut self, core: &Election) {
        let Some(config) = core.config() else { return };
        if self.heard.len() > config.members.len() {
            self.heard.retain(|id, _| config.members.contains_key(id));
            self.of.retain(|id, _| config.members.contains_key(id));
            self.lacking_rows.retain(|id| config.members.contains_key(id));
            self.changes += 1;
        }
    }

    pub(crate) fn heard(&self) -> &BTreeMap<NodeId, Instant> {
        &self.heard
    }

    pub(crate) fn last_cluster(&self) -> Option<Uuid> {
        self.cluster
    }

    /// Resolves a member's `host` without DNS, if its address is known.
    pub(crate) fn find(&self, id: &NodeId, host: &str) -> Option<IpAddr> {
        let heard = || self.of(id).first().copied().filter(|_| has_host(id, host));
        host.parse().ok().or_else(heard)
    }

    /// Returns a member's addresses, the most likely first: its endpoint's, then those it has connected from.
    pub(crate) fn known(&self, id: &NodeId) -> Vec<IpAddr> {
        let configured =
            id.as_str().parse::<Endpoint>().ok().and_then(|endpoint| endpoint.host().parse().ok());
        configured.into_iter().chain(self.of(id).iter().copied()).collect()
    }

    fn of(&self, id: &NodeId) -> &[IpAddr] {
        self.of.get(id).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns fallback addresses for a replication source that is configured by name.
    pub(crate) fn source_addresses(&self, core: &Election, role: &DesiredRole) -> Vec<String> {
        match (role, core.followed()) {
            (DesiredRole::Replica { source, .. }, Some((leader, _)))
                if source.host.parse::<IpAddr>().is_err() =>
            {
                // During a switchover, the source is the leader's successor.
                let named =
                    std::iter::once(leader).chain(self.of.keys()).find(|id| has_host(id, &source.host));
                self.known(named.unwrap_or(leader)).iter().map(IpAddr::to_string).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The members whose servers log in here as the replication account.
    pub(crate) fn account_members(&self, core: &Election) -> Members {
        let refused = core.receiver_errors().into_iter().any(is_refusal);
        Members { hosts: Arc::clone(&self.account_hosts.1), refused }
    }

    /// Refreshes the host list when members or addresses change. It is cached because most turns need it.
    pub(crate) fn refresh_account_hosts(&mut self, core: &Election, settings: &Config) {
        let config = core.config();
        let now = (config.map(|config| (config.cluster, config.id)), self.changes);
        if self.account_hosts.0 == now {
            return;
        }
        let hosts = config.into_iter().flat_map(|config| config.members.keys()).flat_map(|id| {
            let name = id.as_str().parse::<Endpoint>().ok().map(|endpoint| endpoint.host().to_owned());
            let here = (id == core.id()).then(|| settings.replication_host().to_owned());
            let heard: Vec<String> = self.of(id).iter().map(IpAddr::to_string).collect();
            // A host may connect from another address than its endpoint's, so the account must admit that one too.
            // For a host name this is unknown: the server may resolve the address to that name.
            let endpoint = name.as_ref().and_then(|name| name.parse::<IpAddr>().ok());
            let differs =
                !heard.is_empty() && endpoint.is_some_and(|address| !self.of(id).contains(&address));
            let outgoing = differs.then(|| heard.clone());
            std::iter::once(name.into_iter().chain(here).chain(heard).collect()).chain(outgoing)
        });
        self.account_hosts = (now, hosts.collect());
    }
}

fn has_host(id: &NodeId, host: &str) -> bool {
    id.as_str().parse::<Endpoint>().is_ok_and(|endpoint| endpoint.host().eq_ignore_ascii_case(host))
}
