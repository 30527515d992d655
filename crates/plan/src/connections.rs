//! L6: connections that replicas need, and clients hold.
//!
//! A commit that waits for a replica keeps its connection, also when its client has gone, and after KILL (D2). Clients
//! that give up and try again take one after the other, until the replicas that would release all of them find none.

use serde::{Deserialize, Serialize};

/// ER_CON_COUNT_ERROR.
const TOO_MANY: u32 = 1040;
/// The server takes no larger `max_connections`.
const MOST: u32 = 100_000;
/// Each member gets so many at first: one for its receiver, one for whoever is quicker.
const EACH: u32 = 2;
/// Beside twice the usual number, so many more at most: each that is taken costs memory.
const MORE: u32 = 100;

/// Whether a receiver with this error (`Last_IO_Errno`) has found no free connection.
pub fn finds_none_free(errno: u32) -> bool {
    errno == TOO_MANY
}

/// What a server says of its connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connections {
    /// `max_connections`.
    pub limit: u32,
    /// `Threads_connected`.
    pub used: u32,
}

/// What the agent makes of `max_connections`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Room {
    /// `max_connections` as an operator has set it, and as it is to be again.
    pub usual: u32,
    /// `max_connections` as it is to be now.
    pub limit: u32,
    /// `max_connections` as it was seen. It stays so when the agent itself finds no free connection to change it.
    #[serde(default)]
    pub was: u32,
}

impl Room {
    /// What is right at this moment. `before`: what was made of it last. `kept_out`: so many of the `others`, the
    /// members that replicate from here, find no free connection.
    ///
    /// Clients may take what was meant for replicas. So it is doubled while that goes on, up to a bound; with the
    /// first replica that gets in, commits end and connections become free.
    pub fn of(before: Option<Room>, now: Connections, kept_out: usize, others: usize) -> Room {
        // Somebody else has set it since: that is the usual one now.
        let is_ours = |before: &Room| [before.limit, before.was].contains(&now.limit);
        let usual = before.filter(is_ours).map_or(now.limit, |before| before.usual);
        let count = |members: usize| u32::try_from(members).unwrap_or(MOST);
        let needed = count(others).saturating_mul(EACH);
        let is_full = now.used.saturating_add(count(kept_out)) > now.limit;
        let limit = if kept_out > 0 && is_full {
            let more = now.limit.saturating_sub(usual).saturating_mul(2).max(needed);
            let bound = usual.saturating_mul(2).saturating_add(MORE).min(MOST);
            usual.saturating_add(more).min(bound).max(now.limit)
        } else if kept_out == 0 && now.used.saturating_add(needed) <= usual {
            usual
        } else {
            now.limit
        };
        Room { usual, limit, was: now.limit }
    }

    /// The server was seen with the usual limit, and is to keep it.
    pub fn is_over(&self) -> bool {
        !self.is_raised() && self.was == self.limit
    }

    /// `max_connections` is above what an operator has set.
    fn is_raised(&self) -> bool {
        self.limit > self.usual
    }

    /// The warning for an operator while `max_connections` is raised.
    pub fn warning(&self) -> Option<String> {
        let Room { usual, limit, .. } = self;
        self.is_raised().then(|| {
            format!(
                "clients held all {usual} connections, so replicas, for which commits wait, could not connect: \
                 max_connections is {limit} until enough are free again. If that happens again, raise it for good \
                 (SET PERSIST max_connections), or let applications open fewer"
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
    fn clients_that_are_quicker_do_not_keep_the_replicas_out_for_ever() {
        let mut room = Room::of(None, seen(20, 20), 2, 2);
        assert_eq!(room, Room { usual: 20, limit: 24, was: 20 });
        for limit in [28, 36, 52, 84, 140, 140] {
            room = Room::of(Some(room), seen(room.limit, room.limit), 2, 2);
            assert_eq!((room.usual, room.limit), (20, limit));
        }
        assert!(room.warning().is_some_and(|told| told.contains("all 20") && told.contains("is 140")));
    }

    #[test]
    fn a_change_that_did_not_reach_the_server_is_made_again() {
        let raised = Room::of(None, seen(40, 40), 2, 2);
        let not_raised_again = Room::of(Some(raised), seen(44, 44), 2, 2);
        assert_eq!(Room::of(Some(not_raised_again), seen(44, 44), 2, 2), not_raised_again);
        let not_put_back = Room::of(Some(not_raised_again), seen(44, 5), 0, 2);
        assert_eq!((not_put_back.limit, not_put_back.is_over()), (40, false));
        assert_eq!(Room::of(Some(not_put_back), seen(44, 5), 0, 2), not_put_back);
        assert!(Room::of(Some(not_put_back), seen(40, 5), 0, 2).is_over());
    }

    #[test]
    fn it_is_put_back_when_all_are_connected_and_places_are_free() {
        let raised = Some(Room { usual: 20, limit: 28, was: 28 });
        let as_it_is = Room { usual: 20, limit: 28, was: 28 };
        assert_eq!(Room::of(raised, seen(28, 10), 1, 2), as_it_is, "one is yet to connect");
        assert_eq!(Room::of(raised, seen(28, 17), 0, 2), as_it_is, "they would be kept out again");
        let back = Room::of(raised, seen(28, 16), 0, 2);
        assert_eq!((back, back.warning()), (Room { usual: 20, limit: 20, was: 28 }, None));
    }

    #[test]
    fn what_a_person_sets_stays() {
        let raised = Some(Room { usual: 20, limit: 28, was: 28 });
        assert_eq!(Room::of(raised, seen(500, 16), 0, 2), Room { usual: 500, limit: 500, was: 500 });
        assert_eq!(
            Room::of(None, seen(151, 151), 0, 2),
            Room { usual: 151, limit: 151, was: 151 },
            "nobody is kept out"
        );
        // Raised already to what the server can take, or beyond the bound by hand.
        assert_eq!(Room::of(None, seen(MOST, MOST), 2, 2), Room { usual: MOST, limit: MOST, was: MOST });
    }
}
