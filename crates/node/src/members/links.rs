//! L7: pings the other voters' agents. Followers exchange no messages while a leader lives, so a firewall between them
//! would otherwise show only when the election fails.

use crate::{Context, Inquiry, Out};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::{Code, Request, Warning};
use xenon_election::NodeId;

const PING_INTERVAL: Duration = Duration::from_secs(3);
const PING_TIMEOUT: Duration = Duration::from_secs(2);
/// One lost ping proves nothing: either agent may have been suspended.
const FAILURES_REPORTED: u32 = 2;

/// The voters that the leader hears.
#[derive(Default)]
pub(crate) struct Links(BTreeMap<NodeId, Link>);

struct Link {
    /// The time of the next ping; `None` while one is under way.
    next: Option<Instant>,
    failures: u32,
}

impl Links {
    pub(super) fn check(&mut self, cx: &Context, out: &mut Out) {
        let Some((_, leader)) = cx.core.followed() else { return self.0.clear() };
        self.0.retain(|id, _| leader.voters.contains_key(id));
        for node in leader.voters.keys() {
            // The first ping waits, because a new primary's clients come first.
            let first = Link { next: Some(cx.now + PING_INTERVAL), failures: 0 };
            let link = self.0.entry(node.clone()).or_insert(first);
            if link.next.take_if(|at| *at <= cx.now).is_some() {
                out.ask_agents(Inquiry::Link, vec![node.clone()], Request::Ping, PING_TIMEOUT);
            }
        }
    }

    pub(crate) fn on_pinged(&mut self, now: Instant, node: &NodeId, answered: bool) {
        if let Some(link) = self.0.get_mut(node) {
            link.next = Some(now + PING_INTERVAL);
            link.failures = if answered { 0 } else { link.failures.saturating_add(1) };
        }
    }

    pub(crate) fn warnings(&self) -> impl Iterator<Item = Warning> {
        let broken = self.0.iter().filter(|(_, link)| link.failures >= FAILURES_REPORTED);
        broken.map(|(id, _)| {
            let text = format!(
                "this agent cannot reach the agent of {id}, so an election without the primary may fail; check the \
                 firewall between them with: xenoncli doctor"
            );
            Code::VoterUnreachable.warning(text).about(id.as_str())
        })
    }
}
