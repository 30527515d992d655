//! Who leads: Raft whose log is the MySQL binlog, as a pure state machine.
//!
//! [`Election::step`] takes an [`Event`] and returns [`Effect`]s; there is no other way in. There is no clock, no IO
//! and no randomness inside; timers are armed by effects and come back as events, so that a model checker can let them
//! run out whenever it likes. Rule numbers in comments (V3, L2 …) are those of the protocol document.

mod ahead;
mod beside;
mod candidate;
mod core;
mod directive;
mod effect;
mod errant_leader;
mod event;
mod explain;
mod fitness;
mod follower;
mod forced;
mod formation;
mod group;
mod handover;
mod ids;
mod leader;
mod message;
mod pause;
mod position;
mod possible_loss;
mod reconfigure;
mod record;
mod rescue;
mod reserves;
mod rules;
mod series;
mod unsaved;
mod view;
mod voter;
mod waiting;
mod yielding;

pub use crate::core::{Election, Start};
pub use effect::{Delay, Directive, Effect, KnownLeader, Note, Refused};
pub use event::{Event, LocalView, Replaced, Request, ServerView, State, Timer};
pub use explain::{Explained, ExplainedNode};
pub use group::{ConfigId, Forced, GroupConfig, MEMBERS_MAX, Member, NotOneVoterApart, Rejoin, Standing};
pub use handover::HandoverPlan;
pub use ids::{NodeId, Term, Ticket};
pub use message::{Applying, FinalSet, LeaderInfo, Message, Refusal, Report, Reserves, Wish};
pub use position::{Led, Position, Recency};
pub use record::{PossibleLoss, Record};
pub use rules::{Rule, Rules};
pub use series::Series;
pub use yielding::Backlog;
