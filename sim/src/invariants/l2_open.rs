//! L2 and L4: a client is let in only where the marker of the server's term is committed (T1: that of the term before),
//! and commits wait.

use crate::schedule::Fault;
use crate::world::World;

impl World {
    /// A client's write is let in.
    pub(crate) fn check_open(&mut self, at: usize) {
        self.check_address();
        let node = &self.nodes[at];
        let server = &node.mysqld;
        let marked = server.marker.is_some_and(|marker| server.executed.contains(&marker));
        // One voter alone, or one of two (C5), need not wait; and with changes of members that may be anybody's case.
        let grows = |fault: &Fault| matches!(fault, Fault::Remove { .. } | Fault::Add { .. });
        let changes =
            self.history.clusters.len() > 1 || self.schedule.entries.iter().any(|it| grows(&it.fault));
        // A cluster whose nodes brought histories of their own is formed around one of them (C4).
        let config = node.record.as_ref().and_then(|record| record.config.as_ref());
        let grows_from_one = config.is_some_and(|config| config.voters().count() < 3);
        let waits =
            server.source_on || changes || grows_from_one || self.schedule.nodes < 3 || self.schedule.witness;
        let problem = match (server.term, marked, waits) {
            (0, ..) => "it never wrote a marker",
            (_, false, _) => "its term's marker is not acknowledged",
            (_, _, false) => "its commits wait for nobody",
            _ => return,
        };
        let sentence = format!("{} lets a client write, but {problem}", node.id);
        self.history.broken("L2", sentence);
    }
}
