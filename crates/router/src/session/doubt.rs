//! L9: finds out from the next leader whether a commit has happened whose reply was lost.

use super::commit::Doubt;
use super::context::Retry;
use super::{End, Session};
use crate::command::Command;
use crate::continuity::Fate;
use crate::routes::Target;
use crate::state::Transaction;
use std::sync::Arc;
use tokio::time::timeout;
use xenon_api::{CommitOutcome, CommitQuestion};

impl Session {
    /// Answers the command if it has committed, and returns true. Returns false if it has not, and the session continues
    /// as if the server had been lost before the commit.
    pub(super) async fn resolve_doubt(
        &mut self,
        command: &Command,
        doubt: Doubt,
        retry: &mut Retry,
    ) -> Result<bool, End> {
        let old = self.server.as_ref().ok_or(End::ServerLeft)?.target.clone();
        // A server that is elected again may keep its sessions, and a delayed commit could then run in its new term.
        let may_still_run = !doubt.was_disconnected || self.context.has_replaced(&old);
        let reply = match &doubt.kept {
            Some(kept) => {
                let (summary, reply) = self.read_status(kept)?;
                self.state.on_reply(command, &summary, self.context.shared.stored_objects.takes_locks());
                reply
            }
            None => self.state.ok_after_commit(),
        };
        // The other connections of a lock holder's host must close without delay.
        let left = if self.state.may_hold_lock() { Err(End::ServerLeft) } else { self.on_disconnect().await };
        self.owes_rollback_error = false;
        self.context.set_busy(false);
        let outcome = match left {
            Ok(()) | Err(End::Pinned(_)) => {
                self.await_outcome(doubt.commit.question(old.term), may_still_run.then_some(&old)).await?
            }
            Err(_) => CommitOutcome::Unknown,
        };
        self.lost_term = old.term;
        match (outcome, left) {
            (CommitOutcome::Committed, left) => {
                self.count(Fate::Answered, "");
                self.state.transaction = Transaction::None;
                self.end_recording();
                self.writes.forget_transaction();
                self.client.put_payload(command.number.wrapping_add(1), &reply);
                self.client.flush().await.map_err(|_| End::ClientLeft)?;
                left.map(|()| true)
            }
            (CommitOutcome::NotCommitted, Ok(())) => {
                retry.renew(&self.context);
                if doubt.kept.is_some() {
                    retry.on_interrupted();
                }
                Ok(false)
            }
            // A single write may have changed a table without rollback.
            (CommitOutcome::NotCommitted, Err(end)) if doubt.kept.is_none() => {
                self.owes_rollback_error = true;
                Err(end)
            }
            (_, left) => {
                self.server = None;
                self.count(Fate::Unknown, "no later leader has decided its commit");
                self.context.shared.counts.lost();
                Err(left.err().unwrap_or(End::ServerLeft))
            }
        }
    }

    /// Asks each later primary until one decides, for at most `client.wait`. The answer of `distrusted` would not count.
    async fn await_outcome(
        &mut self,
        question: CommitQuestion,
        distrusted: Option<&Target>,
    ) -> Result<CommitOutcome, End> {
        let shared = Arc::clone(&self.context.shared);
        let signals = Arc::clone(&self.context.registration.signals);
        let Some(peers) = &shared.options.peers else { return Ok(CommitOutcome::Unknown) };
        let context = &mut self.context;
        let mut retry = Retry::new(context);
        let outcome = async {
            loop {
                let primary = context.routes.borrow().primary.clone();
                if let Some(primary) =
                    primary.filter(|primary| primary.term > question.term && !primary.opens)
                {
                    if distrusted.is_some_and(|server| server.is_same_server(&primary)) {
                        return CommitOutcome::Unknown;
                    }
                    let answer = async { Ok(peers.commit_outcome(&primary, question.clone()).await) };
                    match context.unless_replaced(&primary, answer).await {
                        Ok(None | Some(CommitOutcome::Pending)) | Err(_) => {}
                        Ok(Some(outcome)) => return outcome,
                    }
                }
                context.pause(&mut retry).await;
            }
        };
        tokio::select! {
            biased;
            () = self.client.closed() => Err(End::ClientLeft),
            () = signals.killed.notified() => Ok(CommitOutcome::Unknown),
            outcome = timeout(shared.options.wait, outcome) => Ok(outcome.unwrap_or(CommitOutcome::Unknown)),
        }
    }
}
