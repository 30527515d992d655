//! One cluster node as a deterministic state machine, without IO, a clock or a source of entropy.
//!
//! The agent drives it with a real server and real peers, and the simulator drives whole clusters in virtual time.
//! [`Node::handle`] takes an [`Input`], [`Node::poll`] returns the resulting [`Action`]s, and [`Node::wake_at`] returns
//! the next timer deadline. Handling one input is called a turn.
//!
//! This crate connects `xenon-election` (the core), which chooses the leader, with `xenon-plan`, which chooses the
//! steps to run on the server.

mod action;
mod address;
mod asker;
mod clock;
mod context;
mod duties;
mod fencing;
mod flow;
mod formation;
mod host;
mod input;
mod maintenance;
mod members;
mod node;
mod out;
mod purge;
mod rebuild;
mod recovery;
mod report;
mod rng;
mod server;
mod start;
mod switchover;

pub use action::{Action, AddressRequest, Note, NoteFile, Question, ServedStream, TailFound};
pub use address::{AddressEvent, AddressFound, HookCommand, HookFailure};
pub(crate) use asker::{Asker, CoreRequest};
pub(crate) use context::{Context, ServerContext};
pub use duties::{DutiesOutcome, Known};
pub use fencing::{FenceAction, FenceEvent, MemberServer};
pub use flow::throttle::{ThrottleOutcome, ThrottleStep};
pub use formation::inspection::inspect;
pub use formation::{Entry, KnownCluster, Newcomers};
pub use host::{CallError, CallResult, DiskSpace, Host};
pub use input::Input;
pub use members::majority::{SurvivorAnswer, SurvivorQuestion};
pub use node::admin::{DonorRequest, Snapshot};
pub use node::calls::printable;
pub use node::routes::{ClientRoutes, ClientServer};
pub use node::view::{Check, Checks, Measures};
pub use node::{Node, Outside, is_primary_of};
pub use out::Caller;
pub(crate) use out::Out;
pub use purge::purge_answer;
pub use rebuild::admission;
pub use rebuild::backup::{BackupEvent, BackupOutcome, BackupRequest};
pub use rebuild::gaps::Lacked;
pub use rebuild::import::{compare_data, refuse_while_importing};
pub use rebuild::work::{CheckRequest, Checked, Dropped, PhaseEvent, PhaseOutcome, PhaseRequest, Told, Work};
pub use rebuild::{LeftRebuild, bytes};
pub use recovery::Rescue;
pub use recovery::gtid_reuse::NumbersOutcome;
pub use recovery::rewind::{NotCut, Rewind, RewindOutcome};
pub use recovery::table_comparison::Comparison;
pub use report::follow_up::FollowUp;
pub use report::metric_counters::{By, MetricCounters};
pub use report::trace::timing_of;
pub use server::disk::{ATTEMPT_INTERVAL, CONFIRM_INTERVAL, DiskAttempt, Target};
pub use server::freeze::{Freeze, FreezeError, FreezeStep};
pub use server::harmless::Reading;
pub use server::local::Mysqld;
pub use server::observation::{configured_unfit, wish};
pub use server::op::{Done, Op, OperationOutcome, StepOutcome, StepReport, Surroundings};
pub use server::tail::{SERVE_TIMEOUT as TAIL_SERVE_TIMEOUT, TailOrder, TailSource};
pub use start::{Notes, Start};
pub use switchover::Preflight;
pub use switchover::activity::ClientActivity;
