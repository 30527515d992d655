//! L8: while a client port holds a read lease of a term, no leader of a later term is open (I15).
//!
//! The leader's own lease (L1) does not give that guarantee, because a handover overrides it (T1, T2, V7). Voters therefore
//! tell a candidate how long leases may rest on their heartbeat replies, and the winner waits that long. A former leader
//! shortens the wait by recalling its grants.
//!
//! All times are milliseconds since the agent's start, on a clock that counts while the host is suspended. Only durations
//! pass between nodes.

use crate::ids::{NodeId, Term};
use crate::rules::{Rule, Rules};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A term and a time on this node's clock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct ReadLease {
    /// The term of the leader from which the lease comes.
    pub term: Term,
    /// The first moment at which the lease is invalid.
    pub until_ms: u64,
}

/// The state of this node's leadership.
#[derive(Debug, Clone, Copy)]
pub struct Leading {
    /// When the newest heartbeat that a majority has answered was sent.
    pub confirmed_ms: Option<u64>,
    /// The promotion is complete.
    pub has_opened: bool,
    /// T1: writes are closed, and a successor is asked to campaign.
    pub is_leaving: bool,
}

/// The settings of [`ReadLeases`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct LeaseSettings {
    /// The length of the leader's lease (L1).
    pub lease_ms: u64,
    /// A port with less time left than this cannot wait for the next heartbeat.
    pub urgent_ms: u64,
    /// This node has a write port.
    pub has_port: bool,
    /// The rules to enforce.
    pub rules: Rules,
}

/// The part of a peer message that concerns read leases.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct LeaseNote {
    /// The sender's port wants a lease. It has given up all leases of its previous epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    request: Option<Request>,
    #[serde(skip_serializing_if = "Option::is_none")]
    grant: Option<Grant>,
    /// The recipient should give up the leases of this epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    recall: Option<u32>,
    /// Leases may rest on the sender for this long.
    #[serde(skip_serializing_if = "Option::is_none")]
    promised: Option<Remaining>,
    /// No lease of this term or an earlier one lasts longer than this.
    #[serde(skip_serializing_if = "Option::is_none")]
    ended: Option<Remaining>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
struct Request {
    epoch: u32,
    /// A lease counts from here, so that a delayed grant cannot outlast the leader's lease.
    sent_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
struct Grant {
    term: Term,
    request: Request,
    for_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
struct Remaining {
    term: Term,
    for_ms: u64,
}

/// The leases that this node has granted in the last term in which it could grant any.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Grants {
    term: Term,
    /// Grants may last until then; `None` while this node grants none.
    limit_ms: Option<u64>,
    /// The end of each port's lease, by node and epoch.
    holders: BTreeMap<(NodeId, u32), u64>,
}

/// One node's read leases: the one that it holds, those that it has granted, and those that it must wait for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ReadLeases {
    settings: LeaseSettings,
    term: Term,
    leads: bool,
    epoch: u32,
    held: ReadLease,
    /// The bound on the leases that rest on this node's replies, or on those of its voters.
    promised: ReadLease,
    /// The bound on all leases up to a term, which that term's leader has given.
    ended: ReadLease,
    /// The bound on the leases that rest on the previous agent, or that it has granted.
    inherited: ReadLease,
    /// Each member's last request, and when it arrived.
    requests: BTreeMap<NodeId, (Request, u64)>,
    grants: Grants,
    /// The members that should get a note now.
    urgent: BTreeSet<NodeId>,
}

impl LeaseSettings {
    /// The allowance for clocks that run at different rates.
    fn margin_ms(&self) -> u64 {
        self.lease_ms / 8
    }

    fn promise_ms(&self) -> u64 {
        self.lease_ms + self.margin_ms()
    }
}

impl ReadLease {
    fn remaining(self, now_ms: u64) -> Remaining {
        Remaining { term: self.term, for_ms: self.until_ms.saturating_sub(now_ms) }
    }

    fn extend(&mut self, other: ReadLease) {
        self.term = self.term.max(other.term);
        self.until_ms = self.until_ms.max(other.until_ms);
    }
}

impl Remaining {
    fn starting_at(self, now_ms: u64) -> ReadLease {
        ReadLease { term: self.term, until_ms: now_ms.saturating_add(self.for_ms) }
    }
}

impl ReadLeases {
    /// Starts at time 0 in the recorded term. `epoch` must be random, so that grants to the previous agent do not count.
    pub fn new(settings: LeaseSettings, term: Term, epoch: u32) -> ReadLeases {
        let mut inherited = ReadLease::default();
        if term > 0 && settings.rules.keep(Rule::InheritPromises) {
            inherited = ReadLease { term, until_ms: settings.promise_ms() };
        }
        ReadLeases {
            settings,
            term,
            leads: false,
            epoch,
            held: ReadLease::default(),
            promised: inherited,
            ended: ReadLease::default(),
            inherited,
            requests: BTreeMap::new(),
            grants: Grants::default(),
            urgent: BTreeSet::new(),
        }
    }

    /// Returns the lease of this node's port, which may have expired. The port must have it before the next note is sent.
    pub fn held(&self) -> ReadLease {
        self.held
    }

    /// Returns the time at which a new leader may open, because all leases of earlier terms have ended.
    pub fn may_open_ms(&self) -> u64 {
        let has_waited = self.leads && self.grants.term == self.term;
        if has_waited || !self.settings.rules.keep(Rule::AwaitReadLeases) {
            0
        } else if self.ended.term >= self.promised.term {
            self.promised.until_ms.min(self.ended.until_ms)
        } else {
            self.promised.until_ms
        }
    }

    /// Takes the election's state. `term` must be on disk, or this node could resume an earlier one (T3) and grant again.
    pub fn update(&mut self, now_ms: u64, term: Term, leading: Option<Leading>) {
        if term > self.held.term || self.leads {
            self.held = ReadLease::default();
        }
        self.term = term;
        self.leads = leading.is_some();
        let settings = self.settings;
        self.requests.retain(|_, (_, arrived_ms)| *arrived_ms + settings.lease_ms > now_ms);
        self.grants.holders.retain(|_, until_ms| *until_ms + settings.margin_ms() > now_ms);
        self.end_own_term();
        let limit_ms = leading.and_then(|leading| self.lead(now_ms, leading));
        let previous_limit_ms = std::mem::replace(&mut self.grants.limit_ms, limit_ms);
        if limit_ms == previous_limit_ms {
            return;
        }
        let affected: Vec<NodeId> = match limit_ms {
            Some(_) => self.requests.keys().filter(|id| self.is_running_out(now_ms, id)).cloned().collect(),
            None => self.grants.holders.keys().map(|(id, _)| id.clone()).collect(),
        };
        self.urgent.extend(affected);
    }

    /// Renews the leader's own lease. Returns the limit for its grants.
    fn lead(&mut self, now_ms: u64, leading: Leading) -> Option<u64> {
        if !leading.has_opened && now_ms < self.may_open_ms() {
            return None;
        }
        if self.grants.term != self.term {
            self.grants = Grants { term: self.term, ..Grants::default() };
        }
        let confirmed_ms = leading.confirmed_ms?;
        self.held = ReadLease { term: self.term, until_ms: confirmed_ms + self.settings.lease_ms };
        // The leader is part of the majority on which its lease rests.
        self.on_heartbeat(confirmed_ms, self.term);
        (!leading.is_leaving).then_some(self.held.until_ms)
    }

    /// Records when the last of this node's grants ends, once it can make no further ones.
    fn end_own_term(&mut self) {
        if self.grants.term >= self.term {
            return;
        }
        let granted_ms = self.grants.holders.values().max();
        let mut until_ms = granted_ms.map_or(0, |until_ms| until_ms + self.settings.margin_ms());
        if self.inherited.term == self.grants.term {
            until_ms = until_ms.max(self.inherited.until_ms);
        }
        self.on_ended(ReadLease { term: self.grants.term, until_ms });
    }

    fn on_ended(&mut self, ended: ReadLease) {
        let is_sooner = ended.term == self.ended.term && ended.until_ms < self.ended.until_ms;
        if ended.term > self.ended.term || is_sooner {
            self.ended = ended;
        }
    }

    /// Records that this node answers a heartbeat of `term`, on which that leader may base leases.
    pub fn on_heartbeat(&mut self, now_ms: u64, term: Term) {
        self.promised.extend(ReadLease { term, until_ms: now_ms + self.settings.promise_ms() });
    }

    /// Takes over a voter's promise. The caller also passes the note to [`ReadLeases::on_note`].
    pub fn on_vote(&mut self, now_ms: u64, note: &LeaseNote) {
        // A late vote is not part of the majority, and its promise may concern this node's own term.
        if let Some(promised) = note.promised
            && !self.leads
        {
            self.promised.extend(promised.starting_at(now_ms));
        }
    }

    /// Handles the note of any message. `successor` is the node that may be waiting for the end of this node's grants.
    pub fn on_note(&mut self, now_ms: u64, from: &NodeId, note: &LeaseNote, successor: Option<&NodeId>) {
        if let Some(ended) = note.ended {
            self.on_ended(ended.starting_at(now_ms));
        }
        if let Some(grant) = note.grant {
            self.on_grant(now_ms, grant);
        }
        if note.recall == Some(self.epoch) {
            self.epoch = self.epoch.wrapping_add(1);
            // A leader's lease comes from no grant.
            if !self.leads {
                self.held = ReadLease::default();
            }
            self.urgent.insert(from.clone());
        }
        let Some(request) = note.request else { return };
        self.requests.insert(from.clone(), (request, now_ms));
        if self.is_running_out(now_ms, from) {
            self.urgent.insert(from.clone());
        }
        let returned = self.grants.holders.remove(&(from.clone(), request.epoch.wrapping_sub(1)));
        if returned.is_some() && self.grants.term < self.term {
            self.end_own_term();
            self.urgent.extend(successor.cloned());
        }
    }

    fn on_grant(&mut self, now_ms: u64, grant: Grant) {
        let rules = self.settings.rules;
        let is_recalled = grant.request.epoch != self.epoch && rules.keep(Rule::RefuseRecalledGrants);
        if grant.term != self.term || is_recalled {
            return;
        }
        let from_ms = if rules.keep(Rule::LeaseFromRequest) { grant.request.sent_ms } else { now_ms };
        let until_ms = from_ms.saturating_add(grant.for_ms).max(self.held.until_ms);
        self.held = ReadLease { term: grant.term, until_ms };
    }

    /// Returns the grant that a member's request allows, and its end on this node's clock.
    fn grant_for(&self, id: &NodeId) -> Option<(Grant, u64)> {
        let (request, arrived_ms) = *self.requests.get(id)?;
        let for_ms = self.grants.limit_ms?.checked_sub(arrived_ms)?.min(self.settings.lease_ms);
        Some((Grant { term: self.term, request, for_ms }, arrived_ms + for_ms))
    }

    /// Returns whether a member's lease ends soon, and could be extended.
    fn is_running_out(&self, now_ms: u64, id: &NodeId) -> bool {
        let Some((grant, until_ms)) = self.grant_for(id) else { return false };
        let granted_ms = self.grants.holders.get(&(id.clone(), grant.request.epoch)).copied().unwrap_or(0);
        granted_ms.max(now_ms) < until_ms && granted_ms < now_ms + self.settings.urgent_ms
    }

    /// Returns a member that should not wait for the next regular message.
    pub fn next_urgent(&mut self) -> Option<NodeId> {
        self.urgent.pop_first()
    }

    /// Returns the note for a message that is sent now.
    pub fn note_for(&mut self, now_ms: u64, to: &NodeId) -> LeaseNote {
        self.urgent.remove(to);
        let mut note = LeaseNote::default();
        if self.settings.has_port {
            note.request = Some(Request { epoch: self.epoch, sent_ms: now_ms });
        }
        if let Some((grant, until_ms)) = self.grant_for(to) {
            let granted_ms = self.grants.holders.entry((to.clone(), grant.request.epoch)).or_default();
            *granted_ms = until_ms.max(*granted_ms);
            note.grant = Some(grant);
        }
        if self.grants.limit_ms.is_none() {
            let held = self.grants.holders.iter().filter(|((id, _), _)| id == to);
            note.recall = held.max_by_key(|(_, until_ms)| **until_ms).map(|((_, epoch), _)| *epoch);
        }
        if self.promised.until_ms > now_ms && !self.leads {
            note.promised = Some(self.promised.remaining(now_ms));
        }
        if self.ended.term > 0 && !self.leads {
            note.ended = Some(self.ended.remaining(now_ms));
        }
        note
    }
}
