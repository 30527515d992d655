//! Maps the numeric caller IDs that the node uses to reply channels.

use crate::input::Input;
use std::collections::BTreeMap;
use tokio::sync::{mpsc, oneshot};
use xenon_api::{Call, Reply};
use xenon_channel::StreamedAnswer;
use xenon_node::Caller;

/// Answers a member that has asked for a stream.
type StreamReply = oneshot::Sender<Result<StreamedAnswer, xenon_node::StreamRefusal>>;

pub(crate) struct Callers {
    next: u64,
    calls: BTreeMap<Caller, oneshot::Sender<Reply>>,
    streams: BTreeMap<Caller, StreamReply>,
}

impl Callers {
    pub(crate) fn new() -> Callers {
        Callers { next: Caller::FIRST, calls: BTreeMap::new(), streams: BTreeMap::new() }
    }

    fn number(&mut self) -> Caller {
        let caller = Caller(self.next);
        self.next += 1;
        caller
    }

    /// Registers a call. If the caller of a change disconnects, the node is notified, so that the change does not
    /// happen unexpectedly later.
    pub(crate) fn on_call(
        &mut self,
        call: &Call,
        mut reply: oneshot::Sender<Reply>,
        inputs: &mpsc::Sender<Input>,
    ) -> Caller {
        let caller = self.number();
        if call.request.is_read_only() {
            self.calls.insert(caller, reply);
            return caller;
        }
        let (answer, answered) = oneshot::channel();
        let inputs = inputs.clone();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                Ok(answer) = answered => drop(reply.send(answer)),
                () = reply.closed() => drop(inputs.send(xenon_node::Input::Disconnected(caller).into()).await),
            }
        });
        self.calls.insert(caller, answer);
        caller
    }

    pub(crate) fn on_stream(&mut self, reply: StreamReply) -> Caller {
        let caller = self.number();
        self.streams.insert(caller, reply);
        caller
    }

    /// Sends the reply if the caller is still waiting.
    pub(crate) fn answer(&mut self, caller: Caller, reply: Reply) {
        if let Some(waiting) = self.calls.remove(&caller) {
            let _ = waiting.send(reply);
        }
    }

    /// Sends the stream or refusal if the caller is still waiting.
    pub(crate) fn answer_stream(
        &mut self,
        caller: Caller,
        answer: Result<StreamedAnswer, xenon_node::StreamRefusal>,
    ) {
        if let Some(waiting) = self.streams.remove(&caller) {
            let _ = waiting.send(answer);
        }
    }

    pub(crate) fn on_left(&mut self, caller: Caller) {
        self.calls.remove(&caller);
    }
}
