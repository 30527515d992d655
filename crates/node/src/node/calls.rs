//! Requests of xenoncli, of the HTTP API and of other agents.

use crate::asker::Asker;
use crate::context::context;
use crate::context::server_context;
use crate::formation::Newcomers;
use crate::formation::inspect_newcomers;
use crate::members::majority::force_majority;
use crate::out::done;
use crate::report::follow_up::FollowUp;
use crate::switchover::pause::cannot_end_then;
use crate::{Caller, Node};
use xenon_api::{Call, Reply, Request, Response};
use xenon_election::{NodeId, Request as Ask, State};

impl Node {
    pub(crate) fn on_call(&mut self, call: Call, reply: Caller) {
        self.out.audit(&call, reply);
        let answer = match call.request {
            Request::FollowUp { node, what, quarantined, decide } => self.reports.hear_follow_up(
                &context!(self),
                &mut self.out,
                node,
                FollowUp { what, quarantined, decide },
            ),
            Request::Explain => Reply::Ok(Response::Explanation(self.explanation())),
            Request::History => Reply::Ok(Response::History(self.reports.history_of_server(&context!(self)))),
            Request::Status => Reply::Ok(Response::Status(Box::new(self.status()))),
            Request::Duties => self.duties.reply(self.core.id()),
            Request::Ping => Reply::Ok(Response::Pong { id: self.core.id().clone() }),
            Request::ClusterAdd { nodes, idle } => match self.cannot_add(&nodes) {
                Some(answer) => answer,
                None => {
                    return inspect_newcomers(
                        &context!(self),
                        &mut self.out,
                        Newcomers { nodes, idle, keep: None, reply },
                    );
                }
            },
            Request::FormAround { nodes, keep } => match self.cannot_add(&nodes) {
                Some(refused @ Reply::Refused(_)) => refused,
                // Members already: their data is the cluster's, which may not be what is wanted.
                Some(Reply::Ok(_)) | None => {
                    return inspect_newcomers(
                        &context!(self),
                        &mut self.out,
                        Newcomers { nodes, idle: false, keep: Some(keep), reply },
                    );
                }
            },
            Request::Disband { cluster } => {
                return self.ask_core(Ask::Disband { cluster }, Asker::Caller(reply));
            }
            // Without a leader, too: whoever mistypes a name is not to wait for one.
            Request::ClusterRemove { nodes } => {
                match self.must_lead().filter(|_| self.knows_one_of(&nodes)) {
                    Some(Reply::Refused(refusal)) if refusal.ask.is_none() => Reply::refused(
                        refusal.what,
                        format!(
                            "{}. If none can be, since too many nodes are gone for good or never were: xenoncli \
                             cluster force-majority",
                            refusal.hint
                        ),
                    ),
                    Some(refused) => refused,
                    None => return self.ask_core(Ask::Remove { nodes }, Asker::Caller(reply)),
                }
            }
            Request::ForceMajority { lost, dry_run } => {
                return force_majority(
                    &context!(self),
                    &mut self.out,
                    lost,
                    dry_run,
                    printable(&call.who),
                    reply,
                );
            }
            Request::SurvivorFacts => Reply::Ok(Response::Survivor(Box::new(self.survivor_facts()))),
            Request::HandOver { target } => match self.must_lead() {
                Some(refused) => refused,
                None => return self.ask_core(Ask::HandOver { target }, Asker::Caller(reply)),
            },
            Request::Switchover { target, dry_run, wait_ms } => match self.must_lead() {
                Some(refused) => refused,
                None => {
                    return self.switchover.begin(
                        &context!(self),
                        &mut self.out,
                        self.duties.known(),
                        target,
                        dry_run,
                        wait_ms,
                        reply,
                    );
                }
            },
            Request::PlanSwitchover { target, at_unix_ms, wait_ms } => match self.must_lead() {
                Some(refused) => refused,
                None => {
                    let by = printable(&call.who);
                    return self.switchover.plan_switchover(
                        &context!(self),
                        &mut self.out,
                        target,
                        at_unix_ms,
                        wait_ms,
                        by,
                        reply,
                    );
                }
            },
            Request::CancelSwitchover => match self.must_lead() {
                Some(refused) => refused,
                None => return self.switchover.cancel_switchover(&context!(self), &mut self.out, reply),
            },
            Request::Pause => match self.must_lead() {
                Some(refused) => refused,
                None => return self.ask_core(Ask::Pause, Asker::Pause(reply, None)),
            },
            Request::PauseUntil { until_unix_ms } => {
                match self.must_lead().or_else(|| cannot_end_then(&context!(self), until_unix_ms)) {
                    Some(refused) => refused,
                    None => return self.ask_core(Ask::Pause, Asker::Pause(reply, Some(until_unix_ms))),
                }
            }
            Request::Maintenance { until_unix_ms: Some(until) } => {
                return self.maintenance.begin(
                    &context!(self),
                    &mut self.out,
                    until,
                    self.rebuild.phase(),
                    printable(&call.who),
                    reply,
                );
            }
            Request::Maintenance { until_unix_ms: None } => self.end_maintenance(),
            Request::InMaintenance(maintenance) => {
                self.maintenance.on_notification(&context!(self), maintenance)
            }
            // Without a leader nobody could end a pause; the core knows what may be done then.
            Request::Resume => match self.must_lead().filter(|_| self.core.leader().is_some()) {
                Some(refused) => refused,
                None => return self.ask_core(Ask::Resume, Asker::Caller(reply)),
            },
            Request::SetPriority { node, priority } => match self.must_lead() {
                Some(refused) => refused,
                None if priority.is_some_and(|priority| priority > 100) => {
                    Reply::refused("a priority is at most 100", "give a number from 0 (never leads) to 100")
                }
                None => return self.ask_core(Ask::Prefer { node, priority }, Asker::Caller(reply)),
            },
            Request::RaftDisable if self.core.state() == State::Leader => {
                return self.switchover.hand_over_and_disable(&context!(self), &mut self.out, reply);
            }
            Request::RaftDisable => return self.ask_core(Ask::Disable, Asker::Caller(reply)),
            Request::RaftEnable => return self.ask_core(Ask::Enable, Asker::Caller(reply)),
            Request::LeadWithErrant => return self.ask_core(Ask::LeadWithErrant, Asker::Caller(reply)),
            Request::PurgeBinlog { on } => self.purge.set(self.now, on),
            Request::SetRejoin { rejoin } => match self.must_lead() {
                Some(refused) => refused,
                None => return self.ask_core(Ask::Rejoin(rejoin), Asker::Caller(reply)),
            },
            Request::Rebuild(options) => {
                return self.rebuild.on_rebuild_call(
                    &context!(self),
                    &mut self.out,
                    self.maintenance.own(&context!(self)),
                    options,
                    &printable(&call.who),
                    reply,
                );
            }
            Request::CancelRebuild => self.rebuild.cancel_rebuild(&context!(self), &mut self.out),
            Request::Backup(options) => {
                return self.rebuild.on_backup_call(
                    &context!(self),
                    &mut self.out,
                    options,
                    &printable(&call.who),
                    reply,
                );
            }
            Request::CancelBackup => self.rebuild.cancel_backup(&context!(self), &mut self.out),
            Request::CancelJob { kind } => self.rebuild.cancel_job(&context!(self), &mut self.out, kind),
            Request::Restore(options) => {
                return self.rebuild.on_restore_call(
                    &context!(self),
                    &mut self.out,
                    options,
                    &printable(&call.who),
                    reply,
                );
            }
            Request::DonorFacts { streams } => return self.on_donor_facts(streams, reply),
            Request::MayRebuild { node, over } => self.rebuild.may_rebuild(&context!(self), &node, over),
            Request::Copies { copy, over } => self.rebuild.on_copied_from(&context!(self), copy, over),
            request @ (Request::Accounts
            | Request::CreateAccount(_)
            | Request::DropAccount { .. }
            | Request::ChangePassword { .. }
            | Request::SetGlobals { .. }
            | Request::CheckGlobals { .. }
            | Request::Stacks { .. }
            | Request::FormationFacts
            | Request::Doctor { .. }) => return self.on_people_call(request, reply),
            Request::MysqlStart => self.server.mysql_start(&server_context!(self), &mut self.out),
            Request::MysqlShutdown => {
                let request = self.server.mysql_shutdown(&server_context!(self), &mut self.out, reply);
                return self.ask_core_if(request);
            }
            Request::MysqlRestart => self.server.mysql_restart(&server_context!(self), &mut self.out),
            Request::MysqlKill => self.server.mysql_kill(&mut self.out),
            Request::Monitor { on } => self.server.set_monitor(&server_context!(self), on),
            // The agent keeps events and reports, and answers these requests itself.
            Request::Events { .. } | Request::FindEvents(_) | Request::Reports | Request::Report { .. } => {
                Reply::refused("the agent answers this itself", "report this")
            }
        };
        self.out.answer(reply, answer);
    }

    /// The answer when there is nothing to add, or when another node has to be asked. `None`: this node leads, belongs
    /// to no cluster, or to one that has never had a leader.
    fn cannot_add(&self, nodes: &[NodeId]) -> Option<Reply> {
        if let Some(bad) = nodes.iter().find(|id| id.as_str().parse::<xenon_config::Endpoint>().is_err()) {
            return Some(Reply::refused(format!("{bad:?} is no endpoint"), "give each node as host:port"));
        }
        let config = self.core.record().config.as_ref()?;
        if self.core.has_never_had_a_leader() {
            return None;
        }
        if nodes.iter().all(|id| config.members.contains_key(id)) {
            return Some(done("already members"));
        }
        self.must_lead()
    }

    /// One of these is a member, or there may be one that this node has not heard of yet.
    fn knows_one_of(&self, nodes: &[NodeId]) -> bool {
        let Some(config) = self.core.record().config.as_ref() else { return true };
        self.core.leader().is_some() || nodes.iter().any(|id| config.members.contains_key(id))
    }
}

/// A caller names itself: nothing of it may break a log line.
pub fn printable(who: &str) -> String {
    who.chars().filter(|c| !c.is_control()).take(140).collect()
}
