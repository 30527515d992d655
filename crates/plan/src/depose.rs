//! D1–D3: the order in which a server stops being the primary.

use crate::faults::LockedOut;
use crate::health::Verdict;
use crate::observation::ServerState;
use crate::role::{Address, Process, Seen};
use crate::step::{Plan, Step};
use crate::warning::Code;

/// Steps that leave a server read-only with no application session. Returns the server when it takes further
/// statements; `None` when nothing more can be asked of it now.
pub(crate) fn plan<'a>(reason: &str, seen: &'a Seen, plan: &mut Plan) -> Option<&'a ServerState> {
    if matches!(seen.address, Address::Here | Address::Unknown) {
        // First, so that no new client comes while the others are sent away.
        plan.push(Step::AddressDown, format!("this node must not hold the address: {reason}"));
    }
    if seen.process != Process::Running {
        return None;
    }
    if seen.health == Verdict::Hung {
        if may_be_open(seen) {
            plan.push(Step::KillMysqld, format!("it hangs, so it cannot be closed any other way: {reason}"));
        } else {
            // A stalled disk can make every replica miss its probes at once. None of them writes for clients, so D3
            // gives no reason to send them all through crash recovery.
            plan.warnings.push(
                Code::ServerUnresponsive
                    .warning("mysqld hangs; it is closed to clients, so it is left to come back by itself"),
            );
        }
        return None;
    }
    if seen.health == Verdict::Dying {
        if may_be_open(seen) {
            // An orderly shutdown acknowledges waiting commits to their clients when too few replicas are connected
            // (seen on 9.7.4): D2's loss without anybody having switched anything off.
            plan.push(
                Step::KillMysqld,
                format!(
                    "it shuts down, which would acknowledge its waiting commits to their clients: {reason}"
                ),
            );
        }
        // It lets nobody in and takes no statements; what comes next depends on how it starts again.
        return None;
    }
    if let Some(why) = cannot_be_entered(seen)
        && may_be_open(seen)
    {
        if seen.term_stands {
            // An agent that was restarted and cannot observe its server does not know that it leads. Until another
            // node campaigns, its clients may be served by right, and nobody else would serve them.
            plan.warnings.push(Code::NotFenced.warning(format!(
                "{why}, and it may be open: it is left to its clients until another node campaigns"
            )));
        } else {
            plan.push(Step::KillMysqld, format!("{why}, so it cannot be closed any other way: {reason}"));
        }
        return None;
    }
    let server = seen.server.as_ref();
    if seen.drain_timed_out && server.is_some_and(|server| !server.super_read_only) {
        // Its waiting commits cannot be released without acknowledging them to their clients (D2).
        plan.push(Step::KillMysqld, format!("its writes cannot be closed: {reason}"));
        return None;
    }
    let server = server?;
    let sent_away = close(reason, server, plan);
    // Readers of a server that was a replica all along are left in peace.
    let may_wait = seen.sessions_may_wait && server.super_read_only;
    if !may_wait && (!seen.sessions_killed || !server.super_read_only) {
        plan.push(Step::KillSessions, format!("clients must look for the new primary: {reason}"));
    }
    // T1: a server that a handover took offline stays so until clients can find the new primary.
    let stays_offline = may_wait && !seen.sessions_killed;
    if server.offline_mode && seen.offline_is_ours && !stays_offline || sent_away {
        plan.push(Step::GoOnline, "nobody can write here any more, and readers need not be kept out");
    }
    Some(server)
}

/// D1. Closing waits behind commits, and its end by its bound would leave the server open again for a moment: so a
/// primary's clients are sent away first, which waits for nothing. Says whether they are.
fn close(reason: &str, server: &ServerState, plan: &mut Plan) -> bool {
    if server.super_read_only {
        return false;
    }
    let goes_offline = looks_like_primary(server) && !server.offline_mode;
    if goes_offline {
        plan.push(Step::GoOffline, format!("no client may write while its commits drain: {reason}"));
    }
    plan.push(Step::CloseWrites, reason);
    goes_offline
}

/// The server's commits wait for replicas. One that somebody opened by hand has readers, which are left in peace.
pub fn looks_like_primary(server: &ServerState) -> bool {
    !server.super_read_only && server.semi_sync_source.is_some_and(|source| source.enabled)
}

/// D4: as little as keeps clients from being served. The term may still stand, and then its waiting commits will be
/// acknowledged; a server that is killed for them comes back with transactions that nobody else has.
pub(crate) fn plan_suspended(reason: &str, seen: &Seen, plan: &mut Plan) {
    if matches!(seen.address, Address::Here | Address::Unknown) {
        plan.push(Step::AddressDown, format!("this node must not hold the address: {reason}"));
    }
    if seen.process != Process::Running {
        return;
    }
    match seen.health {
        Verdict::Hung => {
            plan.warnings.push(Code::ServerUnresponsive.warning("mysqld hangs while no majority is heard; nothing that it does can be acknowledged, so it is left \
                 alone"));
            return;
        }
        Verdict::Dying if may_be_open(seen) => {
            return plan.push(
                Step::KillMysqld,
                format!(
                    "it shuts down, which would acknowledge its waiting commits to their clients: {reason}"
                ),
            );
        }
        Verdict::Dying => return,
        _ => {}
    }
    let Some(server) = &seen.server else { return };
    if server.super_read_only {
        if !seen.sessions_killed {
            plan.push(Step::KillSessions, format!("clients must look for the new primary: {reason}"));
        }
        return;
    }
    if seen.drain_timed_out {
        // Its commits wait for acknowledgements, and the term may still stand: behind offline_mode they go on waiting.
        if !server.offline_mode {
            plan.push(Step::GoOffline, format!("its commits do not drain: {reason}"));
        }
        return;
    }
    close(reason, server, plan);
    plan.push(Step::KillSessions, format!("clients must look for the new primary: {reason}"));
}

/// Nothing can be asked of it.
fn cannot_be_entered(seen: &Seen) -> Option<&'static str> {
    match &seen.faults.locked_out {
        Some(LockedOut::Full) => Some("its clients have taken every connection"),
        // While it is known how it was, closing is tried: a session from before may still do.
        Some(LockedOut::Refused(_) | LockedOut::Unsupported(_)) if seen.server.is_none() => {
            Some("it does not let this agent in")
        }
        Some(LockedOut::NoWay(_)) if seen.server.is_none() => Some("this agent cannot connect to it"),
        _ => None,
    }
}

/// What was last known does not rule out that clients write here.
fn may_be_open(seen: &Seen) -> bool {
    // Sessions not yet ended: it was the primary a moment ago, and the observation may be older than its opening.
    !seen.sessions_killed || seen.server.as_ref().map_or(!seen.kept_closed, |server| !server.super_read_only)
}
