//! Selects the replica whose backlog decides how long a failover takes.

use super::{Backlog, Pace};

/// A replica counts as near its limit for this long after it was last behind.
const SATURATED_MS: u64 = 30_000;
/// The largest difference between the backlogs of replicas that count as equally fast.
const CLOSE_MS: u64 = 1_500;

/// A voter that receives the primary's transactions.
#[derive(Debug, Clone, Copy)]
pub struct Replica<Id> {
    /// The node.
    pub id: Id,
    /// The node's latest measurement.
    pub backlog: Backlog,
    /// Whether the node may become the next primary.
    pub may_lead: bool,
}

/// Returns the replica that a failover would wait for, or `None` if no replica may lead.
///
/// A failover needs the best successor. With `acknowledger_applies` (MariaDB) it also needs the best other voter, which
/// must apply its relay logs before it can follow the successor and acknowledge the first commit.
pub fn bottleneck<Id: PartialEq>(
    replicas: &[Replica<Id>],
    acknowledger_applies: bool,
) -> Option<&Replica<Id>> {
    let time = |replica: &&Replica<Id>| replica.backlog.apply_ms;
    let successor = replicas.iter().filter(|replica| replica.may_lead).min_by_key(time)?;
    let others = replicas.iter().filter(|replica| acknowledger_applies && replica.id != successor.id);
    others.min_by_key(time).into_iter().chain([successor]).max_by_key(time)
}

/// Selects the replica that the controller follows.
///
/// The pacemaker is the [`bottleneck`], with one exception. Equally fast replicas drift apart when both work at their
/// limit, and a failover needs the slower one whenever it alone has received the last transaction. So a runner-up that
/// is close behind sets the pace, but only while the bottleneck is near its own limit, when waiting for both costs
/// little.
#[derive(Debug, Default)]
pub struct Pacemaker {
    /// The last time at which the bottleneck was behind during the current period of throttling.
    saturated_ms: Option<u64>,
}

impl Pacemaker {
    /// Returns the replica to follow, given the bottleneck `needed` among `replicas`.
    pub fn select<'a, Id>(
        &mut self,
        now_ms: u64,
        needed: &'a Replica<Id>,
        replicas: &'a [Replica<Id>],
        is_throttling: bool,
    ) -> &'a Replica<Id> {
        self.saturated_ms = match needed.backlog.pace {
            _ if !is_throttling => None,
            Pace::Stalled => None,
            Pace::Applying { .. } => Some(now_ms),
            Pace::KeepingUp | Pace::Measuring => self.saturated_ms.filter(|at| now_ms < at + SATURATED_MS),
        };
        let close = replicas.iter().filter(|replica| {
            self.saturated_ms.is_some()
                && replica.may_lead
                && replica.backlog.pace != Pace::Stalled
                && replica.backlog.apply_ms.saturating_sub(needed.backlog.apply_ms) <= CLOSE_MS
        });
        close.chain([needed]).max_by_key(|replica| replica.backlog.apply_ms).unwrap_or(needed)
    }
}
