//! Decides whether this node may campaign, and builds its heartbeat report.

use crate::core::Election;
use crate::effect::Directive;
use crate::message::Report;
use crate::record::PossibleLoss;
use crate::rules::Rule;

impl Election {
    /// Why this node may not campaign; `None` when it may.
    pub fn unfit(&self) -> Option<String> {
        self.unfit_ignoring_priority().or_else(|| {
            let never = self.config().is_some_and(|config| config.priority(&self.id) == 0);
            (never && !self.chosen_by_operator)
                .then(|| "its priority is 0: it leads only as a last resort".to_owned())
        })
    }

    /// V8: priority never overrides recency. If only a node of priority 0 has the latest transactions, no other node
    /// can win. So it campaigns on request, and hands over as soon as another node has caught up.
    pub(crate) fn unfit_ignoring_priority(&self) -> Option<String> {
        if !self.enabled {
            return Some("it is disabled (end it: xenoncli raft enable)".to_owned());
        }
        let Some(config) = self.config() else { return Some("it belongs to no cluster".to_owned()) };
        if !config.is_voter(&self.id) {
            return Some("it is no voter".to_owned());
        }
        if config.is_witness(&self.id) || self.local.wish.as_ref().is_some_and(|wish| wish.witness) {
            return Some("it is a witness: it votes and has no data".to_owned());
        }
        if self.is_paused() {
            return Some("the cluster is paused (end it: xenoncli cluster resume)".to_owned());
        }
        if self.awaits_site_confirmation() {
            let sites = self.unconfirmed_by().join(" and ");
            return Some(format!("it has restarted, and site {sites} may have been promoted meanwhile"));
        }
        if self.chosen_by_operator && self.rules.keep(Rule::ChosenNodeLeads) {
            return self.unfit_server();
        }
        if !self.record.errant.is_empty() {
            return Some(format!("it has errant transactions: {}", self.record.errant));
        }
        if let Some(possible_loss) =
            self.record.possible_loss.as_ref().filter(|possible_loss| possible_loss.rows)
        {
            return Some(format!("its tables may lack rows until it is rebuilt ({})", possible_loss.reason));
        }
        if let Some(possible_loss) =
            self.record.possible_loss.as_ref().filter(|possible_loss| possible_loss.holes)
        {
            return Some(format!(
                "it may lack transactions that it had ({}), until it has caught up",
                possible_loss.reason
            ));
        }
        self.unfit_server()
    }

    /// Returns why the local server cannot be a primary, regardless of the cluster's state.
    pub fn unfit_server(&self) -> Option<String> {
        if self.local.server.is_none() && self.local.unfit.is_none() {
            return Some("its mysqld does not answer".to_owned());
        }
        self.local.unfit.clone()
    }

    /// Returns whether the server has complete data and applies what it receives, whatever this node's standing.
    fn is_sound(&self) -> bool {
        let lacks_data = self.record.possible_loss.as_ref().is_some_and(|loss| loss.rows || loss.holes);
        let applies = self.local.server.as_ref().is_some_and(|server| !server.cannot_apply);
        applies
            && !lacks_data
            && !self.local.stuck
            && self.record.errant.is_empty()
            && self.local.unfit.is_none()
    }

    /// C3: returns whether transactions that may turn out errant keep this node from following (F2).
    fn is_being_compared(&self) -> bool {
        self.suspect.is_some() && !matches!(self.directive, Directive::Follow { .. })
    }

    pub(crate) fn report(&self) -> Report {
        let server = self.local.server.as_ref();
        Report {
            position: self.position_hint(),
            unapplied: server.map_or(0, |server| server.unapplied),
            behind_ms: server.map_or(0, |server| server.behind_ms),
            history_pending: server.is_some_and(|server| server.history_pending) || self.is_being_compared(),
            acknowledging: server.is_some_and(|server| server.acknowledging),
            unfit: self.unfit(),
            wish: self.local.wish.clone(),
            stuck: self.local.stuck,
            failures: self.local.failures,
            source_host: self.local.source_host.as_str().into(),
            source_port: self.local.source_port,
            server_uuid: server.map(|server| server.server_uuid),
            receives_from: server.and_then(|server| server.receives_from),
            receiver_errno: server.map_or(0, |server| server.receiver_errno),
            purged: Box::new(server.map(|server| server.purged.clone()).unwrap_or_default()),
            series: server.and_then(|server| server.series),
            targets: self.record.targets.clone(),
            trusted: self.leader_applying().is_some() && self.record.possible_loss.is_none(),
            primary_closed: self.finds_primary_closed(),
            failing_logins: self.failing_logins(),
            offers_tail: self.offers_tail(),
            sound: self.config().is_some_and(|config| config.uses_relay() || !self.is_voter())
                && self.is_sound(),
            needs_copy: server.is_some_and(|server| server.lacks_purged)
                || self.record.possible_loss.as_ref().is_some_and(PossibleLoss::has_shrunk),
        }
    }
}
