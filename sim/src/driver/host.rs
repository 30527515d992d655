//! Runs the node's procedures in virtual time.

use super::{DATA_DIR, ReplyTo};
use crate::world::World;
use crate::world::queue::{Event, MS, Us};
use std::future::poll_fn;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use xenon_api::{DonorFacts, Reply, Request};
use xenon_election::NodeId;
use xenon_gtid::GtidSet;
use xenon_node::{CallResult, DiskSpace, Host, Input};
use xenon_plan::SqlError;
use xenon_plan::rebuild::{BackupToolInfo, CopyMethod};

enum Io {
    Call(NodeId, Box<Request>),
    Sleep(Duration),
    WriteEmpties(GtidSet),
}

type IoRequest = (Io, Sender<Option<Reply>>);

/// A running procedure. It ends with its agent.
pub(super) struct Procedure {
    future: Pin<Box<dyn Future<Output = Input> + Send>>,
    requests: Receiver<IoRequest>,
    began: Us,
    running_us: Arc<AtomicU64>,
}

pub(super) struct SimHost {
    requests: Sender<IoRequest>,
    running_us: Arc<AtomicU64>,
}

impl World {
    pub(super) fn start_procedure<F>(&mut self, at: usize, start: impl FnOnce(SimHost) -> F)
    where
        F: Future<Output = Input> + Send + 'static,
    {
        let Some(agent) = &mut self.nodes[at].agent else { return };
        let ((sender, requests), running_us) = (channel(), Arc::default());
        let future = Box::pin(start(SimHost { requests: sender, running_us: Arc::clone(&running_us) }));
        agent.procedures.push(Procedure { future, requests, began: self.now, running_us });
        self.poll_procedures(at);
    }

    pub(super) fn poll_procedures(&mut self, at: usize) {
        let Some(agent) = &mut self.nodes[at].agent else { return };
        if agent.hung {
            return self.wake_after(100 * MS, ReplyTo::Procedure { at, answer: channel().0 });
        }
        let (mut results, mut requests) = (Vec::new(), Vec::new());
        agent.procedures.retain_mut(|procedure| {
            procedure.running_us.store(self.now - procedure.began, Ordering::Relaxed);
            let polled = procedure.future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            requests.extend(procedure.requests.try_iter());
            polled.map(|result| results.push(result)).is_pending()
        });
        for (io, answer) in requests {
            let waits = ReplyTo::Procedure { at, answer };
            match io {
                Io::Call(node, request) => self.call(at, &node, *request, waits),
                Io::Sleep(duration) => self.wake_after(duration.as_micros() as Us, waits),
                Io::WriteEmpties(gtids) => {
                    self.write_empties(at, &gtids);
                    self.wake_after(5 * MS, waits);
                }
            }
        }
        for result in results {
            self.send_input(at, MS, result);
        }
    }

    fn wake_after(&mut self, delay: Us, waits: ReplyTo) {
        let caller = self.next_caller(waits);
        self.enqueue(delay, Event::CallEnds { caller });
    }
}

impl SimHost {
    async fn perform(&self, io: Io) -> Option<Reply> {
        let (sender, answer) = channel();
        self.requests.send((io, sender)).ok()?;
        poll_fn(move |_| answer.try_recv().map_or(Poll::Pending, Poll::Ready)).await
    }
}

impl Host for SimHost {
    async fn call(&self, node: &NodeId, request: Request, _: Duration) -> CallResult {
        let reply = self.perform(Io::Call(node.clone(), Box::new(request))).await;
        reply.ok_or_else(|| super::calls::no_answer(node))
    }

    async fn join<F: Future<Output: Send> + Send>(&self, futures: Vec<F>) -> Vec<F::Output> {
        let mut tasks: Vec<_> = futures.into_iter().map(|future| (Box::pin(future), None)).collect();
        poll_fn(move |cx| {
            for (future, output) in tasks.iter_mut().filter(|(_, output)| output.is_none()) {
                if let Poll::Ready(value) = future.as_mut().poll(cx) {
                    *output = Some(value);
                }
            }
            if tasks.iter().any(|(_, output)| output.is_none()) {
                return Poll::Pending;
            }
            Poll::Ready(tasks.drain(..).filter_map(|(_, output)| output).collect())
        })
        .await
    }

    async fn sleep(&self, duration: Duration) {
        self.perform(Io::Sleep(duration)).await;
    }

    fn running_for(&self) -> Duration {
        Duration::from_micros(self.running_us.load(Ordering::Relaxed))
    }

    async fn missing_mount(&self) -> Option<PathBuf> {
        None
    }

    async fn disk_space(&self) -> Result<DiskSpace, xenon_plan::HostError> {
        Ok(DiskSpace { data: DATA_DIR.into(), free_bytes: u64::MAX, kept: 0 })
    }

    async fn copy_tools(&self) -> (Vec<BackupToolInfo>, Option<String>) {
        (vec![BackupToolInfo { method: CopyMethod::Mariabackup, found: Ok(String::new()) }], None)
    }

    async fn grants_at(&self, _: &DonorFacts) -> Result<Vec<String>, SqlError> {
        Ok(vec!["GRANT BACKUP_ADMIN ON *.* TO repl".to_owned()])
    }

    async fn write_empty_transactions(&self, gtids: &GtidSet) -> Result<(), SqlError> {
        self.perform(Io::WriteEmpties(gtids.clone())).await;
        Ok(())
    }
}
