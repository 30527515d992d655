//! The election state machine: its state, event dispatch, and the save that ends a step.

use crate::candidate::Candidate;
use crate::effect::{Delay, Directive, Effect, KnownLeader, Note, Refused};
use crate::event::{Event, LocalView, Request, State, Timer};
use crate::group::Standing;
use crate::ids::{NodeId, Term, Ticket};
use crate::import::ImportStage;
use crate::leader::Leader;
use crate::logins::Logins;
use crate::message::{FinalSet, Message, Refusal};
use crate::position::{Led, Position};
use crate::possible_loss::Recovery;
use crate::record::{KnownWrites, Record};
use crate::rescue::RescueBackoff;
use crate::reserves::AckCutoff;
use crate::rules::{Rule, Rules};
use crate::voter::{Freezing, VoteRequest};
use crate::yielding::YieldAttempts;
use std::collections::{BTreeMap, BTreeSet};
use xenon_gtid::{GtidSet, Uuid};

/// One node's election state. It can be cloned, compared and hashed, so a model checker can explore it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Election {
    pub(crate) id: NodeId,
    pub(crate) rules: Rules,
    pub(crate) record: Record,
    /// The record changed in this step.
    pub(crate) dirty: bool,
    /// T1: the record on disk, if it is one term ahead of `record`.
    pub(crate) saved_ahead: Option<Box<Record>>,
    /// Term and vote as they are on disk.
    pub(crate) promised: (Term, Option<NodeId>),
    /// The error of the last save, while the record on disk is out of date.
    pub(crate) unsaved: Option<String>,
    pub(crate) enabled: bool,
    pub(crate) role: Role,
    /// The leader of the current term, heard or not; forgotten when the term changes.
    pub(crate) leader: Option<KnownLeader>,
    /// F2, MariaDB: like [`Record::known_writes`], but also of a leader that has not opened.
    pub(crate) known_writes: Option<KnownWrites>,
    /// A leader was heard within the election timeout T (V1).
    pub(crate) leader_fresh: bool,
    /// Pre-votes to grant as soon as the leader is no longer fresh.
    pub(crate) deferred_pre_votes: BTreeMap<NodeId, Term>,
    /// V1: the agent has just started, and may have answered a leader less than T ago.
    pub(crate) just_started: bool,
    /// G5: the members of other sites that have confirmed the config since the start; `None` once none is needed.
    pub(crate) site_confirmations: Option<BTreeSet<NodeId>>,
    /// The term of the last freeze. The position read by a freeze is newer than any observation.
    pub(crate) frozen_in: Term,
    pub(crate) local: LocalView,
    pub(crate) logins: Option<Logins>,
    /// The number of observations in which the server answered.
    pub(crate) observations: u64,
    /// S3: the last observed `server_uuid` and received GTID set.
    pub(crate) last_received: Option<(Uuid, GtidSet)>,
    /// S3: the same from the previous agent, until the first observation.
    pub(crate) recorded: Option<(Uuid, GtidSet)>,
    /// S3: the stopped server's files lack a part of that set. Only its start shows whether that part was executed.
    pub(crate) files_lack_transactions: bool,
    pub(crate) recovery: Option<Recovery>,
    /// The host's boot ID.
    pub(crate) boot: Option<String>,
    /// T4: an operator ended the pause on this node while no leader was there to end it for all.
    pub(crate) resumed_here: bool,
    /// F2, C6: an operator has accepted this node's data as it is. That lasts until the node leads, hears a leader or
    /// suffers another loss.
    pub(crate) chosen_by_operator: bool,
    /// F2: received transactions that the leader lacked in its last observation.
    pub(crate) suspect: Option<Suspect>,
    pub(crate) freezing: Option<Freezing>,
    pub(crate) catching_up: Option<CatchingUp>,
    /// T1: the last handover attempt that this node refused in this term, and the reason.
    pub(crate) refused: Option<(u64, String)>,
    /// T1: the handover target and the final GTID set, while writes stay closed and drained. The set replaces a freeze
    /// when this node votes for that target.
    pub(crate) quiesced: Option<(NodeId, GtidSet)>,
    /// The last term that this node led, unless its server has lost data or a successor may have written behind its
    /// marker (T1).
    pub(crate) led: Option<Led>,
    pub(crate) last_ticket: u64,
    /// F2: the point at which this INVALID node stopped acknowledging.
    pub(crate) ack_cutoff: Option<AckCutoff>,
    /// W2: the backoff after failed rescues.
    pub(crate) rescue_backoff: RescueBackoff,
    pub(crate) yield_attempts: YieldAttempts,
    /// Why the local mysqld may not write, until a leader is followed or leadership won.
    pub(crate) fenced: Option<String>,
    /// F2: the server must be observed before it follows, because its GTID set may have grown before the fence.
    pub(crate) observe_first: bool,
    pub(crate) directive: Directive,
    /// Place in the order of succession, as the last leader saw it (V8).
    pub(crate) rank: u8,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Role {
    Follower,
    Candidate(Candidate),
    Leader(Box<Leader>),
}

/// T1: the last transactions of an old primary are being applied.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct CatchingUp {
    pub(crate) ticket: Ticket,
    /// The old primary, which hands over.
    pub(crate) from: NodeId,
    pub(crate) last: FinalSet,
}

/// Transactions that may turn out errant.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Suspect {
    pub(crate) set: GtidSet,
    /// The leader's first observation that lacked them.
    pub(crate) leader_observation: u64,
}

/// The inputs of [`Election::start`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Start {
    /// This node.
    pub id: NodeId,
    /// The record as it was on disk.
    pub record: Record,
    /// The first observation of the local mysqld.
    pub local: LocalView,
    /// T3: the local mysqld is the writable primary of `record.term`: it has that term's marker and no source. Without
    /// the source check, a defeated candidate that received the winner's marker and was then made writable by hand
    /// would pass for the winner.
    pub primary_of_term: bool,
    /// S3: the host's boot ID, if known.
    pub boot: Option<String>,
    /// S3: the `server_uuid` and the received GTID set that the previous agent recorded last.
    pub recorded: Option<(Uuid, GtidSet)>,
    /// The rules to enforce: all of them, except in mutation checks.
    pub rules: Rules,
}

/// The effects of the current step, before `finish` adds the directive and the save.
#[derive(Default)]
pub(crate) struct Out(pub(crate) Vec<Effect>);

impl Out {
    pub(crate) fn send(&mut self, to: &NodeId, message: Message) {
        self.0.push(Effect::Send { to: to.clone(), message });
    }

    pub(crate) fn note(&mut self, note: Note) {
        self.0.push(Effect::Note(note));
    }

    pub(crate) fn warning(&mut self, what: impl Into<String>) {
        self.note(Note::Warning { what: what.into(), topic: None });
    }

    pub(crate) fn lasting_warning(&mut self, topic: &'static str, what: String) {
        self.note(Note::Warning { what, topic: Some(topic) });
    }

    pub(crate) fn over(&mut self, topic: &'static str, what: impl Into<String>) {
        self.note(Note::Over { what: what.into(), topic });
    }

    pub(crate) fn arm(&mut self, timer: Timer, delay: Delay) {
        self.0.push(Effect::Arm { timer, delay });
    }

    pub(crate) fn disarm(&mut self, timer: Timer) {
        self.0.push(Effect::Disarm(timer));
    }

    pub(crate) fn answer(&mut self, text: impl Into<String>) {
        self.0.push(Effect::Answer(Ok(text.into())));
    }

    pub(crate) fn refuse(&mut self, what: impl Into<String>, hint: impl Into<String>) {
        self.refuse_with(Refused::new(what, hint));
    }

    pub(crate) fn refuse_with(&mut self, refused: Refused) {
        self.0.push(Effect::Answer(Err(refused)));
    }
}

impl Election {
    /// Creates the state machine and returns its first effects.
    pub fn start(start: Start) -> (Election, Vec<Effect>) {
        let mut core = Election {
            id: start.id,
            rules: start.rules,
            promised: (start.record.term, start.record.vote.clone()),
            known_writes: start.record.known_writes.clone(),
            record: start.record,
            dirty: false,
            saved_ahead: None,
            unsaved: None,
            enabled: true,
            role: Role::Follower,
            leader: None,
            leader_fresh: false,
            deferred_pre_votes: BTreeMap::new(),
            just_started: false,
            site_confirmations: None,
            frozen_in: 0,
            local: start.local,
            logins: None,
            observations: 0,
            last_received: None,
            recorded: start.recorded,
            files_lack_transactions: false,
            recovery: None,
            boot: None,
            resumed_here: false,
            chosen_by_operator: false,
            suspect: None,
            freezing: None,
            catching_up: None,
            refused: None,
            quiesced: None,
            led: None,
            last_ticket: 0,
            ack_cutoff: None,
            rescue_backoff: RescueBackoff::default(),
            yield_attempts: YieldAttempts::default(),
            fenced: None,
            observe_first: false,
            directive: Directive::Hold,
            rank: 0,
        };
        let mut out = Out::default();
        core.compare_boot(start.boot, &mut out);
        let first_view = core.local.clone();
        core.detect_loss(&first_view, &mut out);
        if core.record.config.is_some() {
            let own_term = core.record.term > 0 && core.record.vote.as_ref() == Some(&core.id);
            if start.primary_of_term && own_term && core.is_voter() {
                // T3: the marker proves that this node won this term, and by I1 no other node did. A leader needs none
                // of the state that the restart lost.
                core.resume_leading(&mut out);
            } else {
                core.fence("the agent has started, and no leader is known yet");
                if core.record.term > 0 {
                    core.just_started = true;
                    out.arm(Timer::LeaderFresh, Delay::ElectionBase);
                }
                let alone = core.config().is_some_and(|config| config.voters().count() == 1);
                out.arm(Timer::Election, if alone { Delay::Now } else { Delay::Election { rank: 0 } });
                core.resend_offers(&mut out);
                core.await_site_confirmation(&mut out);
            }
        }
        let effects = core.finish(out);
        (core, effects)
    }

    /// Processes one event and returns the effects to carry out.
    pub fn step(&mut self, event: Event) -> Vec<Effect> {
        let mut out = Out::default();
        if self.unsaved.is_some() {
            self.step_unsaved(event, &mut out);
        } else {
            self.dispatch(event, &mut out);
        }
        self.finish(out)
    }

    fn dispatch(&mut self, event: Event, out: &mut Out) {
        match event {
            Event::Timer(timer) => self.on_timer(timer, out),
            Event::Message { from, cluster, message } => self.on_message(from, cluster, message, out),
            Event::SaveFailed { reason } => self.on_save_failed(reason, out),
            Event::Saved => {}
            Event::Frozen { ticket, result } => self.on_frozen(ticket, result, out),
            Event::Observed(view) => self.on_observed(*view, out),
            Event::Logins(logins) => self.on_logins(logins, out),
            Event::TargetLogin { target, result } => self.on_target_login(&target, result, out),
            Event::RelayLogsRenamed => self.on_relay_logs_renamed(out),
            Event::Promoted { term } => self.on_promoted(term, out),
            Event::Applying(backlog) => self.on_applying(backlog, out),
            Event::CannotServe { term, reason } => self.on_cannot_serve(term, reason, out),
            Event::Quiesced { ticket, result } => self.on_quiesced(ticket, result, out),
            Event::CaughtUp { ticket, result } => self.on_caught_up(ticket, result, out),
            Event::Rescued { ticket, result } => self.on_rescued(ticket, result, out),
            Event::DataReplaced { by, reason } => self.on_data_replaced(by, &reason, out),
            Event::CopyProved => self.on_copy_proved(),
            Event::Notice(config) => self.on_notice(*config, out),
            Event::Request(request) => self.on_request(request, out),
        }
    }

    fn on_timer(&mut self, timer: Timer, out: &mut Out) {
        match timer {
            Timer::Election => self.on_election_timer(out),
            Timer::LeaderFresh => self.on_leader_stale(out),
            Timer::Heartbeat => self.on_heartbeat_timer(out),
            Timer::Lease => self.on_lease_expired(out),
            Timer::HandOver => self.on_handover_timer(out),
            Timer::SaveRetry => {}
            Timer::Offer => self.on_offer_timer(out),
            Timer::Rescue => self.on_rescue_timer(out),
        }
    }

    fn on_message(&mut self, from: NodeId, cluster: Uuid, message: Message, out: &mut Out) {
        if !self.enabled || from == self.id {
            return;
        }
        if message.is_out_of_range() {
            return out.warning(format!(
                "{} from {from} ignored: its term or version is out of bounds",
                message.name()
            ));
        }
        let invited = match &message {
            Message::Offer { config } | Message::Heartbeat { members: Some(config), .. } => {
                config.members.contains_key(&self.id)
            }
            _ => false,
        };
        if invited && self.config().is_some_and(|config| config.cluster != cluster) {
            self.leave_if_removed();
        }
        match self.record.config.as_ref().map(|config| config.cluster) {
            Some(mine) if mine != cluster && !matches!(message, Message::Offer { .. }) => {
                if let Message::PreVote { config, .. } = &message
                    && config.term == 0
                    && self.config().is_some_and(|mine| mine.id.term > 0 && mine.members.contains_key(&from))
                {
                    // C4: the sender accepted a late offer of a disbanded cluster, and has promised nothing there.
                    return self.send_config(&from, out);
                }
                return out.warning(format!(
                    "{} ignored: {from} belongs to another cluster ({cluster}, this node to {mine})",
                    message.name()
                ));
            }
            // C4: a node without a config handles only messages that can make it a member.
            None => match &message {
                Message::Offer { .. } | Message::Heartbeat { .. } => {}
                // This node may have missed the formation and be needed for a majority. The refusal makes the candidate
                // send its config.
                Message::PreVote { term, .. } => {
                    let refusal = Some(Refusal::NotVoter);
                    return out.send(&from, Message::PreVoteReply { term: 0, asked: *term, refusal });
                }
                _ => return,
            },
            _ => {}
        }
        if let Message::Vote { term, nominated: false, only_freeze, .. } = &message
            && *term > self.record.term
            && let Some(leader) = self.heard_leader().filter(|leader| **leader != from)
        {
            // V3: refuse before adopting the term. The leader's lease relies on this node's replies, so two nodes could
            // otherwise hold the service address until it expires (I5).
            let refusal = Some(Refusal::LeaderAlive { leader: leader.clone() });
            if !only_freeze {
                out.send(&from, Message::VoteReply { term: self.record.term, refusal });
            }
            return;
        }
        if let Some(term) = message.term() {
            let fresh = self.record.config.is_none();
            if term > self.record.term && !fresh {
                self.adopt_term(term, &format!("{from} is in term {term}"), out);
            }
        }
        match message {
            Message::Offer { config } => self.on_offer(from, config, out),
            Message::PreVote { term, config } => self.on_pre_vote(from, term, config, out),
            Message::PreVoteReply { asked, refusal, .. } => self.on_pre_vote_reply(from, asked, refusal, out),
            Message::Vote { term, config, server_uuid, only_freeze: true, .. } => {
                self.on_freeze_request(&from, term, config, server_uuid, out);
            }
            Message::Vote { term, config, position, server_uuid, .. } => {
                self.on_vote(VoteRequest { id: from, config, position, server_uuid }, term, out);
            }
            Message::VoteReply { term, refusal } => self.on_vote_reply(from, term, refusal, out),
            Message::Heartbeat { term, round, config, members, info, rank } => {
                self.on_heartbeat(from, term, round, config, members, info, rank, out);
            }
            Message::HeartbeatReply { term, round, config, report } => {
                self.on_heartbeat_reply(from, term, round, config, report, out);
            }
            Message::TimeoutNow { term, after } => self.on_timeout_now(from, term, after, out),
            Message::TimeoutNowRefused { term, reason, attempt } => {
                self.on_timeout_now_refused(from, term, reason, attempt, out);
            }
            Message::SiteCheck { config } => self.on_site_check(&from, config, out),
            Message::SiteConfirmed { by_operator } => self.on_site_confirmed(from, by_operator, out),
            Message::Lease => {}
        }
    }

    fn on_request(&mut self, request: Request, out: &mut Out) {
        match request {
            Request::Form { cluster, voters, joining, idle, after } => {
                self.form(
                    cluster,
                    [(Standing::Idle, idle), (Standing::Joining, joining), (Standing::Voter, voters)],
                    after,
                    None,
                    out,
                );
            }
            Request::CutOver { cluster, voters, joining } => {
                let nodes =
                    [(Standing::Idle, Vec::new()), (Standing::Joining, joining), (Standing::Voter, voters)];
                self.form(cluster, nodes, 0, Some(ImportStage::CutOver), out);
            }
            Request::Import(stage) => self.set_import_stage(stage, out),
            Request::SwitchSite { site, without_replica } => self.switch_site(&site, without_replica, out),
            Request::ConfirmSite => self.confirm_site(out),
            Request::Disband { cluster } => self.disband(cluster, out),
            Request::Add { nodes, idle } => self.add_members(nodes, idle, out),
            Request::Remove { nodes } => self.remove_members(nodes, out),
            Request::HandOver { target } => self.hand_over(target, out),
            Request::ForceHandOver { target } => self.force_handover(target, out),
            Request::Pause => self.pause(out),
            Request::Resume => self.resume(out),
            Request::Rejoin(rejoin) => self.set_rejoin(rejoin, out),
            Request::Prefer { node, priority } => self.prefer(&node, priority, out),
            Request::LeadWithErrant => self.lead_with_errant(out),
            Request::ForceMajority { lost, blank, site_voters, term, repair } => {
                self.force_majority(&lost, &blank, &site_voters, term, repair, out);
            }
            Request::Disable => self.disable(out),
            Request::Enable => self.enable(out),
        }
    }

    fn disable(&mut self, out: &mut Out) {
        if self.state() == State::Leader {
            return out.refuse(
                "this node leads, and disabling it would leave the primary unmonitored",
                "hand over first: xenoncli switchover",
            );
        }
        self.enabled = false;
        self.step_down("disabled by an operator", out);
        self.just_started = false;
        self.freezing = None;
        self.catching_up = None;
        self.deferred_pre_votes.clear();
        self.leader_fresh = false;
        out.disarm(Timer::Election);
        out.disarm(Timer::LeaderFresh);
        out.answer("this node takes no part in elections (STOPPED)");
    }

    fn enable(&mut self, out: &mut Out) {
        if !self.enabled {
            self.enabled = true;
            self.leader = None;
            self.fence("enabled again, and no leader is known yet");
            if self.record.config.is_some() {
                out.arm(Timer::Election, Delay::Election { rank: 1 });
            }
            self.resend_offers(out);
        }
        out.answer("this node takes part in elections");
    }

    /// Moves to a newer term as a follower.
    pub(crate) fn adopt_term(&mut self, term: Term, why: &str, out: &mut Out) {
        self.step_down(why, out);
        // Stepping down comes first, so that it is logged under the old term.
        self.record.term = term;
        self.record.vote = None;
        self.record.targets.clear();
        self.dirty = true;
        self.leader = None;
        self.leader_fresh = false;
        self.suspect = None;
        self.freezing = None;
        self.catching_up = None;
        self.refused = None;
        self.deferred_pre_votes.clear();
        if !self.just_started {
            // After a restart the timer must run on: it ends the promise made by replies before the restart.
            out.disarm(Timer::LeaderFresh);
        }
    }

    /// Becomes a follower. A leader's server is fenced (D1).
    pub(crate) fn step_down(&mut self, why: &str, out: &mut Out) {
        if let Role::Leader(_) = &self.role {
            self.fence(why);
            out.note(Note::SteppedDown { term: self.record.term, why: why.to_owned() });
            out.disarm(Timer::Heartbeat);
            out.disarm(Timer::Lease);
            out.disarm(Timer::HandOver);
        }
        self.role = Role::Follower;
        out.arm(Timer::Election, Delay::Election { rank: 1 });
    }

    /// Fences the server (D1). It may have taken writes, so it is observed again before it follows (F2).
    pub(crate) fn fence(&mut self, why: &str) {
        self.fenced = Some(why.to_owned());
        self.observe_first = true;
    }

    /// Ends a step: emits the directive if it changed, and saves the record before dependent effects (S1).
    fn finish(&mut self, out: Out) -> Vec<Effect> {
        let mut effects = Vec::with_capacity(out.0.len() + 2);
        let wanted = self.wanted_directive();
        let stays_closed = matches!(
            wanted,
            Directive::Lead { closed: true, .. } | Directive::Fence { .. } | Directive::Hold
        );
        if !stays_closed && self.rules.keep(Rule::ClosedUntilOpened) {
            self.quiesced = None;
        }
        if wanted != self.directive {
            if matches!(wanted, Directive::Follow { .. } | Directive::Lead { .. }) {
                self.fenced = None;
            }
            if matches!(wanted, Directive::Follow { acknowledge: true, .. } | Directive::Lead { .. }) {
                self.ack_cutoff = None;
            }
            self.directive = wanted.clone();
            effects.push(Effect::Direct(wanted));
        }
        effects.extend(out.0);
        let ahead = self.record_ahead();
        if !self.dirty && ahead == self.saved_ahead {
            return effects;
        }
        self.dirty = false;
        let promise = (self.record.term, self.record.vote.clone());
        let is_promised = self.promised == promise;
        self.promised = promise;
        let record = ahead.as_deref().unwrap_or(&self.record).clone();
        if std::mem::replace(&mut self.saved_ahead, ahead).as_deref() == Some(&record) {
            return effects;
        }
        // Fencing is safe whatever is on disk, and so is leading once the term and vote are saved.
        let (now, then): (Vec<_>, Vec<_>) = effects.into_iter().partition(|effect| match effect {
            Effect::Direct(Directive::Fence { .. } | Directive::Hold) => true,
            Effect::Direct(Directive::Lead { .. }) => is_promised,
            _ => false,
        });
        now.into_iter().chain([Effect::Save { record, then }]).collect()
    }

    /// The leader that this node follows and has heard within T.
    fn heard_leader(&self) -> Option<&NodeId> {
        self.leader.as_ref().filter(|_| self.leader_fresh).map(|known| &known.id)
    }

    pub(crate) fn ticket(&mut self) -> Ticket {
        self.last_ticket += 1;
        Ticket(self.last_ticket)
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.config().is_some_and(|config| config.is_voter(&self.id))
    }

    pub(crate) fn is_witness(&self) -> bool {
        self.config().is_some_and(|config| config.is_witness(&self.id))
    }

    pub(crate) fn other_voters(&self) -> Vec<NodeId> {
        let Some(config) = self.config() else { return Vec::new() };
        let votes = |id: &NodeId| config.is_voter(id) || !self.rules.keep(Rule::OnlyVotersVote);
        config.members.keys().filter(|id| **id != self.id && votes(id)).cloned().collect()
    }

    /// The position that a server with this set has.
    pub(crate) fn position_at(&self, received: &GtidSet, cluster: &Uuid) -> Position {
        let position = Position::of(received, cluster, &self.record.errant);
        self.with_led(position.with_harmless(&self.local.harmless))
    }

    /// The node's position in the last observation of its server; `None` while that does not answer.
    pub fn position_hint(&self) -> Option<Position> {
        let position = self.local.position(&self.config()?.cluster, &self.record.errant)?;
        Some(self.with_led(position))
    }

    fn with_led(&self, mut position: Position) -> Position {
        let server = self.local.server.as_ref().map(|server| server.server_uuid);
        position.led = self.led.filter(|led| server.is_none_or(|server| server == led.server)).map(Box::new);
        position
    }
}
