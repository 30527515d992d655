//! The level-triggered checks that end every turn, in phases.
//!
//! Each check sees the changes of the checks before it. A check that causes a save of the record suspends the turn, and
//! runs again after the save. A comment on a check gives the reason for its place.

use super::Node;
use crate::context::{context, server_context};

type Check = fn(&mut Node);

const PHASES: &[&[Check]] = &[
    REFRESH_FACTS,
    FOLLOW_REQUESTS,
    DECIDE_LEADERSHIP,
    PREPARE_PLAN,
    PLAN,
    TEND_SERVER,
    TEND_CLUSTER,
    END_TURN,
];

/// Returns the checks of all phases in their order.
pub(super) fn checks() -> impl Iterator<Item = &'static Check> {
    PHASES.iter().copied().flatten()
}

/// Updates what later phases read: the faults for [`DECIDE_LEADERSHIP`] and the plan, and the hosts of the replication
/// account for the plan's steps.
const REFRESH_FACTS: &[Check] = &[
    |node| node.server.on_time(&server_context!(node)),
    |node| node.peers.refresh_account_hosts(&node.core, &node.config),
    |node| {
        if node.server.gather_faults(&server_context!(node), &mut node.out) {
            node.publish_view();
        }
    },
];

/// Follows an operator's switchover, maintenance and pause.
const FOLLOW_REQUESTS: &[Check] = &[
    // Before the checks that may begin another handover.
    |node| node.switchover.watch_preparation(&context!(node), &mut node.out, node.tasks.known()),
    Node::check_maintenance,
    // Runs before a mysqld exit is handled, because a caller may stop mysqld as soon as the pause is confirmed.
    |node| node.switchover.answer_pause(&context!(node), &mut node.out),
];

/// Ends promotions and gives up leadership. The election core then sets the role that [`PLAN`] works towards.
const DECIDE_LEADERSHIP: &[Check] = &[
    // W4: before `check_serving`, which does not step down while mysqld is restarted for a copy.
    |node| node.server.unblock_copy(&server_context!(node), &mut node.out),
    Node::check_serving,
    |node| node.reports.finish_resumption(&context!(node), &mut node.out),
    |node| {
        let event = node.server.check_first_opening(&server_context!(node));
        node.step_if(event);
    },
    Node::replace_closed_primary,
    // Before `advance_stop`, which continues the stop that may begin here.
    |node| {
        if node.departure.begin_leaving(&context!(node), &mut node.out, &mut node.archive) {
            node.switchover.on_stop(&context!(node), &mut node.out);
        }
        if node.departure.check(&context!(node), &mut node.out) {
            node.publish_view();
        }
    },
    Node::advance_stop,
    |node| {
        let request = node.switchover.advance_disable(&context!(node), &mut node.out);
        node.ask_core_if(request);
    },
];

/// Saves what the plan's steps could destroy, and decides what the plan must wait for.
const PREPARE_PLAN: &[Check] = &[
    // An urgent save delays the later actions of this turn, so it precedes recovery and the plan.
    |node| node.server.history.save(&mut node.out),
    // W1: the plan starts a dead mysqld only when its recovery allows that.
    Node::recover_dead_server,
    |node| node.server.check_harmless(&server_context!(node), &mut node.out),
    // W4: a rebuild can hold back the plan, or its start of mysqld.
    Node::drive_rebuild,
    // F4: the plan's steps can make the server forget the condition.
    Node::save_until_owner,
    // The plan would restart the applier on the damaged relay log.
    Node::repair_relay_log,
    // D5, L8: the plan opens the server only when fencing and the read leases allow that.
    |node| node.fencing.check(&context!(node), &mut node.out),
    Node::update_leases,
];

/// Plans from the role and the observed server, and starts the steps.
const PLAN: &[Check] = &[Node::replan];

/// Runs the recurring work on the server, its client ports and its address. This turn's plan does not depend on it.
const TEND_SERVER: &[Check] = &[
    |node| node.drain.check(&context!(node), &mut node.out),
    |node| {
        let (target, exits) = (node.switchover.catching_up(), node.switchover.must_stop(node.now));
        node.flow.check(&context!(node), &mut node.out, target, exits);
    },
    |node| node.recovery.comparisons.check(&context!(node), &mut node.out),
    // A comparison that has just begun sets a condition of its own.
    Node::save_until_owner,
    |node| node.purge.check(&context!(node), &mut node.out),
    |node| node.tasks.check(&context!(node), &mut node.out, node.switchover.is_stopping()),
    |node| node.server.run_due_queries(&server_context!(node), &mut node.out),
    |node| {
        let event = node.server.logins.report(&server_context!(node));
        node.step_if(event);
    },
    |node| node.address.hold(&context!(node), &mut node.out),
];

/// Runs the operator's schedules, forms the cluster, and watches its members and sites.
const TEND_CLUSTER: &[Check] = &[
    |node| node.switchover.check_schedule(&context!(node), &mut node.out, node.tasks.known()),
    |node| {
        let request = node.switchover.check_pause_end(&context!(node), &mut node.out);
        node.ask_core_if(request);
    },
    |node| node.self_forming.check(&context!(node), &mut node.out),
    |node| node.formation.reform_if_leaderless(&context!(node), &mut node.out),
    |node| node.members.check(&context!(node), &mut node.out),
    |node| node.losses.check(&context!(node), &mut node.out, node.rebuild.phase().is_some()),
    |node| node.sites.check(&context!(node)),
    |node| node.rebuild.missing_data.check(&context!(node), &mut node.out),
];

/// Reports the state that the earlier phases have left, and continues a shutdown that had to wait.
const END_TURN: &[Check] = &[
    // The plan has refreshed the warnings.
    |node| node.server.log_warnings(&server_context!(node), &mut node.out),
    |node| node.reports.flush_reports(&context!(node), &mut node.out),
    |node| node.members.roster.check(&context!(node), &mut node.out),
    |node| {
        let request = node.server.continue_shutdown(&server_context!(node), &mut node.out);
        node.ask_core_if(request);
    },
    Node::update_readiness,
    |node| node.reports.count_turn(&context!(node), node.rebuild.outcomes()),
    // Last, because earlier checks may request an observation, or start an operation that would invalidate it.
    |node| node.server.observe_if_wanted(&mut node.out),
];
