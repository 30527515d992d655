//! I18: once a leader may tell the outcome of earlier commits, every later leader has exactly the same ones.

use crate::cluster::Cluster;
use crate::state::State;

pub(crate) fn holds(cluster: &Cluster, state: &State) -> bool {
    // F2.15: an operator can revive a transaction.
    if state.spent.errant_leaders > 0 {
        return true;
    }
    let history = &state.history;
    let is_forced = |term: u64| term >= cluster.forced_term();
    history.answering.iter().all(|term| {
        let Some((_, decided)) = history.leaders.get(term) else { return true };
        let earlier = || history.written.iter().filter(|(_, written_in)| *written_in < term);
        // C6: a forced config begins another history.
        let mut later =
            history.leaders.range(term + 1..).filter(|(later, _)| is_forced(**later) == is_forced(*term));
        later.all(|(_, (_, has))| earlier().all(|(item, _)| decided.contains(item) == has.contains(item)))
    })
}
