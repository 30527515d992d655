//! The model's actions, and its interface to the checker.

use crate::cluster::{Change, Cluster};
use crate::founding::unformed;
use crate::invariants;
use crate::network::Envelope;
use crate::setup::formed;
use crate::state::State;
use crate::takeover::existing_topology;
use stateright::{Model, Property};
use xenon_election::{Message, Timer};

/// How much of the bounds is used up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct Spent {
    pub(crate) writes: u8,
    pub(crate) flushes: u8,
    pub(crate) restarts: u8,
    pub(crate) crashes: u8,
    pub(crate) power_losses: u8,
    pub(crate) row_losses: u8,
    pub(crate) binlog_losses: u8,
    pub(crate) repeats: u8,
    pub(crate) beats: u8,
    pub(crate) handovers: u8,
    pub(crate) rescues: u8,
    pub(crate) rebuilds: u8,
    pub(crate) changes: u8,
    pub(crate) errant_leaders: u8,
    pub(crate) losses: u8,
    pub(crate) volumes: u8,
    pub(crate) forces: u8,
    pub(crate) returns: u8,
}

/// One transition. The first number is the index of the node.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Action {
    /// A message arrives.
    Deliver(Envelope),
    /// A message arrives, and will arrive again.
    DeliverAndRepeat(Envelope),
    /// A timer runs out.
    Fire(usize, Timer),
    /// A node starts a campaign.
    CampaignNow(usize),
    /// A mutant's delayed save reaches the disk.
    Saved(usize),
    /// The server has been frozen, and its position read.
    Freeze(usize),
    /// The core receives the frozen position.
    Frozen(usize),
    /// The planner restarts a receiver that a late freeze has stopped.
    Replan(usize),
    /// A fence completes, and the server is observed.
    Fenced(usize),
    /// Replication has stopped, and the promotion continues (L2).
    Promote(usize),
    /// T5: the applier begins a long statement. This action occurs only in preludes.
    Lag(usize),
    /// T5: the applier finishes that statement.
    Applied(usize),
    /// T5: the agent tells its core that the promotion waits for the applier.
    SlowPromotion(usize),
    /// S3: a crash has left XA branches undecided. This action occurs only in preludes.
    LeaveXa(usize),
    /// S3: an operator ends those branches without logging.
    EndXa(usize),
    /// A client's transaction is written, and waits.
    Write(usize),
    /// F2: somebody runs FLUSH, read-only or not.
    Flush(usize),
    /// F2: an open leader writes empty transactions for what others have flushed.
    TakeOver(usize),
    /// The receiver takes the next transaction.
    Receive(usize),
    /// A client gets its OK.
    Acknowledge(usize),
    /// The marker is acknowledged and the server opens.
    Open(usize),
    /// T1: a server that is open already writes its marker.
    Mark(usize),
    /// The server is observed because there is a new leader (F2).
    Observe(usize),
    /// C4: the agent is started for the first time.
    StartAgent(usize),
    /// C4: the agent classifies its possibly errant transactions from the binary log.
    Classify(usize),
    /// The agent crashes and starts again.
    Restart(usize),
    /// The server is killed.
    Crash(usize),
    /// The host loses power and this many transactions at the end of its relay log, and reboots.
    LosePower(usize, usize),
    /// The host loses power and reboots. Its tables lack this many of the last transactions in its binary log.
    LoseRows(usize, usize),
    /// The host loses power and this many transactions at the end of its unsynced binary log.
    LoseBinlog(usize, usize),
    /// A dead server is started without a rewind, and commits its whole binlog.
    Recover(usize),
    /// A dead server is rewound and started (W1).
    Rewind(usize),
    /// W4: the first node copies the current data of the second.
    Copy(usize, usize),
    /// W4: the copy replaces the node's data, and its server starts on it.
    Swap(usize),
    /// A leader observes its server and sends heartbeats.
    Beat(usize),
    /// An operator asks for a change of members.
    ChangeConfig(usize, Change),
    /// F2: an operator lets an INVALID node lead.
    LeadWithErrant(usize),
    /// C7: the node claims to be the founder, and begins a survey.
    Claim(usize),
    /// C7: the second node answers the survey of the first.
    Ask(usize, usize),
    /// C7: the node founds a cluster, or drops its claim.
    EndSurvey(usize),
    /// S4: the node starts again without its record and its data.
    LoseVolume(usize),
    /// S4: the first node offers its config to the second, which has none.
    Offer(usize, usize),
    /// M1 to M6: a step of an import.
    Import(crate::import::ImportStep),
    /// C6: all hosts that can be lost fail permanently.
    LoseHosts,
    /// C6: an operator runs `force-majority` on this node.
    ForceMajority(usize),
    /// C6: a lost node returns with its old record and data.
    Return(usize),
    /// An operator asks for a handover.
    HandOver(usize, usize),
    /// W2: the next transaction of a dead server is applied here.
    Fetch(usize),
    /// W2: the rescue completes.
    Rescued(usize),
    /// W2: the rescue fails.
    NotRescued(usize),
    /// T1: writes are closed.
    Quiesced(usize),
    /// T1: writes could not be closed in time, and are open again.
    NotQuiesced(usize),
    /// T1: the target has applied the set.
    CaughtUp(usize),
    /// T1: the target could not apply it in time.
    NotCaughtUp(usize),
}

impl Model for Cluster {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        match &self.set_up {
            Some(set_up) => vec![existing_topology(self, set_up)],
            None if self.forms_itself || self.import == Some(crate::import::ImportStart::Following) => {
                vec![unformed(self)]
            }
            None => vec![formed(self)],
        }
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let is_there = |to: usize| state.nodes.get(to).is_some_and(|node| !node.takeover.not_started);
        for envelope in state.network.iter().filter(|envelope| is_there(envelope.to)) {
            actions.push(Action::Deliver(envelope.clone()));
            let heartbeat = matches!(envelope.message, Message::Heartbeat { .. });
            if !heartbeat && state.spent.repeats < self.bounds.repeats {
                actions.push(Action::DeliverAndRepeat(envelope.clone()));
            }
        }
        for (at, node) in state.nodes.iter().enumerate() {
            match node.is_lost {
                false => self.actions_of_node(at, node, state, actions),
                true if state.spent.returns < self.bounds.returns && self.may_return(state) => {
                    actions.push(Action::Return(at))
                }
                true => {}
            }
        }
        self.import_actions(state, actions);
        if !self.losable.is_empty() && state.spent.losses == 0 {
            actions.push(Action::LoseHosts);
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        self.act(&mut state, action)?;
        state.forget_settled();
        if self.is_sound() {
            state.network.drop_obsolete(&state.nodes);
        }
        let beyond = state.nodes.iter().any(|node| node.term() > self.last_term(node.term()));
        (!beyond && state != *last).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        invariants::all(self)
    }
}
