//! Cluster settings that an operator changes at run time: pause (T4), rejoin policy and priorities.

use crate::core::{Election, Out, Role};
use crate::effect::Delay;
use crate::event::Timer;
use crate::group::{ConfigId, GroupConfig, Rejoin};
use crate::ids::NodeId;

impl Election {
    /// T4: returns whether elections are paused on this node.
    pub fn is_paused(&self) -> bool {
        self.config().is_some_and(|config| config.paused) && !self.resumed_here
    }

    pub(crate) fn pause(&mut self, out: &mut Out) {
        self.set_paused(true, out);
    }

    pub(crate) fn resume(&mut self, out: &mut Out) {
        if self.leader().is_none() && self.config().is_some_and(|config| config.paused) {
            // Only a leader can change the config. A pause stops campaigns but not votes, so one candidate is enough.
            // Once elected, it ends the pause for all.
            self.resumed_here = true;
            out.warning("pause ended by an operator on this node only: it may campaign");
            return out.answer(
                "no leader is heard: this node may campaign, and ends the pause for all once it leads",
            );
        }
        self.set_paused(false, out);
    }

    /// T4: takes over the end of the pause from a candidate that is behind this node, and so cannot win. Only an operator
    /// lets a node campaign with a paused config.
    pub(crate) fn resume_in_place_of(&mut self, candidate: &NodeId, config: ConfigId, out: &mut Out) {
        if self.is_paused() && self.config().is_some_and(|mine| mine.id == config) {
            self.resumed_here = true;
            out.warning(format!(
                "an operator has ended the pause on {candidate}, which is behind this node, so this node may campaign"
            ));
        }
    }

    /// T4: ends the pause in the config if an operator has ended it on this leader, and returns whether it did. This does not
    /// wait for the opening, because the marker may need a replica whose rebuild the pause prevents.
    pub(crate) fn end_pause_for_all(&mut self, out: &mut Out) -> bool {
        let Some(config) = self.config().filter(|config| config.paused && self.resumed_here) else {
            return false;
        };
        let next = GroupConfig { paused: false, ..config.clone() };
        self.change_config(next, "pause ended by an operator", out);
        true
    }

    fn set_paused(&mut self, paused: bool, out: &mut Out) {
        let Some(mut next) = self.record.config.clone() else {
            return out.refuse("this node belongs to no cluster", "form one: xenoncli cluster add");
        };
        let (done, what) = if paused {
            ("paused: no elections, and no leader steps down for a lost lease", "paused by an operator")
        } else {
            ("resumed: elections are held again", "resumed by an operator")
        };
        if let Err(refused) = self.may_change_settings() {
            return out.refuse_with(refused);
        }
        self.resumed_here = false;
        if next.paused == paused {
            return out.answer(if paused { "paused already" } else { "not paused" });
        }
        next.paused = paused;
        self.change_config(next, what, out);
        if let Role::Leader(leader) = &self.role
            && !paused
        {
            // L1 applies again. The old lease may have expired long ago.
            out.arm(Timer::Lease, Delay::LeaseFrom { round: leader.round });
        }
        out.answer(done);
    }

    /// W4: stores the rejoin policy in the config, so that it applies everywhere and survives failovers and restarts.
    pub(crate) fn set_rejoin(&mut self, rejoin: Rejoin, out: &mut Out) {
        let Some(mut next) = self.record.config.clone() else {
            return out.refuse("this node belongs to no cluster", "form one: xenoncli cluster add");
        };
        if let Err(refused) = self.may_change_settings() {
            return out.refuse_with(refused);
        }
        let what = match rejoin {
            Rejoin::Auto => {
                "a node that cannot rejoin with its own data is rebuilt by its agent (rejoin: auto)"
            }
            Rejoin::Ask => "a node that cannot rejoin with its own data waits for an operator (rejoin: ask)",
        };
        if next.rejoin != rejoin {
            next.rejoin = rejoin;
            self.change_config(next, what, out);
        }
        out.answer(what);
    }

    /// V8: stores a priority in the config, so that it survives failovers and restarts.
    pub(crate) fn prefer(&mut self, node: &NodeId, priority: Option<u32>, out: &mut Out) {
        let Some(mut next) = self.record.config.clone() else {
            return out.refuse("this node belongs to no cluster", "form one: xenoncli cluster add");
        };
        let Some(member) = next.members.get_mut(node) else {
            return out.refuse(
                format!("{node} is not a member"),
                "name a voter; list the members with: xenoncli raft nodes",
            );
        };
        if let Some(priority) = priority.filter(|_| member.witness) {
            return out.refuse(
                format!("{node} is a witness: it never leads, whatever its priority ({priority})"),
                "name a node with data",
            );
        }
        member.pinned = priority.is_some();
        if let Some(priority) = priority {
            member.priority = priority;
        }
        if !next.data_voters().any(|id| next.members.get(id).is_some_and(|member| member.priority > 0)) {
            return out
                .refuse("every member would have priority 0", "give another node a priority above 0 first");
        }
        if let Err(refused) = self.may_change_settings() {
            return out.refuse_with(refused);
        }
        let what = match priority {
            Some(0) => format!("{node} leads only as a last resort: an operator has set its priority to 0"),
            Some(priority) => format!("{node} has priority {priority}, set by an operator"),
            None => format!("{node} has the priority of its own config file again"),
        };
        if Some(&next) != self.record.config.as_ref() {
            self.change_config(next, &what, out);
        }
        out.answer(what);
    }
}
