//! Maintenance: an operator has taken this node out until a time. It votes and acknowledges as ever, and lets others
//! lead; a server that was shut down stays down; nobody rebuilds the node, and its warnings are kept back.
//!
//! Elections know nothing of it. While the node follows a leader it says that it may not lead, so nobody names it as a
//! successor. Once that leader is gone it is as fit as ever, and comes last of all: what only this node has is not lost,
//! and no cluster is without a primary because the others are down.

use crate::action::{self, Action, NoteFile};
use crate::asker::Asker;
use crate::context::server_context;
use crate::out::done;
use crate::{Caller, Node};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::{EventKind, Maintenance, Reply, Request};
use xenon_election::{NodeId, Request as Ask};

const DAY_MS: u64 = 24 * 3600 * 1000;
/// Between two notifications of the other members: one whose agent was restarted has forgotten.
const TELL_INTERVAL: Duration = Duration::from_secs(30);
/// Between two attempts to give leadership away: each closes writes for a moment.
const GIVE_WAY_INTERVAL: Duration = Duration::from_secs(60);

/// The note on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Note {
    until_unix_ms: u64,
    #[serde(default)]
    by: String,
    /// mysqld was shut down, and is started at the end.
    #[serde(default)]
    stays_down: bool,
}

/// This node's own maintenance, and what other members have said of theirs.
pub(crate) struct MaintenanceWatch {
    note: Option<Note>,
    others: BTreeMap<NodeId, Maintenance>,
    next_notification: Option<Instant>,
    next_handover: Option<Instant>,
    /// The core was told last that this node lets others lead.
    gives_way: bool,
}

impl MaintenanceWatch {
    /// Takes what an earlier agent has noted.
    pub(crate) fn new(noted: Option<Vec<u8>>) -> MaintenanceWatch {
        MaintenanceWatch {
            note: noted.and_then(|text| serde_json::from_slice(&text).ok()),
            others: BTreeMap::new(),
            next_notification: None,
            next_handover: None,
            gives_way: false,
        }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.note.is_some()
    }

    /// When it ends, if nothing comes in before. Should the clock on the wall be set meanwhile, any later turn notices.
    pub(crate) fn wake_at(&self, now: Instant, unix_ms: u64) -> Option<Instant> {
        until(now, unix_ms, self.note.as_ref()?.until_unix_ms)
    }
}

/// The moment of a time that is yet to come.
pub(crate) fn until(now: Instant, unix_ms: u64, at_unix_ms: u64) -> Option<Instant> {
    let left_ms = at_unix_ms.checked_sub(unix_ms).filter(|left| *left > 0)?;
    now.checked_add(Duration::from_millis(left_ms))
}

impl Node {
    /// The maintenance of this node, if it is in one.
    pub(crate) fn own_maintenance(&self) -> Option<Maintenance> {
        let note = self.maintenance.note.as_ref()?;
        Some(Maintenance {
            node: self.core.id().clone(),
            until_unix_ms: note.until_unix_ms,
            until: (self.agent.calendar)(note.until_unix_ms),
            by: note.by.clone(),
        })
    }

    /// All members in maintenance, as far as this node has heard.
    pub(crate) fn all_maintenance(&self) -> Vec<Maintenance> {
        self.own_maintenance().into_iter().chain(self.maintenance.others.values().cloned()).collect()
    }

    /// Why this node does not lead by choice. Only for as long as it hears another leader.
    pub(crate) fn lets_others_lead(&self) -> Option<String> {
        self.core.followed()?;
        let maintenance = self.own_maintenance()?;
        let id = self.core.id();
        Some(format!("it is {maintenance} (end it: xenoncli maintenance {id} --end)"))
    }

    /// Called at the start: what is down during maintenance was shut down, by whomever.
    pub(crate) fn take_up_maintenance(&mut self) {
        let lasts = |note: &Note| note.until_unix_ms > self.unix_ms;
        if self.maintenance.note.as_ref().is_some_and(lasts) && !self.server.is_running() {
            self.server.set_monitor(&server_context!(self), false);
        }
    }

    pub(crate) fn maintain(&mut self, until_unix_ms: Option<u64>, by: String, caller: Caller) {
        let Some(until_unix_ms) = until_unix_ms else {
            let answer = match self.maintenance.is_on() {
                true => {
                    self.end_maintenance("an operator has ended it");
                    done("maintenance is over: this node is as any other again")
                }
                false => Reply::refused("this node is not in maintenance", "nothing to end"),
            };
            return self.out.answer(caller, answer);
        };
        if let Some(refused) = self.cannot_be_maintained(until_unix_ms) {
            return self.out.answer(caller, refused);
        }
        let note = Note { until_unix_ms, by, stays_down: self.is_left_down() };
        self.maintenance.next_notification = None;
        let mut message = format!(
            "in maintenance until {}: others lead, and its warnings are kept back; to end it before: xenoncli \
             maintenance {} --end",
            (self.agent.calendar)(until_unix_ms),
            self.core.id()
        );
        if note.stays_down {
            message = format!("{message}. mysqld stays down until then, or until: xenoncli mysql start");
        }
        let note = self.set_maintenance(note);
        let if_not = "it ends with this agent";
        self.out.act(Action::Note(note.answering(caller, message, if_not)));
    }

    fn cannot_be_maintained(&self, until_unix_ms: u64) -> Option<Reply> {
        let (at, now) = ((self.agent.calendar)(until_unix_ms), self.unix_ms);
        if self.core.record().config.is_none() {
            return Some(Reply::refused(
                "this node belongs to no cluster",
                "nobody counts on it: do what you want",
            ));
        }
        if until_unix_ms <= now {
            let what = format!("{at} has passed: it is {} here", (self.agent.calendar)(now));
            return Some(Reply::refused(what, "give a later time"));
        }
        if until_unix_ms - now > Maintenance::DAYS_MAX * DAY_MS {
            let what = format!("{at} is more than {} days away", Maintenance::DAYS_MAX);
            return Some(Reply::refused(
                what,
                "remove a node that is gone for so long: xenoncli cluster remove",
            ));
        }
        if self.leads() {
            return Some(Reply::refused("this node leads", "switch over first: xenoncli switchover"));
        }
        let phase = self.rebuild.phase()?;
        Some(Reply::refused(
            format!("this node's data is being replaced (phase {phase})"),
            "wait until that is done, or cancel it: xenoncli mysql cancelrebuild",
        ))
    }

    /// Gives the note, to be sent to the disk.
    fn set_maintenance(&mut self, note: Note) -> action::Note {
        let text = serde_json::to_vec(&note).unwrap_or_default();
        self.maintenance.note = Some(note);
        action::Note::new(NoteFile::Maintenance, text)
    }

    fn end_maintenance(&mut self, why: &str) {
        let Some(note) = self.maintenance.note.take() else { return };
        self.out.set_in_maintenance(false);
        self.out.act(Action::Note(action::Note::removed(NoteFile::Maintenance)));
        self.out.log(EventKind::Operator, format!("maintenance is over: {why}"));
        self.notify_of_maintenance(0);
        self.maintenance.next_handover = None;
        if note.stays_down && !self.config.mysql.monitor_disabled {
            self.server.set_monitor(&server_context!(self), true);
        }
        self.show_change();
    }

    /// Called in every turn.
    pub(crate) fn keep_maintenance(&mut self) {
        let unix_ms = self.unix_ms;
        self.maintenance.others.retain(|_, it| it.until_unix_ms > unix_ms);
        let Some(note) = self.maintenance.note.clone() else { return };
        if note.until_unix_ms <= unix_ms {
            return self.end_maintenance("its time has come");
        }
        let stays_down = self.is_left_down();
        if note.stays_down != stays_down {
            let note = self.set_maintenance(Note { stays_down, ..note.clone() });
            self.out.act(Action::Note(note));
        }
        if self.maintenance.next_notification.is_none_or(|at| at <= self.now) {
            self.notify_of_maintenance(note.until_unix_ms);
        }
        // What it warns of as the primary concerns everybody.
        self.out.set_in_maintenance(!self.leads());
        let gives_way = self.core.followed().is_some();
        if std::mem::replace(&mut self.maintenance.gives_way, gives_way) != gives_way {
            self.show_change();
        }
        self.give_leadership_away();
    }

    /// It had to lead, for the others were down or behind: not for longer than that.
    fn give_leadership_away(&mut self) {
        let is_due = self.maintenance.next_handover.is_none_or(|at| at <= self.now);
        if !is_due || !self.core.is_open_leader() || self.server.has_operation() {
            return;
        }
        let Ok(plan) = self.core.plan_handover(None) else { return };
        if plan.behind.is_some() || plan.too_old.is_some() || !plan.left_behind.is_empty() {
            return;
        }
        self.maintenance.next_handover = Some(self.now + GIVE_WAY_INTERVAL);
        self.out.log(EventKind::Handover, "this node is in maintenance, and others can lead again");
        // Whether it comes to that is in the core's own events.
        self.ask_core(Ask::HandOver { target: None }, Asker::Maintenance);
    }

    /// mysqld is down, and is not started again by itself.
    fn is_left_down(&self) -> bool {
        !self.config.raft.witness && !self.server.is_running() && !self.server.is_monitored()
    }

    /// `until_unix_ms`: 0 when it is over.
    fn notify_of_maintenance(&mut self, until_unix_ms: u64) {
        self.maintenance.next_notification = Some(self.now + TELL_INTERVAL);
        let me = self.core.id();
        let maintenance = Maintenance {
            node: me.clone(),
            until_unix_ms,
            until: (self.agent.calendar)(until_unix_ms),
            by: self.maintenance.note.as_ref().map(|note| note.by.clone()).unwrap_or_default(),
        };
        let members = self.core.record().config.iter().flat_map(|config| config.members.keys());
        let others: Vec<NodeId> = members.filter(|id| *id != me).cloned().collect();
        for node in others {
            self.out.act(Action::Tell { node, request: Request::InMaintenance(maintenance.clone()) });
        }
    }

    /// Another member says that it is in maintenance, or no more.
    pub(crate) fn hear_of_maintenance(&mut self, maintenance: Maintenance) -> Reply {
        let members = self.core.record().config.as_ref().map(|config| &config.members);
        let is_member = members.is_some_and(|members| members.contains_key(&maintenance.node));
        if maintenance.until_unix_ms > self.unix_ms && is_member && maintenance.node != *self.core.id() {
            self.maintenance.others.insert(maintenance.node.clone(), maintenance);
        } else {
            self.maintenance.others.remove(&maintenance.node);
        }
        done("noted")
    }
}
