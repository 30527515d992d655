//! Debian's applications and tools at the client ports, across 20 switchovers and a crash. `tests/applications` has the
//! programs that drive them.
//!
//! A port closes all connections of a client address when one of them loses a lock. The applications that hold long
//! locks therefore have their own clusters.

mod active_record;
mod load;
mod mydumper;
mod myloader;
mod site;
mod stage;
mod web;
