//! Simulates requests from other agents and from operators.

use crate::mutants::Mutant;
use crate::schedule::text::node_of;
use crate::world::World;
use crate::world::queue::{Event, MS, SECOND, Us};
use std::collections::BTreeMap;
use std::sync::mpsc::Sender;
use std::time::Duration;
use xenon_api::{Call, NodeStatus, PROTOCOL_VERSION, Reply, Request, Response};
use xenon_election::NodeId;
use xenon_node::{CallError, CallResult, Caller, Input, Inquiry};

const TIMEOUT: Us = 3 * SECOND;

/// The recipient of a reply.
pub(crate) enum ReplyTo {
    Nobody,
    Operator,
    /// G4: an operator confirms the plan.
    PromotionPlan,
    /// I17: an operator has sent this request to a node on the advice of `repair`.
    Repair {
        at: usize,
        request: Box<Request>,
    },
    /// A procedure of this node waits for a reply or a timer.
    Procedure {
        at: usize,
        answer: Sender<Option<Reply>>,
    },
    /// W2: an operation here waits for the end of a dead server's log.
    Tail {
        at: usize,
        op: u64,
    },
}

pub(super) fn no_answer(node: &NodeId) -> CallError {
    CallError::NoAnswer(format!("{node} does not answer"), "does not answer".to_owned())
}

impl World {
    /// Sends a request to an agent, which may be on the same host.
    pub(crate) fn call(&mut self, from: usize, to: &NodeId, request: Request, waits: ReplyTo) {
        let caller = self.next_caller(waits);
        let call =
            Call { version: PROTOCOL_VERSION, who: format!("agent of {}", self.nodes[from].id), request };
        match node_of(to.as_str()).filter(|to| self.reaches(from, *to)) {
            Some(to) => {
                let delay = self.network.agent_delay(&mut self.rng) + self.network.link_delay(from, to);
                self.send_input(to, delay, Input::Call(Box::new(call), caller));
                self.enqueue(TIMEOUT, Event::CallEnds { caller });
            }
            None => self.enqueue(MS, Event::CallEnds { caller }),
        }
    }

    /// Answers a node's question from the present state of the other nodes.
    pub(super) fn ask_agents(
        &mut self,
        at: usize,
        inquiry: Inquiry,
        nodes: Vec<NodeId>,
        request: &Request,
        timeout: Duration,
    ) {
        let replies: BTreeMap<_, _> =
            nodes.iter().map(|id| (id.clone(), self.reply_of(at, id, request))).collect();
        let delay = match inquiry {
            // The calls of these fail at once, as with a refused connection.
            Inquiry::LostCommits | Inquiry::Survivors(_) | Inquiry::Purge(_) => 5 * MS,
            _ if replies.values().any(Result::is_err) => timeout.as_micros() as Us,
            Inquiry::Fencing { .. } => MS,
            Inquiry::Link | Inquiry::VoterState => 2 * MS,
        };
        self.send_input(at, delay, Input::Replies(inquiry, replies));
    }

    fn reply_of(&self, from: usize, id: &NodeId, request: &Request) -> CallResult {
        if self.refuses_secret(from, id) {
            return Err(CallError::Distrusted(format!("{id} has another secret")));
        }
        let to = node_of(id.as_str()).filter(|to| self.reaches(from, *to)).ok_or_else(|| no_answer(id))?;
        let node = &self.nodes[to].agent.as_ref().ok_or_else(|| no_answer(id))?.node;
        Ok(Reply::Ok(match request {
            Request::Ping => Response::Pong { id: id.clone() },
            Request::Status => Response::Status(Box::new(node.status())),
            Request::SurvivorFacts => Response::Survivor(Box::new(node.survivor_facts())),
            Request::LostCommits { cluster, known } => {
                Response::LostCommits(Box::new(self.lost_commits(to, cluster, known)))
            }
            other => unreachable!("the simulator has no reply to {other:?}"),
        }))
    }

    /// Sends a xenoncli request to the local agent.
    pub(crate) fn command(&mut self, at: usize, request: Request) {
        self.command_for(at, request, MS, ReplyTo::Operator);
    }

    /// Sends such a request after a delay.
    pub(crate) fn command_for(&mut self, at: usize, request: Request, delay: Us, waits: ReplyTo) {
        self.log_event(at, "asked", || format!("{request:?}"));
        let caller = self.next_caller(waits);
        let call = Call { version: PROTOCOL_VERSION, who: "operator".to_owned(), request };
        self.send_input(at, delay, Input::Call(Box::new(call), caller));
    }

    pub(super) fn next_caller(&mut self, waits: ReplyTo) -> Caller {
        let caller = Caller(Caller::FIRST + self.calls);
        self.calls += 1;
        self.callers.insert(caller, waits);
        caller
    }

    /// Returns whether the network works in both directions and the target agent responds.
    pub(crate) fn reaches(&self, from: usize, to: usize) -> bool {
        let (Some(there), here) = (self.nodes.get(to), &self.nodes[from]) else { return false };
        let open = !self.network.agents_cut(from, to) && !self.network.agents_cut(to, from);
        here.host_up && there.host_up && open && there.agent.as_ref().is_some_and(|agent| !agent.hung)
    }

    /// Returns whether an agent accepts a connection from this host, and fails the handshake.
    pub(crate) fn refuses_secret(&self, from: usize, id: &NodeId) -> bool {
        let Some(to) = node_of(id.as_str()) else { return false };
        let is_open = !self.network.is_link_cut(from, to) && !self.network.is_link_cut(to, from);
        self.setup.mutant != Some(Mutant::OtherSecretCountsAsLost)
            && is_open
            && self.network.secrets_differ(from, to)
            && self.nodes[to].agent.as_ref().is_some_and(|agent| !agent.hung)
    }

    /// Returns an agent's status, if it is reachable from this host.
    pub(crate) fn status_of(&self, from: usize, id: &NodeId) -> Result<Box<NodeStatus>, String> {
        let to = node_of(id.as_str()).filter(|to| self.reaches(from, *to));
        let agent = to.and_then(|to| self.nodes[to].agent.as_ref());
        agent.map(|agent| Box::new(agent.node.status())).ok_or_else(|| "it does not answer".to_owned())
    }

    /// Delivers a reply. `None` stands for a timeout.
    pub(crate) fn on_answer(&mut self, caller: Caller, reply: Option<Reply>) {
        match (self.callers.remove(&caller), reply) {
            (Some(ReplyTo::Repair { at, request }), Some(reply)) => self.on_repair_reply(at, *request, reply),
            (Some(ReplyTo::PromotionPlan), Some(Reply::Ok(Response::Promotion(plan)))) => {
                self.confirm_promotion(&plan)
            }
            (Some(ReplyTo::Operator | ReplyTo::PromotionPlan), Some(reply)) => {
                self.log.write(self.now, "-", "answer", || match &reply {
                    Reply::Ok(response) => format!("{response:?}"),
                    Reply::Refused(refused) => format!("refused: {refused}"),
                });
                self.answer = Some(reply);
            }
            (Some(ReplyTo::Procedure { at, answer }), reply) => {
                // The procedure is gone if its agent has ended.
                let _ = answer.send(reply);
                self.poll_procedures(at);
            }
            (Some(ReplyTo::Tail { at, op }), _) => {
                self.on_tail(at, op, Err("it does not answer".to_owned()));
            }
            (
                Some(ReplyTo::Nobody | ReplyTo::Operator | ReplyTo::PromotionPlan | ReplyTo::Repair { .. })
                | None,
                _,
            ) => {}
        }
    }
}
