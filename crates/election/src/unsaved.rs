//! S1: a node whose record cannot be saved leads nobody, and says nothing, until it can.

use crate::core::{Election, Out};
use crate::effect::{Delay, Effect};
use crate::event::{Event, Timer};

impl Election {
    pub(crate) fn on_save_failed(&mut self, reason: String, out: &mut Out) {
        // S1: memory may be ahead of the disk now, so no message leaves before the disk has caught up; the term and
        // vote in memory stay, for a half-done write may yet turn up on disk.
        out.warning(format!(
            "cannot save the agent's record: {reason}; this node takes no part in elections until it can"
        ));
        self.step_down("its record cannot be saved", out);
        out.disarm(Timer::Election);
        // What was asked for behind that save never left, and answers are ignored from here on: no freeze or timer may
        // be waited for that nobody has started.
        self.freezing = None;
        self.catching_up = None;
        self.leader_fresh = false;
        self.patient.clear();
        // Nothing is known of what is on disk.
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
                out.over("the agent's record could not be saved");
                if self.just_started {
                    // It may have run out unheard meanwhile, and nothing else ends what a restarted voter owes.
                    out.arm(Timer::LeaderFresh, Delay::ElectionBase);
                }
                if self.record.config.is_some() {
                    out.arm(Timer::Election, Delay::Election { rank: 1 });
                }
                self.offer_again(out);
            }
            Event::Observed(view) => self.local = *view,
            Event::Request(_) => out.refuse(
                "this agent cannot save its record, so it accepts no requests",
                "make room on the disk of raft.meta-datadir",
            ),
            // Everything else could lead to a message that depends on the unsaved state.
            _ => {}
        }
    }
}
