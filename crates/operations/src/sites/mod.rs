//! Moves the primary to another site, promotes a site after a disaster, and brings a lost site back.

pub mod promotion;
pub mod rejoin;
pub mod switchover;
