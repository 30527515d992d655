//! The interface between a node and its driver: inputs, actions and their payloads. It depends on no component.

mod action;
mod address;
mod archive;
mod cluster;
mod freeze;
mod input;
mod losses;
mod operation;
mod rebuild;
mod recovery;
mod server;
mod stream_refusal;

pub use action::*;
pub use address::*;
pub use archive::*;
pub use cluster::*;
pub use freeze::*;
pub use input::*;
pub use losses::*;
pub use operation::*;
pub use rebuild::*;
pub use recovery::*;
pub use server::*;
pub use stream_refusal::*;
