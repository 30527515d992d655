//! The leaderships that may still need fencing. They are saved and exchanged, so that they survive elections and restarts.

use crate::{Action, Context, Out, StateFile, StateWrite};
use serde::{Deserialize, Serialize};
use xenon_api::{Envelope, Leadership, Leaderships};
use xenon_election::{Election, Message, NodeId, State, Term};
use xenon_gtid::Uuid;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct LeaderHistory {
    cluster: Option<Uuid>,
    leaderships: Leaderships,
    #[serde(skip)]
    is_unsaved: bool,
}

impl LeaderHistory {
    pub(super) fn leaderships(&self) -> &Leaderships {
        &self.leaderships
    }

    /// Returns the earliest leader before the current term that is not known to have stopped serving.
    pub(super) fn next_target(&self, core: &Election) -> Option<(&NodeId, &Leadership)> {
        self.leaderships
            .iter()
            .filter(|(node, it)| !it.cleared && it.term < core.record().term && *node != core.id())
            .min_by_key(|(_, it)| it.term)
    }

    pub(super) fn on_message(&mut self, cx: &Context, envelope: &Envelope) {
        if self.cluster != Some(envelope.cluster) {
            return;
        }
        for (node, leadership) in &envelope.leaderships {
            self.merge(node, *leadership);
        }
        match &envelope.message {
            // A leader without a fencing command sends no leaderships.
            Message::Heartbeat { term, info, .. } => {
                self.merge(
                    &envelope.from,
                    Leadership { term: *term, cleared: false, mysql_port: info.server().1 },
                );
                if info.open {
                    self.clear_all(*term);
                }
            }
            // The sender knows the newer term, so its agent deposes its own server (D1).
            Message::VoteReply { term, .. } => self.clear(&envelope.from, *term),
            _ => {}
        }
        if cx.leads() {
            self.clear(&envelope.from, cx.core.record().term);
        }
    }

    /// Records this node's own leadership, and forgets nodes that are no longer members.
    pub(super) fn update(&mut self, cx: &Context) {
        let (config, term) = (cx.core.config(), cx.core.record().term);
        let cluster = config.map(|config| config.cluster);
        if self.cluster != cluster {
            *self = Self { cluster, ..Self::default() };
        }
        self.leaderships.retain(|node, _| config.is_some_and(|config| config.members.contains_key(node)));
        if cx.core.state() == State::Leader {
            self.merge(cx.core.id(), Leadership { term, cleared: false, mysql_port: cx.config.mysql.port });
        }
        if cx.core.is_open_leader() {
            self.clear_all(term);
        }
    }

    /// Clears the leadership of `node` if it is older than the term `before`.
    pub(super) fn clear(&mut self, node: &NodeId, before: Term) {
        if let Some(known) = self.leaderships.get(node).filter(|it| it.term < before) {
            self.merge(node, Leadership { cleared: true, ..*known });
        }
    }

    pub(super) fn clear_all(&mut self, before: Term) {
        for leadership in self.leaderships.values_mut().filter(|it| it.term < before && !it.cleared) {
            leadership.cleared = true;
            self.is_unsaved = true;
        }
    }

    pub(super) fn save(&mut self, out: &mut Out) {
        if std::mem::take(&mut self.is_unsaved)
            && let Ok(text) = serde_json::to_vec(self)
        {
            out.act(Action::WriteState(StateWrite::new(StateFile::Fencing, text)));
        }
    }

    fn merge(&mut self, node: &NodeId, leadership: Leadership) {
        if self.leaderships.get(node).is_none_or(|known| *known < leadership) {
            self.leaderships.insert(node.clone(), leadership);
            self.is_unsaved = true;
        }
    }
}
