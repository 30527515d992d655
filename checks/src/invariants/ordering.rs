//! Ordering rules (V9, T1, F2, C1, W1) whose violation breaks no invariant within small bounds.

use crate::mysqld::{Item, marker};
use crate::state::{Node, State};
use xenon_election::{Directive, Reserves, Term};

/// T1: a handover's target has the old primary's final set when it campaigns.
pub(crate) fn target_has_the_set(state: &State) -> bool {
    !state.history.campaigned_too_soon
}

/// T1: a promoted leader is writable unless a handover is closing writes.
pub(crate) fn undone_handovers_leave_it_open(state: &State) -> bool {
    !state.nodes.iter().any(|node| is_wrongly_closed(node))
}

fn is_wrongly_closed(node: &Node) -> bool {
    let directed_to_be_open = matches!(node.core.directive(), Directive::Lead { closed: false, .. });
    let is_open = node.mysqld.primary.is_some_and(|primary| primary.open);
    directed_to_be_open && node.leads() && is_open && !node.mysqld.writable && node.quiesce.is_none()
}

/// T1: no transaction of a later term follows a primary's unacknowledged ones. That term's marker would make the node
/// recent enough to lead, and the unacknowledged transactions would join the history out of order.
pub(crate) fn primaries_receive_no_later_term(state: &State) -> bool {
    state.nodes.iter().all(|node| {
        let Some(primary) = node.mysqld.primary else { return true };
        let is_later = |item: &Item| matches!(item, Item::Marker(term) if Term::from(*term) > primary.term);
        !node.mysqld.log.iter().skip_while(|item| !node.mysqld.waiting.contains(item)).any(is_later)
    })
}

/// F2: a node with errant transactions acknowledges to its leader only if the leader has called on its reserves.
pub(crate) fn errant_do_not_follow(state: &State) -> bool {
    state.nodes.iter().all(|node| {
        let leader = node.mysqld.source.and_then(|source| state.nodes.get(source));
        let Some(leader) =
            leader.filter(|leader| leader.is_confirmed_leader() && leader.term() == node.term())
        else {
            return true;
        };
        // A node that has lost contact with the leader keeps its last directive.
        let called = node.core.followed().is_none_or(|(_, info)| info.reserves >= Reserves::Invalid);
        let log = &node.mysqld.log;
        // The node has replicated from a later leader (T1), and does not know yet that its own term is over.
        let is_over =
            log.iter().any(|item| matches!(item, Item::Marker(term) if Term::from(*term) > node.term()));
        if called || is_over || !node.mysqld.acknowledges {
            return true;
        }
        log.iter().all(|item| !matches!(item, Item::Client { .. }) || leader.mysqld.has(*item))
    })
}

/// V9: a leader has written its marker only after a majority has saved the start of its term.
pub(crate) fn markers_follow_configs(state: &State) -> bool {
    state.nodes.iter().all(|node| {
        let (Some(primary), Some(config)) = (node.mysqld.primary, &node.record.config) else { return true };
        let saved = state.nodes.iter().filter_map(|other| other.record.config.as_ref()?.term_start.as_ref());
        let has_marker = marker(primary.term).is_some_and(|item| node.mysqld.has(item));
        !has_marker || saved.filter(|start| start.term >= primary.term).count() >= config.majority()
    })
}

/// C1: a config changes only after a majority of its voters has it.
pub(crate) fn changes_follow_settled_configs(state: &State) -> bool {
    !state.history.changed_unsettled
}

/// C1: before voters change, a majority of them has all that was acknowledged.
pub(crate) fn nothing_is_left_behind(state: &State) -> bool {
    !state.history.left_behind
}

/// W1: a rewind drops nothing that was acknowledged.
pub(crate) fn rewinds_drop_no_acknowledged(state: &State) -> bool {
    !state.history.dropped_acknowledged
}
