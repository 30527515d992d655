//! T4: a pause is answered when it holds. Until a majority has it, a primary whose mysqld ends is deposed as ever, and
//! whoever asked for the pause is about to end it.
//!
//! A pause may have an end. The leader alone keeps it, and ends the pause as an operator would. Without a leader nobody
//! does: one that is only cut off leads on during a pause, and by no clock can the others know when it has stopped.

use super::Switchover;
use crate::action::{
    Action, NoteFile, {self},
};
use crate::maintenance::until;
use crate::{Asker, Caller, Context, CoreRequest, Out};
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};
use xenon_api::{EventKind, Maintenance, Refusal, Reply, Response};
use xenon_election::{Request as Ask, State, Term};

/// A majority answers within milliseconds. Whoever asked waits 5 s, and should hear this.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3);
/// Between two attempts to end a pause: the last change of members may have to settle first.
const END_INTERVAL: Duration = Duration::from_secs(1);
const DAY_MS: u64 = 24 * 3600 * 1000;

/// Somebody waits for a pause to hold.
pub(crate) struct Pausing {
    /// What is answered then.
    answer: Reply,
    reply: Caller,
    until: Instant,
}

/// The note on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Note {
    /// The term of the leader that keeps it.
    term: Term,
    until_unix_ms: u64,
}

/// When the pause ends by itself, if it does.
pub(crate) struct PauseEnd {
    note: Option<Note>,
    next_try: Option<Instant>,
}

impl PauseEnd {
    /// Takes what an earlier agent has noted.
    pub(super) fn new(noted: Option<Vec<u8>>) -> PauseEnd {
        PauseEnd { note: noted.and_then(|text| serde_json::from_slice(&text).ok()), next_try: None }
    }

    /// Milliseconds since 1970.
    pub(super) fn until_unix_ms(&self) -> Option<u64> {
        self.note.as_ref().map(|note| note.until_unix_ms)
    }

    /// When it is due. What comes after that is seen to when heartbeats are sent.
    pub(super) fn wake_at(&self, now: Instant, unix_ms: u64) -> Option<Instant> {
        until(now, unix_ms, self.until_unix_ms()?)
    }
}

impl Switchover {
    /// The core's answer to a pause that was asked for. `until`: when it ends by itself.
    pub(crate) fn on_pause_asked(
        &mut self,
        cx: &Context,
        out: &mut Out,
        mut answer: Reply,
        reply: Caller,
        until: Option<u64>,
    ) {
        let Reply::Ok(response) = &mut answer else {
            // Whoever asked may be gone.
            return out.answer(reply, answer);
        };
        let note = until.map(|until_unix_ms| Note { term: cx.core.record().term, until_unix_ms });
        self.set_pause_end(out, note);
        if let (Some(until), Response::Done { message }) = (until, response) {
            message
                .push_str(&format!("; it ends at {}, if a leader serves then", (cx.agent.calendar)(until)));
        }
        let before = self.pausing.replace(Pausing { answer, reply, until: cx.now + SETTLE_TIMEOUT });
        if let Some(before) = before {
            let again = "a pause was asked for again meanwhile";
            out.answer(before.reply, Reply::refused(again, Refusal::LATER));
        }
    }

    /// Called in every turn: heartbeats bring the answers that a pause waits for.
    pub(crate) fn answer_pause(&mut self, cx: &Context, out: &mut Out) {
        let Some(pausing) = &self.pausing else { return };
        let holds = cx.core.pause_has_settled();
        if !holds && cx.now < pausing.until && cx.core.is_confirmed_leader() {
            return;
        }
        let Some(Pausing { answer, reply, .. }) = self.pausing.take() else { return };
        out.answer(reply, match holds {
            true => answer,
            false => Reply::refused(
                "no majority has confirmed the pause yet, so an election may still be held; the pause is saved, \
                 and holds as soon as a majority has it",
                "see who answers: xenoncli status; to end the pause: xenoncli cluster resume",
            ),
        });
    }

    /// Called in every turn.
    #[must_use]
    pub(crate) fn keep_pause_end(&mut self, cx: &Context, out: &mut Out) -> Option<CoreRequest> {
        let Note { term, until_unix_ms } = self.pause_end.note.clone()?;
        let leads = cx.core.state() == State::Leader;
        let is_over = cx.core.record().term != term || leads && !cx.core.is_paused();
        if is_over {
            // An operator has ended it, here or by electing another leader.
            self.set_pause_end(out, None);
            return None;
        }
        let is_due = until_unix_ms <= cx.unix_ms && self.pause_end.next_try.is_none_or(|at| at <= cx.now);
        if is_due && cx.core.is_confirmed_leader() {
            self.pause_end.next_try = Some(cx.now + END_INTERVAL);
            return Some((Ask::Resume, Asker::PauseEnd));
        }
        None
    }

    /// The core's answer when the time of the pause has come. A refusal is asked again.
    pub(crate) fn on_pause_ended(&mut self, out: &mut Out, answer: &Reply) {
        if let Reply::Ok(_) = answer {
            out.log(EventKind::Operator, "the pause is over: its time has come");
            self.set_pause_end(out, None);
        }
    }

    fn set_pause_end(&mut self, out: &mut Out, note: Option<Note>) {
        self.pause_end.next_try = None;
        if self.pause_end.note == note {
            return;
        }
        let text = note.as_ref().map(|note| serde_json::to_vec(note).unwrap_or_default());
        self.pause_end.note = note;
        out.act(Action::Note(match text {
            Some(text) => action::Note::new(NoteFile::PauseEnd, text),
            None => action::Note::removed(NoteFile::PauseEnd),
        }));
    }
}

/// Why a pause cannot end at this time.
pub(crate) fn cannot_end_then(cx: &Context, until_unix_ms: u64) -> Option<Reply> {
    let now = cx.unix_ms;
    let at = (cx.agent.calendar)(until_unix_ms);
    if until_unix_ms <= now {
        let what = format!("{at} has passed: it is {} here", (cx.agent.calendar)(now));
        return Some(Reply::refused(what, "give a later time"));
    }
    let is_far = until_unix_ms - now > Maintenance::DAYS_MAX * DAY_MS;
    is_far.then(|| {
        Reply::refused(format!("{at} is more than {} days away", Maintenance::DAYS_MAX), "pause for less")
    })
}
