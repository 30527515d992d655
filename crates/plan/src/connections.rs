//! L6: raises `max_connections` while clients keep replicas from connecting.
//!
//! A commit that waits for a replica keeps its connection, even after a disconnect or KILL (D2). Retrying clients thus
//! use up all connections, and lock out the replicas that would release their commits.

use serde::{Deserialize, Serialize};

/// ER_CON_COUNT_ERROR.
const TOO_MANY_CONNECTIONS: u32 = 1040;
/// The largest `max_connections` that the server accepts.
const LIMIT_MAX: u32 = 100_000;
/// The first increase per member: one for its receiver, and one that a faster client may take.
const EXTRA_PER_MEMBER: u32 = 2;
/// The limit rises to at most twice its usual value plus this, because connections cost memory.
const HEADROOM: u32 = 100;

/// Whether a receiver with this error (`Last_IO_Errno`) has found no free connection.
pub fn is_too_many_connections(errno: u32) -> bool {
    errno == TOO_MANY_CONNECTIONS
}

/// A server's connection usage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connections {
    /// `max_connections`.
    pub limit: u32,
    /// `Threads_connected`.
    pub used: u32,
}

/// The agent's temporary adjustment of `max_connections`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectionLimit {
    /// The operator's value, which is restored later.
    pub usual: u32,
    /// The value to set now.
    pub limit: u32,
    /// The observed value. It stays in force if the agent gets no connection to change it.
    #[serde(default)]
    pub was: u32,
}

impl ConnectionLimit {
    /// Computes the next adjustment from the previous one. Of the `others` that replicate from this server, `refused`
    /// find no free connection.
    ///
    /// Clients may take the added connections, so the increase doubles, up to a limit. Once a replica connects, commits
    /// finish and free their connections.
    pub fn of(
        before: Option<ConnectionLimit>,
        now: Connections,
        refused: usize,
        others: usize,
    ) -> ConnectionLimit {
        // A value that the agent did not set becomes the new usual limit.
        let is_ours = |before: &ConnectionLimit| [before.limit, before.was].contains(&now.limit);
        let usual = before.filter(is_ours).map_or(now.limit, |before| before.usual);
        let count = |members: usize| u32::try_from(members).unwrap_or(LIMIT_MAX);
        let needed = count(others).saturating_mul(EXTRA_PER_MEMBER);
        let is_full = now.used.saturating_add(count(refused)) > now.limit;
        let limit = if refused > 0 && is_full {
            let more = now.limit.saturating_sub(usual).saturating_mul(2).max(needed);
            let bound = usual.saturating_mul(2).saturating_add(HEADROOM).min(LIMIT_MAX);
            usual.saturating_add(more).min(bound).max(now.limit)
        } else if refused == 0 && now.used.saturating_add(needed) <= usual {
            usual
        } else {
            now.limit
        };
        ConnectionLimit { usual, limit, was: now.limit }
    }

    /// Returns whether the usual limit is restored and no increase is needed.
    pub fn is_over(&self) -> bool {
        !self.is_raised() && self.was == self.limit
    }

    fn is_raised(&self) -> bool {
        self.limit > self.usual
    }

    /// The warning for an operator while `max_connections` is raised.
    pub fn warning(&self) -> Option<String> {
        let ConnectionLimit { usual, limit, .. } = self;
        self.is_raised().then(|| {
            format!(
                "clients held all {usual} connections, so replicas, for which commits wait, could not connect: \
                 max_connections is {limit} until enough are free again. If that happens again, raise it \
                 permanently (SET PERSIST max_connections), or let applications open fewer"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(limit: u32, used: u32) -> Connections {
        Connections { limit, used }
    }

    #[test]
    fn doubles_increase_while_replicas_are_refused() {
        let mut adjusted = ConnectionLimit::of(None, seen(20, 20), 2, 2);
        assert_eq!(adjusted, ConnectionLimit { usual: 20, limit: 24, was: 20 });
        for limit in [28, 36, 52, 84, 140, 140] {
            adjusted = ConnectionLimit::of(Some(adjusted), seen(adjusted.limit, adjusted.limit), 2, 2);
            assert_eq!((adjusted.usual, adjusted.limit), (20, limit));
        }
        assert!(
            adjusted
                .warning()
                .is_some_and(|warning| warning.contains("all 20") && warning.contains("is 140"))
        );
    }

    #[test]
    fn a_change_that_did_not_reach_the_server_is_made_again() {
        let raised = ConnectionLimit::of(None, seen(40, 40), 2, 2);
        let not_raised_again = ConnectionLimit::of(Some(raised), seen(44, 44), 2, 2);
        assert_eq!(ConnectionLimit::of(Some(not_raised_again), seen(44, 44), 2, 2), not_raised_again);
        let not_put_back = ConnectionLimit::of(Some(not_raised_again), seen(44, 5), 0, 2);
        assert_eq!((not_put_back.limit, not_put_back.is_over()), (40, false));
        assert_eq!(ConnectionLimit::of(Some(not_put_back), seen(44, 5), 0, 2), not_put_back);
        assert!(ConnectionLimit::of(Some(not_put_back), seen(40, 5), 0, 2).is_over());
    }

    #[test]
    fn restores_limit_when_connections_are_free() {
        let raised = Some(ConnectionLimit { usual: 20, limit: 28, was: 28 });
        let as_it_is = ConnectionLimit { usual: 20, limit: 28, was: 28 };
        assert_eq!(ConnectionLimit::of(raised, seen(28, 10), 1, 2), as_it_is, "one is yet to connect");
        assert_eq!(ConnectionLimit::of(raised, seen(28, 17), 0, 2), as_it_is, "they would be kept out again");
        let back = ConnectionLimit::of(raised, seen(28, 16), 0, 2);
        assert_eq!((back, back.warning()), (ConnectionLimit { usual: 20, limit: 20, was: 28 }, None));
    }

    #[test]
    fn keeps_limit_set_by_operator() {
        let raised = Some(ConnectionLimit { usual: 20, limit: 28, was: 28 });
        assert_eq!(
            ConnectionLimit::of(raised, seen(500, 16), 0, 2),
            ConnectionLimit { usual: 500, limit: 500, was: 500 }
        );
        assert_eq!(
            ConnectionLimit::of(None, seen(151, 151), 0, 2),
            ConnectionLimit { usual: 151, limit: 151, was: 151 },
            "nobody is kept out"
        );
        // The limit is already at the server's capacity, or an operator has raised it beyond the bound.
        assert_eq!(
            ConnectionLimit::of(None, seen(LIMIT_MAX, LIMIT_MAX), 2, 2),
            ConnectionLimit { usual: LIMIT_MAX, limit: LIMIT_MAX, was: LIMIT_MAX }
        );
    }
}
