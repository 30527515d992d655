//! Checks whether the servers of members with unreachable agents still run and replicate.
//!
//! The leader queries each server directly. An open replication connection proves nothing, because it can outlive a
//! lost host by many minutes.

use crate::{Action, Context, Out};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::AgentDown;
use xenon_election::NodeId;
use xenon_gtid::Uuid;

/// An agent counts as down after this long without a message.
const SILENT_TIMEOUT: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Absent {
    /// Host and port of each member's server, as its agent has said.
    servers: BTreeMap<NodeId, (String, u16)>,
    found: Vec<AgentDown>,
    /// The members whose agents were silent at the last check, and whose servers did not replicate from this one.
    detached: Vec<NodeId>,
    /// The silent members of the check in progress.
    silent: Vec<NodeId>,
    next: Option<Instant>,
    query_pending: bool,
}

impl Absent {
    /// Members whose agents are down.
    pub(crate) fn agents_down(&self) -> &[AgentDown] {
        &self.found
    }

    /// G2.5: returns the servers of a cluster with sites that no check has ruled out as replicas of this one.
    pub(crate) fn possible_replicas(&self, cx: &Context) -> Vec<NodeId> {
        let Some(config) = cx.core.config().filter(|config| config.sites.is_some()) else {
            return Vec::new();
        };
        let servers = config.members.keys().filter(|id| !config.is_witness(id));
        servers.filter(|id| !self.detached.contains(id)).cloned().collect()
    }

    pub(crate) fn check(&mut self, cx: &Context, out: &mut Out) {
        let (Context { now, core, .. }, heard) = (*cx, cx.peers.heard());
        if self.query_pending || self.next.is_some_and(|next| next > now) {
            return;
        }
        self.next = Some(now + CHECK_INTERVAL);
        if let Some((leader, info)) = core.followed() {
            // Remember the leader's server now, because its agent may be down when this node takes over.
            let (host, port) = info.server();
            self.servers.insert(leader.clone(), (host.to_owned(), port));
        }
        let own = cx.server.observed().map(|server| server.server_uuid);
        let (Some(config), Some(own), true) = (core.config(), own, core.is_open_leader()) else {
            self.detached.clear();
            return self.found.clear();
        };
        self.servers.retain(|id, _| config.members.contains_key(id));
        let mut asked = Vec::new();
        for id in config.members.keys().filter(|id| *id != core.id() && !config.is_witness(id)) {
            if let Some((host, port)) = core.server_of(id) {
                self.servers.insert(id.clone(), (host.to_owned(), port));
            }
            if heard.get(id).is_some_and(|at| now - *at < SILENT_TIMEOUT) {
                continue;
            }
            self.silent.push(id.clone());
            // Use an IP address, because this check must not wait for DNS.
            let server = self.servers.get(id);
            let found = server.and_then(|(host, port)| Some((cx.peers.find(id, host)?, *port)));
            asked.extend(found.map(|(host, port)| (id.clone(), host.to_string(), port)));
        }
        if asked.is_empty() {
            return self.on_sources(cx, own, Vec::new());
        }
        self.query_pending = true;
        out.act(Action::AskSources { own, servers: asked });
    }

    /// Records the source UUID of each server that answered. `own` is the local `server_uuid`.
    pub(crate) fn on_sources(&mut self, cx: &Context, own: Uuid, servers: Vec<(NodeId, Option<Uuid>)>) {
        let (now, heard) = (cx.now, cx.peers.heard());
        self.query_pending = false;
        self.found = servers
            .into_iter()
            .filter(|(node, _)| heard.get(node).is_none_or(|at| now - *at >= SILENT_TIMEOUT))
            .map(|(node, source)| AgentDown { node, replicating: source == Some(own) })
            .collect();
        self.detached = std::mem::take(&mut self.silent);
        self.detached.retain(|id| !self.found.iter().any(|down| down.node == *id && down.replicating));
    }
}
