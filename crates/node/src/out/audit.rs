//! Who asked for what, and the result: both are events, refusals as well.

use super::{Caller, Out};
use crate::action::Action;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use xenon_api::{Call, EventKind, Reply, Request, Response};

/// The longest text of a request, or of its answer, in an event, characters.
const ABOUT_MAX: usize = 500;
/// A caller that asks the same again within this still waits.
const SAME_WINDOW: Duration = Duration::from_secs(60);
/// Callers that have left and are remembered.
const LEFT_MAX: usize = 64;

/// Requests that change something and have no answer yet; and callers that do not wait for one any more.
#[derive(Debug, Default)]
pub(super) struct Audit {
    asked: BTreeMap<Caller, (String, bool)>,
    left: BTreeSet<Caller>,
    /// What an operator asked for that moves the primary.
    mover: Option<Asked>,
    /// The switchover that was asked for last, as it was logged, and when: a caller that waits for one asks again and
    /// again.
    switchover_told: Option<(String, Instant)>,
    /// Answers to what the node has asked itself, until they are fetched.
    own: BTreeMap<Caller, Reply>,
}

/// Who asked for what.
#[derive(Debug)]
pub(crate) struct Asked {
    pub(crate) by: String,
    pub(crate) what: String,
    caller: Caller,
    /// How it was answered, and when: a refusal explains nothing that comes later, and a wait may be long.
    answered: Option<(Answered, Instant)>,
}

/// How a request was answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Answered {
    Done,
    /// The request was refused, or nobody waited for its answer.
    Refused,
}

impl Asked {
    /// Whether the request explains what happens now.
    fn counts_for(&self, now: Instant, bound: Duration) -> bool {
        match self.answered {
            None => true,
            Some((Answered::Done, at)) => now.duration_since(at) < bound,
            Some((Answered::Refused, _)) => false,
        }
    }
}

impl Out {
    /// Logs a request that changes something; its answer is logged, too.
    pub(crate) fn audit(&mut self, call: &Call, caller: Caller) {
        if call.request.is_read_only() {
            return;
        }
        let (what, by) = (on_a_line(&call.request.told()), on_a_line(&call.who));
        let asked = format!("{what}, asked by {by}");
        let again = matches!(call.request, Request::Switchover { .. }) && self.is_told_again(&asked);
        if !again {
            self.log(EventKind::Operator, asked.clone());
        }
        if moves_the_primary(&call.request) {
            self.audit.mover = Some(Asked { by, what, caller, answered: None });
        }
        self.audit.asked.insert(caller, (asked, again));
    }

    /// Whether this was logged a moment ago: `xenoncli cluster switchover --wait` asks several times a minute, perhaps
    /// for an hour.
    fn is_told_again(&mut self, asked: &str) -> bool {
        let last = self.audit.switchover_told.replace((asked.to_owned(), self.now));
        last.is_some_and(|(text, at)| text == asked && self.now.duration_since(at) < SAME_WINDOW)
    }

    /// Answers a caller, who may be gone.
    pub(crate) fn answer(&mut self, caller: Caller, reply: Reply) {
        let how = match &reply {
            Reply::Ok(_) => Answered::Done,
            Reply::Refused(_) => Answered::Refused,
        };
        if let Some((asked, again)) = self.take_asked(caller, how)
            && !(again && how == Answered::Refused)
        {
            self.log(EventKind::Operator, format!("{asked}: {}", outcome_of(&reply)));
        }
        match caller {
            Caller::SCHEDULED_SWITCHOVER | Caller::FORMATION => {
                self.audit.own.insert(caller, reply);
            }
            _ => self.act(Action::Answer { caller, reply }),
        }
    }

    fn take_asked(&mut self, caller: Caller, how: Answered) -> Option<(String, bool)> {
        self.audit.left.remove(&caller);
        if let Some(asked) = self.audit.mover.as_mut().filter(|asked| asked.caller == caller) {
            asked.answered.get_or_insert((how, self.now));
        }
        self.audit.asked.remove(&caller)
    }

    /// Nobody waits for this answer any more.
    pub(crate) fn on_left(&mut self, caller: Caller) {
        if let Some((asked, _)) = self.take_asked(caller, Answered::Refused) {
            self.log(EventKind::Operator, format!("{asked}: the caller did not wait for an answer"));
        }
        self.audit.left.insert(caller);
        if self.audit.left.len() > LEFT_MAX {
            self.audit.left.pop_first();
        }
    }

    pub(crate) fn has_left(&self, caller: Caller) -> bool {
        self.audit.left.contains(&caller)
    }

    /// The answer to what the node has asked itself, once.
    pub(crate) fn take_answer(&mut self, caller: Caller) -> Option<Reply> {
        self.audit.own.remove(&caller)
    }

    /// The request that moves the primary, if it explains what happens now.
    pub(crate) fn asked_within(&self, bound: Duration) -> Option<&Asked> {
        self.audit.mover.as_ref().filter(|asked| asked.counts_for(self.now, bound))
    }

    /// The request that moved the primary explains nothing that is to come.
    pub(crate) fn forget_asked(&mut self) {
        self.audit.mover = None;
    }

    /// The same, unless it is not answered: a switchover that waits on explains its next handover, too.
    pub(crate) fn forget_answered(&mut self) {
        self.audit.mover.take_if(|asked| asked.answered.is_some());
    }
}

fn moves_the_primary(request: &Request) -> bool {
    matches!(
        request,
        Request::HandOver { .. } | Request::Switchover { .. } | Request::MysqlShutdown | Request::MysqlKill
    )
}

fn outcome_of(reply: &Reply) -> String {
    match reply {
        Reply::Ok(Response::Done { message }) => format!("done: {}", on_a_line(message)),
        Reply::Ok(_) => "done".to_owned(),
        Reply::Refused(refusal) => format!("refused: {}", on_a_line(&refusal.what)),
    }
}

/// Callers name themselves, and what they name: nothing of it may break a line.
fn on_a_line(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(ABOUT_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_api::Refusal;

    #[test]
    fn outcomes_in_words() {
        let refusal = Refusal::new("this node\ndoes not lead", "ask b");
        assert_eq!(outcome_of(&Reply::Refused(refusal)), "refused: this node does not lead");
        let done = Response::Done { message: "paused".into() };
        assert_eq!(outcome_of(&Reply::Ok(done)), "done: paused");
        assert_eq!(on_a_line(&"x".repeat(1000)).len(), ABOUT_MAX);
    }

    #[test]
    fn what_was_asked_for_explains_only_what_follows_from_it() {
        const REQUEST_WINDOW: Duration = Duration::from_secs(30);
        let (begin, caller) = (Instant::now(), Caller(Caller::FIRST));
        let mut asked = Asked { by: "a@b".into(), what: "cluster switchover".into(), caller, answered: None };
        // A switchover may wait long for its blockers.
        let late = begin + Duration::from_secs(3000);
        assert!(asked.counts_for(late, REQUEST_WINDOW));
        asked.answered = Some((Answered::Done, late));
        assert!(asked.counts_for(late, REQUEST_WINDOW));
        let later = late + REQUEST_WINDOW + Duration::from_secs(1);
        assert!(!asked.counts_for(later, REQUEST_WINDOW), "the leader gave way by itself since");
        asked.answered = Some((Answered::Refused, late));
        assert!(!asked.counts_for(late, REQUEST_WINDOW));
    }
}
