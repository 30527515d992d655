//! G5: a voter that has restarted takes no part in elections until it knows that no standby site was promoted.
//!
//! A promotion (G4) cannot reach the voters that it declares lost. If they restart behind a cut link, they are a
//! majority of their old config, and would elect a second primary.

use crate::core::{Election, Out};
use crate::effect::{Delay, Note};
use crate::event::Timer;
use crate::group::{ConfigId, GroupConfig, Member};
use crate::ids::NodeId;
use crate::message::Message;
use crate::rules::Rule;
use std::collections::{BTreeMap, BTreeSet};

impl GroupConfig {
    /// Returns the other sites that an operator could promote, with the members that would learn of it.
    fn promotable_beside(&self, id: &NodeId) -> BTreeMap<&str, Vec<&NodeId>> {
        let own = self.site_of(id).or(self.active_site());
        let counts = |member: &Member| member.standby || self.is_moving() && member.may_ever_vote();
        let mut sites: BTreeMap<&str, Vec<&NodeId>> = BTreeMap::new();
        for (id, member) in self.members.iter().filter(|(_, member)| counts(member)) {
            if let Some(site) = member.site.as_deref().filter(|site| Some(*site) != own) {
                sites.entry(site).or_default().push(id);
            }
        }
        sites
    }
}

impl Election {
    /// Begins the wait, at a start that does not resume a leadership.
    pub(crate) fn await_site_confirmation(&mut self, out: &mut Out) {
        let has_sites = self.config().is_some_and(|config| config.sites.is_some());
        if has_sites && self.rules.keep(Rule::ConfirmSiteAfterRestart) {
            self.site_confirmations = Some(BTreeSet::new());
            self.ask_standby_sites(out);
        }
    }

    /// Returns the sites of which no majority has confirmed this voter's config yet.
    pub fn unconfirmed_by(&self) -> Vec<&str> {
        let (Some(config), Some(confirmed)) = (self.config(), &self.site_confirmations) else {
            return Vec::new();
        };
        if !self.is_voter() {
            return Vec::new();
        }
        let lacks_majority = |members: &[&NodeId]| {
            members.iter().filter(|id| confirmed.contains(id)).count() <= members.len() / 2
        };
        let sites = config.promotable_beside(&self.id).into_iter();
        sites.filter(|(_, members)| lacks_majority(members)).map(|(site, _)| site).collect()
    }

    /// G5: returns whether this restarted voter stays out of elections until the standby sites confirm its config.
    pub fn awaits_site_confirmation(&self) -> bool {
        !self.unconfirmed_by().is_empty()
    }

    pub(crate) fn ask_standby_sites(&self, out: &mut Out) {
        let Some(config) = self.config().filter(|_| self.awaits_site_confirmation()) else { return };
        for id in config.promotable_beside(&self.id).into_values().flatten() {
            out.send(id, Message::SiteCheck { config: config.id });
        }
    }

    /// Confirms a voter's config, or sends the newer one. A forced config is newer than any that lost members have (C6).
    pub(crate) fn on_site_check(&self, from: &NodeId, theirs: ConfigId, out: &mut Out) {
        if self.config().is_some_and(|mine| mine.id > theirs) {
            return self.send_config(from, out);
        }
        out.send(from, Message::SiteConfirmed { by_operator: false });
    }

    pub(crate) fn on_site_confirmed(&mut self, from: NodeId, by_operator: bool, out: &mut Out) {
        if !self.awaits_site_confirmation() {
            return;
        }
        if by_operator {
            self.site_confirmations = None;
        } else if let Some(confirmed) = &mut self.site_confirmations {
            confirmed.insert(from);
        }
        if self.awaits_site_confirmation() {
            return;
        }
        self.site_confirmations = None;
        let by = if by_operator { "an operator has" } else { "the standby members have" };
        out.note(Note::Config { what: format!("{by} confirmed that no other site was promoted") });
        if self.other_voters().is_empty() {
            out.arm(Timer::Election, Delay::Now);
        }
    }

    /// Accepts an operator's word that no other site was promoted, and passes it to the other voters.
    pub(crate) fn confirm_site(&mut self, out: &mut Out) {
        for id in self.other_voters() {
            out.send(&id, Message::SiteConfirmed { by_operator: true });
        }
        self.on_site_confirmed(self.id.clone(), true, out);
        out.answer("the voters elect a leader without the other site");
    }
}
