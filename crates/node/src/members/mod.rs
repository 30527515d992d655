//! The other members: from where they speak, which of their agents are away, and what happens when most are lost.

pub(crate) mod absent;
pub(crate) mod majority;
pub(crate) mod peers;
pub(crate) mod roster;
