//! First formation of a cluster (C4).

use crate::core::{Election, Out, Role};
use crate::effect::{Delay, Note};
use crate::event::Timer;
use crate::group::{GroupConfig, MEMBERS_MAX, Member, Standing};
use crate::ids::{NodeId, Term};
use crate::import::ImportStage;
use crate::message::Message;
use crate::record::Record;
use crate::rules::Rule;
use std::collections::BTreeMap;
use xenon_gtid::Uuid;

impl Election {
    /// Forms a cluster. A node that is listed twice gets the last standing listed.
    pub(crate) fn form(
        &mut self,
        cluster: Uuid,
        nodes: [(Standing, Vec<NodeId>); 3],
        after: Term,
        import: Option<ImportStage>,
        out: &mut Out,
    ) {
        self.leave_if_removed();
        if let Some(config) = self.config() {
            return out.refuse(
                format!("this node belongs to cluster {} already", config.cluster),
                "add nodes through its leader",
            );
        }
        let mut members = BTreeMap::new();
        for (standing, nodes) in nodes {
            members.extend(nodes.into_iter().map(|id| (id, Member::new(standing))));
        }
        members.entry(self.id.clone()).or_insert_with(Member::voter);
        let count = members.len();
        if count > MEMBERS_MAX {
            return out.refuse(format!("a cluster has at most {MEMBERS_MAX} members"), "name fewer nodes");
        }
        let config = GroupConfig { import, ..GroupConfig::first(cluster, members) };
        if config.voters().count() == 0 {
            return out.refuse(
                "a cluster needs a node that may lead",
                "remove raft.super-idle from one node's configuration",
            );
        }
        if after > self.record.term {
            // Otherwise a joining node with a newer term would depose the leader.
            (self.record.term, self.record.vote) = (after, None);
        }
        out.note(Note::Config { what: format!("cluster {cluster} formed with {count} members") });
        self.enter(config, out);
        self.on_offer_timer(out);
        if import.is_some() && self.record.term == 0 {
            // M3: all nodes have the same data, and clients are waiting.
            out.arm(Timer::Election, Delay::Now);
        }
        out.answer(format!("cluster formed with {count} members; a majority of them elects a leader"));
    }

    /// Resets a removed node, so that it can join another cluster. Its term and vote no longer count anywhere.
    pub(crate) fn leave_if_removed(&mut self) {
        if self.is_removed() {
            self.leave(Record::default());
        }
    }

    fn leave(&mut self, record: Record) {
        self.record = record;
        self.dirty = true;
        self.role = Role::Follower;
        self.leader = None;
        self.known_writes = None;
        self.leader_fresh = false;
        self.suspect = None;
        self.freezing = None;
        self.catching_up = None;
        self.deferred_pre_votes.clear();
    }

    /// As far as this node knows, its cluster has never had a leader: none has stamped its term on the config (C2),
    /// and there is no marker. False while its server does not answer, and on a node without a cluster.
    pub fn has_never_had_a_leader(&self) -> bool {
        let Some(config) = self.config() else { return false };
        let no_marker = match &self.local.server {
            Some(server) => server.received.last_number(&config.cluster).is_none(),
            // Only a leader notes in the config who is a witness.
            None => self.local.wish.as_ref().is_some_and(|wish| wish.witness),
        };
        let nobody_leads = self.leader.is_none() && !matches!(self.role, Role::Leader(_));
        config.id.term == 0 && nobody_leads && no_marker
    }

    /// C4: leaves a cluster that never had a leader. Once every member has confirmed that, none can be elected: a
    /// remaining member finds no majority, and its offers are older than the term kept here.
    pub(crate) fn disband(&mut self, cluster: Uuid, out: &mut Out) {
        if self.config().is_none_or(|config| config.cluster != cluster) {
            return out.answer("this node does not belong to it");
        }
        if !self.has_never_had_a_leader() {
            return out.refuse(
                "this node knows of a leader of its cluster, or its server does not answer",
                "see xenoncli status",
            );
        }
        out.note(Note::Config { what: format!("cluster {cluster} is dissolved: it never had a leader") });
        let (term, vote) = (self.record.term.max(1), self.record.vote.clone());
        self.leave(Record { term, vote, ..Record::default() });
        out.disarm(Timer::Election);
        out.disarm(Timer::Offer);
        out.answer("the cluster is dissolved");
    }

    fn enter(&mut self, config: GroupConfig, out: &mut Out) {
        let alone = config.voters().count() == 1;
        if config.id.term > self.record.term {
            self.record.term = config.id.term;
            self.record.vote = None;
        }
        self.record.config = Some(config);
        self.dirty = true;
        // Votes requested in another cluster no longer count.
        self.role = Role::Follower;
        self.fence("became a member, and no leader is known yet");
        let delay = if alone { Delay::Now } else { Delay::Election { rank: self.first_rank() } };
        out.arm(Timer::Election, delay);
    }

    /// Before there is a leader to rank the nodes, the one with the first name goes first.
    fn first_rank(&self) -> u8 {
        let first = self.config().and_then(|config| config.voters().next());
        u8::from(first != Some(&self.id))
    }

    /// Resumes the offers after a restart or another interruption.
    pub(crate) fn resend_offers(&self, out: &mut Out) {
        if self.record.config.is_some() && self.record.term == 0 {
            out.arm(Timer::Offer, Delay::Heartbeat);
        }
    }

    /// Offers again until a leader is known: messages get lost, nodes come up later.
    pub(crate) fn on_offer_timer(&mut self, out: &mut Out) {
        let Some(config) = self.record.config.clone() else { return };
        if self.record.term > 0 || !self.enabled {
            return;
        }
        for id in config.members.keys().filter(|id| **id != self.id) {
            out.send(id, Message::Offer { config: config.clone() });
        }
        out.arm(Timer::Offer, Delay::Heartbeat);
    }

    /// Handles an invitation to a cluster (C4), or a config that this node has missed (C2).
    pub(crate) fn on_offer(&mut self, from: NodeId, offered: GroupConfig, out: &mut Out) {
        let Some(mine) = self.config() else {
            // A term without a config means that this node left a disbanded cluster, which it must not rejoin.
            let is_led = offered.id.term > 0 || self.record.term == 0;
            let lost_record = self.has_lost_its_record(&offered);
            // S4: an empty server would vote for any candidate, however much that candidate lacks.
            let lost_data = lost_record
                && self.surviving_marker(&offered).is_none()
                && self.rules.keep(Rule::RecordFromLeaderOnly);
            if offered.members.contains_key(&self.id) && is_led && !lost_data {
                out.note(Note::Config {
                    what: format!("member of cluster {}, invited by {from}", offered.cluster),
                });
                self.enter(offered, out);
                if lost_record {
                    self.on_record_restored(&from, out);
                }
            }
            return;
        };
        if mine.cluster == offered.cluster {
            return self.take_config(offered, out);
        }
        // Only a node without a term may switch clusters, because it has promised nothing.
        let unbound = self.record.term == 0 && mine.id.term == 0;
        let prevails = offered.id.term > 0 || offered.cluster < mine.cluster;
        if unbound && prevails && offered.members.contains_key(&self.id) {
            out.note(Note::Config {
                what: format!("two clusters formed at once: {} of {from} prevails", offered.cluster),
            });
            return self.enter(offered, out);
        }
        if offered.id.term == 0 && mine.members.contains_key(&from) {
            let mine = mine.clone();
            return out.send(&from, Message::Offer { config: mine });
        }
        out.warning(format!(
            "{from} offers membership of cluster {}: refused, since this node belongs to {}",
            offered.cluster, mine.cluster
        ));
    }
}
