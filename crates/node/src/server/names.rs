//! Names of hosts where name servers may be silent: neither a replica nor a new primary is to wait for them.

use super::Server;
use super::op::Surroundings;
use crate::ServerContext;
use xenon_api::Code;
use xenon_plan::DesiredRole;
use xenon_plan::observation::SourceAddress;

impl Server {
    /// What steps need to know beside what they say.
    pub(super) fn surroundings(&mut self, cx: &ServerContext) -> Surroundings {
        Surroundings {
            drain: self.local.drain_left(cx.now),
            members: cx.peers.account_members(cx.core),
            source: cx.peers.source_addresses(cx.core, &self.local.role),
        }
    }

    /// The source of the server here by the name that the others know, whatever mysqld was given.
    pub(crate) fn name_of_source(&self, cx: &ServerContext, source: &SourceAddress) -> String {
        match &self.local.role {
            DesiredRole::Replica { source: wanted, .. }
                if wanted.is_also(source, &cx.peers.source_addresses(cx.core, &self.local.role)) =>
            {
                wanted.to_string()
            }
            _ => source.to_string(),
        }
    }

    /// What a promotion that is under way waits for: shown at once in the status, until the next plan.
    pub(crate) fn on_awaited(&mut self, what: String) {
        if self.local.role_is_primary() && self.local.promoted.is_none() {
            self.local.warnings.retain(|warning| warning.code != Code::PromotionWaiting);
            self.local.warnings.push(Code::PromotionWaiting.warning(what));
        }
    }
}
