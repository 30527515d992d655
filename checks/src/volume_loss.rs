//! S3, S4: a node loses its volume, or a part of what was on it, and continues under the same name.

use crate::cluster::Cluster;
use crate::model::Action;
use crate::mysqld::{Mysqld, uuid_of};
use crate::network::{Envelope, Network};
use crate::state::{Node, State, index};
use xenon_election::{Directive, Event, Message, Record, State as Shown, Timer};

/// The part of a node's state that is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VolumeLoss {
    /// The record and the data. The node restarts with an empty server.
    Everything,
    /// The data. The node restarts with its record and an empty server.
    Data,
    /// The last transaction, as with a renamed relay log or an older snapshot. The node restarts without a reboot.
    Tail,
    /// The GTIDs of the running server, by a reset of its binary log. The agent notices that before the next write.
    Gtids,
}

impl Cluster {
    pub(crate) fn volume_actions(&self, at: usize, node: &Node, state: &State, actions: &mut Vec<Action>) {
        let Some(config) = node.core.config() else { return };
        if self.volumes.contains(&at) && usize::from(state.spent.volumes) < self.volumes.len() {
            actions.push(Action::LoseVolume(at));
        }
        // D4: a suspended leader continues to probe.
        let is_suspended = matches!(node.core.directive(), Directive::Suspend { .. });
        if is_suspended && state.spent.volumes > 0 && state.spent.beats < self.bounds.beats {
            actions.push(Action::Beat(at));
        }
        if state.spent.volumes > 0 && !node.leads() {
            let blank = config.voters().filter_map(index).filter(|voter| state.is_blank(*voter));
            actions.extend(blank.map(|voter| Action::Offer(at, voter)));
        }
    }

    pub(crate) fn lose_volume(&self, state: &mut State, at: usize) -> Option<()> {
        state.spent.volumes += 1;
        let log = state.nodes.get(at)?.mysqld.log.clone();
        if self.volume_loss == VolumeLoss::Tail {
            let mysqld = &mut state.node(at)?.mysqld;
            let recorded = (uuid_of(mysqld.uuid), mysqld.received());
            mysqld.close();
            state.lose(at, &[*log.last()?]);
            return self.restart_with(state, at, Some(recorded));
        }
        state.lose(at, &log);
        if self.volume_loss == VolumeLoss::Gtids {
            state.node(at)?.mysqld.waiting.clear();
            self.observe(state, at);
            return Some(());
        }
        let node = state.node(at)?;
        node.mysqld = Mysqld { uuid: node.mysqld.uuid, lost: node.mysqld.lost.clone(), ..Mysqld::new(at) };
        node.mysqld.uuid.generation += 1;
        if self.volume_loss == VolumeLoss::Everything {
            node.record = Record::default();
        }
        self.restart(state, at)?;
        // S4.7: the new agent waits until the messages, campaigns and leases from before the loss have ended.
        state.network = Network::default();
        for other in 0..self.slots.len() {
            let may_restart = state.spent.restarts < self.bounds.restarts;
            let node = state.node(other)?;
            if let Some(survey) = &mut node.survey {
                survey.restarted.insert(at);
            }
            match node.core.state() {
                Shown::Candidate => self.step(state, other, Event::Timer(Timer::Election)),
                // T3: the leader's agent was down meanwhile, so its server is still writable.
                Shown::Leader if may_restart => self.act(state, Action::Restart(other))?,
                Shown::Leader => self.step(state, other, Event::Timer(Timer::Lease)),
                _ => {}
            }
        }
        Some(())
    }

    /// C2: sends the config, as a candidate does when a node without one refuses its pre-vote.
    pub(crate) fn offer(&self, state: &mut State, from: usize, to: usize) -> Option<()> {
        let config = state.nodes.get(from)?.core.config()?.clone();
        self.deliver(state, Envelope { from, to, message: Message::Offer { config } });
        Some(())
    }
}

impl State {
    /// Returns whether the node has lost its volume and has not received a config since.
    pub(crate) fn is_blank(&self, at: usize) -> bool {
        self.nodes.get(at).is_some_and(|node| node.record.config.is_none() && node.mysqld.uuid.generation > 0)
    }
}
