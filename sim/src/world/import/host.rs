//! Performs the IO of the real cutover and revert in virtual time. An agent can crash or hang between any two calls.

use super::{CLUSTER, Command, FOUNDER, Import, address_of};
use crate::mutants::Mutant;
use crate::world::World;
use crate::world::queue::Us;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};
use xenon_api::{EventKind, ImportPlan, Refusal, SourceLogin, SourceTls};
use xenon_dialect::Dialect;
use xenon_election::{NodeId, Request};
use xenon_gtid::GtidSet;
use xenon_node::Input;
use xenon_node::import::{
    ImportHost, ImportRule, ImportSource, ImportView, OwnServer, WayBack, cut_over, revert, take_turn,
};
use xenon_plan::import::write_paths::Writers;
use xenon_plan::import::{SourceChannel, SourceState, reaches};
use xenon_plan::observation::SourceAddress;
use xenon_plan::primary_tasks::PrimaryTasks;

const TURN_INTERVAL: Duration = Duration::from_millis(500);
/// The deadline of a statement, or of a request to another agent.
const TIMEOUT: Duration = Duration::from_secs(2);

/// An attempt at the call that a task waits in. It returns whether the call has ended.
type Call = Box<dyn FnMut(&mut World) -> bool>;

/// The import task of one agent process.
pub(super) struct Task {
    pub(super) agent: u64,
    future: Pin<Box<dyn Future<Output = ()>>>,
    shared: Rc<Shared>,
}

struct Shared {
    now: Cell<Instant>,
    call: Cell<Option<Call>>,
    events: RefCell<Vec<String>>,
}

struct SimHost {
    at: usize,
    plan: ImportPlan,
    closes_source: bool,
    way_back: WayBack,
    mutant: Option<Mutant>,
    shared: Rc<Shared>,
}

impl Task {
    pub(super) fn start(world: &mut World, at: usize) -> Task {
        let now = Cell::new(world.host_clock(at, world.now));
        let shared = Rc::new(Shared { now, call: Cell::default(), events: RefCell::default() });
        let host = SimHost {
            at,
            plan: plan_of(world),
            closes_source: at == FOUNDER && world.import_mut().closes_source,
            way_back: WayBack::default(),
            mutant: world.setup.mutant,
            shared: Rc::clone(&shared),
        };
        Task { agent: world.nodes[at].agents, future: Box::pin(host.run()), shared }
    }

    /// Attempts the pending call, and if it ends, runs the task up to its next one.
    pub(super) fn advance(&mut self, world: &mut World, at: usize) {
        if let Some(mut call) = self.shared.call.take()
            && !call(world)
        {
            return self.shared.call.set(Some(call));
        }
        self.shared.now.set(world.host_clock(at, world.now));
        // The task ends only with its agent.
        let _ = self.future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        for text in self.shared.events.take() {
            world.log_event(at, "import", || text);
        }
    }
}

fn plan_of(world: &World) -> ImportPlan {
    let nodes: Vec<NodeId> = world.nodes.iter().map(|node| node.id.clone()).collect();
    let voters = if world.schedule.mariadb { xenon_node::SINGLE_ACK_VOTERS_MAX } else { nodes.len() };
    ImportPlan {
        id: CLUSTER,
        source: SourceLogin {
            host: "source".to_owned(),
            port: 3306,
            user: String::new(),
            password: "".into(),
            tls: SourceTls::Disabled,
            accepts_any_name: false,
        },
        founder: nodes[FOUNDER].clone(),
        voters: nodes.iter().take(voters).cloned().collect(),
        nodes,
        witnesses: Vec::new(),
        throttle_mib_s: 0,
        accepted: None,
        row_bytes: 0,
        is_controllable: true,
        has_way_back: true,
        tasks: None,
        founder_accounts: None,
    }
}

impl SimHost {
    async fn run(mut self) {
        loop {
            if let Err(refusal) = self.serve().await {
                self.log(EventKind::Warning, refusal.what);
            }
        }
    }

    /// Carries out an operator's command, or takes a turn if none arrives.
    async fn serve(&mut self) -> Result<(), Refusal> {
        match self.within(TURN_INTERVAL, World::take_import_command).await.ok() {
            Some(Command::CutOver) => cut_over(self, false).await.map(drop),
            Some(Command::Revert) => revert(self).await.map(drop),
            None => {
                let view = self.ask_node(None).await?;
                take_turn(self, &view).await
            }
        }
    }

    /// Repeats `attempt` until it has a result, or `timeout` has passed.
    async fn within<T: 'static>(
        &self,
        timeout: Duration,
        mut attempt: impl FnMut(&mut World, usize) -> Option<T> + 'static,
    ) -> Result<T, Refusal> {
        let at = self.at;
        let outcome = Rc::new(Cell::new(None));
        let slot = Rc::clone(&outcome);
        let mut until = None;
        self.shared.call.set(Some(Box::new(move |world| {
            let until = *until.get_or_insert(world.now + timeout.as_micros() as Us);
            let result = attempt(world, at);
            if result.is_none() && world.now < until {
                return false;
            }
            slot.set(Some(result));
            true
        })));
        let result = poll_fn(|_| outcome.take().map_or(Poll::Pending, Poll::Ready)).await;
        result.ok_or_else(|| Refusal::transient("a call has timed out", "repeat the command"))
    }

    async fn at_source<T: 'static>(&self, call: impl Fn(&mut Import) -> T + 'static) -> Result<T, Refusal> {
        self.within(TIMEOUT, move |world, _| Some(call(world.import_mut()))).await
    }
}

impl ImportSource for SimHost {
    async fn source_state(&self) -> Result<SourceState, Refusal> {
        self.at_source(|import| import.source.clone()).await
    }

    async fn source_writers(&self) -> Result<Writers, Refusal> {
        Ok(Writers {
            dialect: Dialect::OLDEST,
            is_super_read_only: false,
            agent_user: String::new(),
            agent_hosts: [].into(),
            grantees: [].into(),
            procedures: Vec::new(),
            events: Vec::new(),
            sessions: Vec::new(),
        })
    }

    async fn source_tasks(&self) -> Result<PrimaryTasks, Refusal> {
        Ok(PrimaryTasks::default())
    }

    async fn can_source_commit_xa(&self) -> Result<bool, Refusal> {
        Ok(false)
    }

    async fn close_source(&self, _: Duration) -> Result<(), Refusal> {
        self.at_source(|import| import.source.is_closed = true).await
    }

    async fn is_source_fully_closed(&self) -> Result<bool, Refusal> {
        Ok(true)
    }

    async fn open_source(&self, _: Option<&PrimaryTasks>) -> Result<(), Refusal> {
        self.within(TIMEOUT, |world, _| {
            world.open_source();
            Some(())
        })
        .await
    }

    async fn point_source(&self, from: &SourceAddress) -> Result<(), Refusal> {
        let channel = SourceChannel { from: from.clone(), runs: true, error: String::new() };
        self.at_source(move |import| import.source.channel = Some(channel.clone())).await
    }

    async fn source_reaches(&self, position: &GtidSet, timeout: Duration) -> Result<bool, Refusal> {
        let position = position.clone();
        let applied = self.within(timeout, move |world, _| {
            reaches(&world.import_mut().source.executed, &position).then_some(())
        });
        Ok(applied.await.is_ok())
    }

    async fn remove_source_channel(&self) -> Result<(), Refusal> {
        self.at_source(|import| import.source.channel = None).await
    }
}

impl ImportHost for SimHost {
    fn keeps(&self, rule: ImportRule) -> bool {
        let breaker = match rule {
            ImportRule::FoundOnFinalSet => Mutant::FoundBeforeFinalSet,
            ImportRule::ReopenOnlyWithoutCluster => Mutant::ReopenAfterFounding,
            ImportRule::DrainBeforeRevert => Mutant::RevertBeforeFinalSet,
        };
        self.mutant != Some(breaker)
    }

    fn me(&self) -> &NodeId {
        &self.plan.nodes[self.at]
    }

    fn own_address(&self) -> SourceAddress {
        address_of(self.me())
    }

    fn now(&self) -> Instant {
        self.shared.now.get()
    }

    async fn sleep(&self, duration: Duration) {
        let _ = self.within(duration, |_, _| None::<()>).await;
    }

    fn log(&self, _: EventKind, text: String) {
        self.shared.events.borrow_mut().push(text);
    }

    fn plan(&self) -> &ImportPlan {
        &self.plan
    }

    async fn save_tasks(&mut self, tasks: Option<PrimaryTasks>) -> Result<(), Refusal> {
        self.plan.tasks = tasks;
        Ok(())
    }

    fn closes_source(&self) -> bool {
        self.closes_source
    }

    async fn save_closes_source(&mut self, closes_source: bool) -> Result<(), Refusal> {
        let save = move |world: &mut World, at: usize| {
            if world.nodes[at].state_disk.fail {
                return None;
            }
            world.import_mut().closes_source = closes_source;
            Some(())
        };
        self.within(Duration::ZERO, save).await?;
        self.closes_source = closes_source;
        Ok(())
    }

    fn way_back(&mut self) -> &mut WayBack {
        &mut self.way_back
    }

    async fn ask_node(&mut self, request: Option<Request>) -> Result<ImportView, Refusal> {
        if let Some(request) = request {
            let send = move |world: &mut World, at: usize| {
                world.on_input(at, world.nodes[at].agents, Input::Import(Box::new(request.clone())));
                Some(())
            };
            self.within(TIMEOUT, send).await?;
        }
        self.within(TIMEOUT, |world, at| world.import_view(at)).await
    }

    async fn share_plan(&self, _: &[NodeId]) -> Result<(), Refusal> {
        Ok(())
    }

    async fn require_candidate(&self, node: &NodeId) -> Result<(), Refusal> {
        let node = node.clone();
        self.within(TIMEOUT, move |world, at| {
            world.status_of(at, &node).ok()?.cluster.is_none().then_some(())
        })
        .await
    }

    /// The simulated source has no settings.
    async fn require_accepted_settings(&mut self) -> Result<(), Refusal> {
        Ok(())
    }

    async fn has_any_cluster(&self, _: Duration) -> bool {
        let find = |world: &mut World, at| {
            world.nodes.iter().find_map(|node| world.status_of(at, &node.id).ok()?.cluster)
        };
        self.within(Duration::ZERO, find).await.is_ok()
    }

    async fn reach_everywhere(&mut self, set: &GtidSet, _: bool) -> Result<Vec<(String, GtidSet)>, Refusal> {
        let mut positions = Vec::new();
        for (other, id) in self.plan.nodes.iter().enumerate() {
            let set = set.clone();
            let reached = move |world: &mut World, at| {
                let server = &world.nodes[other].mysqld;
                let answers = world.reaches(at, other) && server.accepts_agent();
                (answers && reaches(&server.executed, &set)).then(|| server.executed.clone())
            };
            positions.push((id.to_string(), self.within(TIMEOUT, reached).await?));
        }
        Ok(positions)
    }

    async fn resume_following(&mut self) {}

    async fn own_server(&self) -> Result<OwnServer, Refusal> {
        let observe = |world: &mut World, at: usize| {
            let server = &world.nodes[at].mysqld;
            server.accepts_agent().then(|| OwnServer {
                server_uuid: server.uuid,
                executed: server.executed.clone(),
                is_writable: !server.read_only,
            })
        };
        self.within(TIMEOUT, observe).await
    }

    async fn own_position(&self) -> Result<GtidSet, Refusal> {
        Ok(self.own_server().await?.executed)
    }

    async fn own_tasks(&self) -> Result<PrimaryTasks, Refusal> {
        Ok(PrimaryTasks::default())
    }

    async fn start_own_tasks(&self, _: &PrimaryTasks) -> Result<(), Refusal> {
        Ok(())
    }

    async fn close_own_server(&self, bound: Duration) -> Result<(), Refusal> {
        let close = |world: &mut World, at: usize| {
            let server = &mut world.nodes[at].mysqld;
            if !server.accepts_agent() || !server.super_read_only && server.has_pending_writes() {
                return None;
            }
            server.read_only = true;
            server.super_read_only = true;
            Some(())
        };
        self.within(bound, close).await
    }

    async fn end_own_sessions(&self) -> Result<(), Refusal> {
        Ok(())
    }
}
