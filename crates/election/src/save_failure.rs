//! S1: a node that cannot save its record steps down and sends no messages until a retry succeeds.

use crate::core::{Election, Out};
use crate::effect::{Delay, Effect};
use crate::event::{Event, Timer};

impl Election {
    pub(crate) fn on_save_failed(&mut self, reason: String, out: &mut Out) {
        // S1: memory may be ahead of the disk, so no message may be sent. The term and vote stay in memory, because the
        // failed write may still reach the disk.
        out.lasting_warning(
            "record-not-saved",
            format!(
                "cannot save the agent's record: {reason}; this node takes no part in elections until it can"
            ),
        );
        self.step_down("its record cannot be saved", out);
        out.disarm(Timer::Election);
        // The effects behind the save were dropped and results are now ignored, so stop waiting for them.
        self.freezing = None;
        self.catching_up = None;
        self.leader_fresh = false;
        self.deferred_pre_votes.clear();
        // The state of the record on disk is unknown.
        self.promised = (0, None);
        self.saved_ahead = None;
        self.unsaved = Some(reason);
        out.arm(Timer::SaveRetry, Delay::Heartbeat);
    }

    pub(crate) fn step_unsaved(&mut self, event: Event, out: &mut Out) {
        match event {
            Event::Timer(Timer::SaveRetry) => {
                out.0.push(Effect::Save { record: self.record.clone(), then: vec![Effect::ReportSaved] });
            }
            Event::SaveFailed { reason } => {
                self.unsaved = Some(reason);
                out.arm(Timer::SaveRetry, Delay::Heartbeat);
            }
            Event::Saved => {
                self.unsaved = None;
                self.promised = (self.record.term, self.record.vote.clone());
                out.over("record-not-saved", "the agent's record could not be saved");
                if self.just_started {
                    // The timer may have fired and been ignored, and a restarted voter needs it to grant pre-votes
                    // again.
                    out.arm(Timer::LeaderFresh, Delay::ElectionBase);
                }
                if self.record.config.is_some() {
                    out.arm(Timer::Election, Delay::Election { rank: 1 });
                }
                self.resend_offers(out);
            }
            Event::Observed(view) => self.local = *view,
            Event::Logins(logins) => self.logins = Some(logins),
            Event::Request(_) => out.refuse(
                "this agent cannot save its record, so it accepts no requests",
                "free space on the disk of raft.meta-datadir",
            ),
            // Everything else could lead to a message that depends on the unsaved state.
            _ => {}
        }
    }
}
