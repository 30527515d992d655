//! Supplies known host addresses to plan steps, so that replicas and new primaries need not wait for DNS.

use super::Server;
use crate::{ServerContext, StepContext};
use std::borrow::Cow;
use xenon_plan::DesiredRole;
use xenon_plan::observation::SourceAddress;

impl Server {
    /// Returns the role to plan for: the desired one, with the source's address if mysqld must not use its name.
    pub(super) fn planned_role(&self, cx: &ServerContext) -> Cow<'_, DesiredRole> {
        if let DesiredRole::Replica { source, acknowledge } = &self.local.role
            && let Some(address) = cx.peers.replacement_for(&source.host)
        {
            let source = SourceAddress { host: address.to_string(), port: source.port };
            return Cow::Owned(DesiredRole::Replica { source, acknowledge: *acknowledge });
        }
        Cow::Borrowed(&self.local.role)
    }

    /// Returns the context that plan steps need.
    pub(super) fn step_context(&mut self, cx: &ServerContext) -> StepContext {
        StepContext {
            drain: self.local.drain_left(cx.now),
            members: cx.peers.account_members(cx.core),
            source: cx.peers.source_addresses(cx.core, &self.local.role),
            replicas_before_marker: self.local.replicas_before_marker(),
        }
    }

    /// Returns the replication source by its name in the cluster, even if mysqld was given an IP address.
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
}
