//! Dispatches requests from xenoncli, the HTTP API and other agents.

use super::Node;
use crate::context::{context, server_context};
use crate::formation::{importing_refusal, inspect_newcomers, self_forming};
use crate::members::majority::ask_survivors;
use crate::switchover::SwitchoverRequest;
use crate::switchover::pause::refuse_pause_end;
use crate::switchover::site::SiteTarget;
use crate::{Action, Caller, Context, FollowUp, ForceMajorityRequest, Newcomers, ReplyTo, SurvivorsPurpose};
use xenon_api::{Call, Claim, PlannedSwitchover, Reply, Request, Response};
use xenon_election::{Member, NodeId, Request as Ask, Standing, State};

impl Node {
    pub(super) fn on_call(&mut self, call: Call, reply: Caller) {
        self.out.audit(&call, reply);
        if matches!(
            call.request,
            Request::Doctor { .. } | Request::Switchover { .. } | Request::SwitchSite { .. }
        ) {
            self.server.logins.retry();
        }
        if matches!(call.request, Request::ClusterAdd { .. } | Request::FormAround { .. })
            && let Some(redirect) = self.redirect_to_new_cluster()
        {
            return self.out.answer(reply, redirect);
        }
        let (cx, server_cx, out) = (&context!(self), &server_context!(self), &mut self.out);
        if let Some(refused) = cx.must_lead().filter(|_| requires_leader(&call.request)) {
            return out.answer(reply, refused);
        }
        let by = printable(&call.who);
        let answer = match call.request {
            Request::FollowUp { node, what, quarantined, decide } => {
                self.reports.on_follow_up(cx, out, node, FollowUp { what, quarantined, decide })
            }
            Request::Explain => Reply::Ok(Response::Explanation(self.explanation())),
            Request::History => {
                Reply::Ok(Response::History(self.reports.samples.history(cx.now, cx.unix_ms)))
            }
            Request::Status => Reply::Ok(Response::Status(Box::new(self.status()))),
            Request::Duties => self.tasks.reply(self.core.id()),
            Request::Ping => Reply::Ok(Response::Pong { id: self.core.id().clone() }),
            Request::ClusterAdd { .. } | Request::FormAround { .. } | Request::Restore(_)
                if self.import.is_some() && cx.core.config().is_none() =>
            {
                Reply::Refused(importing_refusal(cx.core.id()))
            }
            // C7: the request may be meant for the leader that this node was before it lost its volume.
            Request::ClusterAdd { .. } if self_forming::applies(cx) => Reply::refused(
                "this node has no cluster yet, and forms or joins one by itself (raft.members)",
                "run xenoncli status here to see what it waits for",
            ),
            Request::ClusterAdd { .. } | Request::FormAround { .. }
                if cx.core.config().is_none()
                    && let Some(origin) = self.agent_warnings.public_secret =>
            {
                Reply::Refused(super::public_secret_refusal(origin))
            }
            Request::ClusterAdd { nodes, idle } => match cannot_add(cx, &nodes, idle) {
                Some(answer) => answer,
                None => return inspect_newcomers(cx, out, Newcomers { nodes, idle, keep: None, reply }),
            },
            Request::FormAround { nodes, keep } => match cannot_add(cx, &nodes, false) {
                Some(refused @ Reply::Refused(_)) => refused,
                // Inspect existing members too, because the cluster's data may not be the data to keep.
                Some(Reply::Ok(_)) | None => {
                    let newcomers = Newcomers { nodes, idle: false, keep: Some(keep), reply };
                    return inspect_newcomers(cx, out, newcomers);
                }
            },
            Request::LeaveReplaced { cluster, leader } => self.leave_replaced(cluster, leader),
            Request::Disband { cluster } => {
                return self.ask_core(Ask::Disband { cluster }, ReplyTo::Caller(reply));
            }
            // Reject a mistyped name at once, even without a leader.
            Request::ClusterRemove { nodes } => match cx.must_lead().filter(|_| knows_one_of(cx, &nodes)) {
                Some(Reply::Refused(refusal)) if refusal.ask.is_none() => Reply::refused(
                    refusal.what,
                    format!(
                        "{}. If the quorum is permanently lost, or the other nodes never started: xenoncli repair",
                        refusal.hint
                    ),
                ),
                Some(refused) => refused,
                None => return self.ask_core(Ask::Remove { nodes }, ReplyTo::Caller(reply)),
            },
            Request::ForceMajority { lost, dry_run } => {
                self.recovery.on_survivors_compared();
                let purpose = if dry_run { SurvivorsPurpose::Plan } else { SurvivorsPurpose::Force(lost) };
                return ask_survivors(cx, out, ForceMajorityRequest { purpose, by, caller: reply });
            }
            Request::PlanPromotion { site } => {
                let purpose = SurvivorsPurpose::PlanPromotion(site);
                return ask_survivors(cx, out, ForceMajorityRequest { purpose, by, caller: reply });
            }
            Request::SkipStopHold => self.departure.skip_hold(cx.now),
            Request::ConfirmSite => {
                let purpose = SurvivorsPurpose::ConfirmSite;
                return ask_survivors(cx, out, ForceMajorityRequest { purpose, by, caller: reply });
            }
            Request::EndDelay => self.server.end_delay(server_cx, out),
            Request::SwitchSite { site, dry_run, without_replica } => {
                let wanted =
                    SwitchoverRequest::for_site(cx, SiteTarget { site, without_replica }, dry_run, reply);
                return self.switchover.begin(cx, out, self.tasks.known(), wanted);
            }
            Request::SurvivorFacts => {
                self.recovery.on_survivors_compared();
                Reply::Ok(Response::Survivor(Box::new(self.survivor_facts())))
            }
            Request::HandOver { target } => {
                let request = match target {
                    Some(target) => Ask::ForceHandOver { target },
                    None => Ask::HandOver { target: None },
                };
                return self.ask_core(request, ReplyTo::Caller(reply));
            }
            Request::Switchover { target, dry_run, wait_ms } => {
                let wanted = SwitchoverRequest::new(cx, target, dry_run, wait_ms, reply);
                return self.switchover.begin(cx, out, self.tasks.known(), wanted);
            }
            Request::PlanSwitchover { target, at_unix_ms, wait_ms } => {
                let at = (self.agent.calendar)(at_unix_ms);
                let planned = PlannedSwitchover { at_unix_ms, at, target, wait_ms, by, begun: false };
                return self.switchover.plan_switchover(cx, out, planned, reply);
            }
            Request::DrainClients { drain, timeout_ms, pass } => {
                return self.drain.hold(cx, out, drain, timeout_ms, pass, reply);
            }
            Request::ReleaseClients { drain } => {
                self.drain.release(drain);
                Reply::done("clients are released")
            }
            Request::ReplicasEqual { .. } => {
                self.recovery.comparisons.on_replicas_equal(cx, out);
                Reply::done("the finding has ended")
            }
            Request::Claim { id, operation, progress } => {
                self.claim.claim(self.now, Claim { progress, ..Claim::new(id, operation, by) })
            }
            Request::StopClaim { id } => self.claim.stop(id, by),
            Request::ReleaseClaim { id } => self.claim.release(id),
            Request::PinnedSessions => return out.act(Action::ListPinned { caller: reply }),
            Request::CancelSwitchover => return self.switchover.cancel_switchover(cx, out, reply),
            Request::Pause => return self.ask_core(Ask::Pause, ReplyTo::Pause(reply, None)),
            Request::PauseUntil { until_unix_ms } => match refuse_pause_end(cx, until_unix_ms) {
                Some(refused) => refused,
                None => return self.ask_core(Ask::Pause, ReplyTo::Pause(reply, Some(until_unix_ms))),
            },
            Request::Maintenance { until_unix_ms: Some(until) } => {
                return self.maintenance.begin(cx, out, until, self.rebuild.phase(), by, reply);
            }
            Request::Maintenance { until_unix_ms: None } => self.end_maintenance(),
            Request::InMaintenance(maintenance) => self.maintenance.on_notification(cx, maintenance),
            // Without a leader, the election core decides whether the pause may end.
            Request::Resume => match cx.must_lead().filter(|_| self.core.leader().is_some()) {
                Some(refused) => refused,
                None => return self.ask_core(Ask::Resume, ReplyTo::Caller(reply)),
            },
            Request::SetPriority { priority: Some(101..), .. } => {
                Reply::refused("a priority is at most 100", "give a number from 0 (last resort) to 100")
            }
            Request::SetPriority { node, priority } => {
                return self.ask_core(Ask::Prefer { node, priority }, ReplyTo::Caller(reply));
            }
            Request::RaftDisable if self.core.state() == State::Leader => {
                return self.switchover.hand_over_and_disable(cx, out, reply);
            }
            Request::RaftDisable => return self.ask_core(Ask::Disable, ReplyTo::Caller(reply)),
            Request::SkipFencing => self.fencing.skip(cx, out),
            Request::RaftEnable => return self.ask_core(Ask::Enable, ReplyTo::Caller(reply)),
            Request::LeadWithErrant => return self.ask_core(Ask::LeadWithErrant, ReplyTo::Caller(reply)),
            Request::ExtendArchive { history, archived, committed } => {
                self.archive.supply(cx, out, history, archived, *committed)
            }
            Request::PurgeBinlog { on } => return self.purge.set(self.now, out, on, reply),
            Request::SetRejoin { rejoin } => {
                return self.ask_core(Ask::Rejoin(rejoin), ReplyTo::Caller(reply));
            }
            Request::Rebuild(options) => {
                return self.rebuild.on_rebuild_call(cx, out, self.maintenance.own(cx), options, &by, reply);
            }
            Request::CancelRebuild => self.rebuild.cancel_rebuild(cx, out),
            Request::Backup(options) => {
                return self.rebuild.on_backup_call(cx, out, Some(options), &by, reply);
            }
            Request::BackupToStore => return self.rebuild.on_backup_call(cx, out, None, &by, reply),
            Request::Drill => self.store.start_drill(cx, out),
            Request::CancelBackup => self.rebuild.cancel_backup(cx, out),
            Request::CancelJob { kind } => self.rebuild.cancel_job(cx, out, kind),
            Request::Restore(options) => return self.rebuild.on_restore_call(cx, out, options, &by, reply),
            Request::DonorFacts { tables_accepted, .. } => {
                return self.on_donor_facts(tables_accepted, reply);
            }
            Request::MayRebuild { node, over } => self.rebuild.may_rebuild(cx, &node, over),
            Request::Copies { copy, over } => self.rebuild.on_copy_progress(cx, copy, over),
            Request::CompareTables { id, tables, locked } => {
                self.recovery.comparisons.on_request(cx, id, tables, locked)
            }
            Request::LostCommits { cluster, known } => {
                let Some(answer) = self.losses.counting.on_request(cx, out, cluster, known, reply) else {
                    return;
                };
                answer
            }
            request @ (Request::Accounts
            | Request::Tables { .. }
            | Request::CreateAccount(_)
            | Request::DropAccount { .. }
            | Request::ChangePassword { .. }
            | Request::DecideXa { .. }
            | Request::SetGlobals { .. }
            | Request::CheckGlobals { .. }
            | Request::Stacks { .. }
            | Request::UpgradeFacts
            | Request::Adopt(_)
            | Request::FormationFacts
            | Request::Doctor { .. }) => return self.on_admin_call(request, reply),
            Request::MysqlStart => self.server.mysql_start(server_cx, out),
            Request::MysqlShutdown => {
                let request = self.server.mysql_shutdown(server_cx, out, reply);
                return self.ask_core_if(request);
            }
            Request::MysqlRestart => self.server.mysql_restart(server_cx, out),
            Request::MysqlKill => self.server.mysql_kill(out),
            Request::Monitor { on } => self.server.set_monitor(server_cx, on),
            // The agent keeps events, reports, credentials and client sessions, and answers these requests itself.
            Request::Session { .. }
            | Request::Import(_)
            | Request::Rotation { .. }
            | Request::Events { .. }
            | Request::FindEvents(_)
            | Request::Reports
            | Request::Report { .. } => Reply::refused("the agent answers this itself", "report this"),
        };
        self.out.answer(reply, answer);
    }
}

/// Returns the reply if there is nothing to add or the leader must be asked. Returns `None` if this node leads, has no
/// cluster, or has one that never elected a leader.
fn cannot_add(cx: &Context, nodes: &[NodeId], idle: bool) -> Option<Reply> {
    if let Some(bad) = nodes.iter().find(|id| id.as_str().parse::<xenon_config::Endpoint>().is_err()) {
        return Some(Reply::refused(format!("{bad:?} is not an endpoint"), "give each node as host:port"));
    }
    let config = cx.core.config()?;
    if cx.core.has_never_had_a_leader() {
        return None;
    }
    let is_idle = |member: &Member| member.standing == Standing::Idle && !member.standby;
    let is_as_wanted = |id| config.members.get(id).is_some_and(|member| is_idle(member) == idle);
    if nodes.iter().all(is_as_wanted) {
        return Some(Reply::done("already members"));
    }
    cx.must_lead()
}

/// Returns whether any of these nodes may be a member, including one that only the leader knows yet.
fn knows_one_of(cx: &Context, nodes: &[NodeId]) -> bool {
    let Some(config) = cx.core.config() else { return true };
    cx.core.leader().is_some() || nodes.iter().any(|id| config.members.contains_key(id))
}

/// Sanitizes a caller-supplied name for use in log lines.
pub fn printable(who: &str) -> String {
    who.chars().filter(|c| !c.is_control()).take(140).collect()
}

fn requires_leader(request: &Request) -> bool {
    matches!(
        request,
        Request::HandOver { .. }
            | Request::Switchover { .. }
            | Request::PlanSwitchover { .. }
            | Request::SwitchSite { .. }
            | Request::CancelSwitchover
            | Request::Pause
            | Request::PauseUntil { .. }
            | Request::SetPriority { .. }
            | Request::SetRejoin { .. }
    )
}
