//! Where sessions are led.

/// A server that clients are led to.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Target {
    /// Where it listens.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// The term in which it became the primary; 0 for a replica. A server that leads again is another target: sessions
    /// begun before may have been ended meanwhile.
    pub term: u64,
    /// It is about to take writes, and may not have applied all that clients have written: a session may log in, and is to
    /// wait there.
    pub opens: bool,
}

impl Target {
    /// The same server in the same role.
    pub(crate) fn is(&self, other: &Target) -> bool {
        (&self.host, self.port, self.term) == (&other.host, other.port, other.term)
    }
}

/// What is known of the cluster at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Routes {
    /// The primary, from its election on.
    pub primary: Option<Target>,
    /// Where reads go: replicas that are fresh enough. Without one, the primary.
    pub replicas: Vec<Target>,
    /// A planned switchover is under way: sessions of the write port finish their transaction, then wait.
    pub draining: bool,
}
