//! The product's main jobs on real servers. `make test` runs these tests, so they need no root, no program that
//! `make play` does not need, and no build with debug assertions. Other end-to-end tests belong in `tests/tests/stories`.

mod client_port;
mod host_lost;
mod primary_hangs;
mod primary_killed;
mod quick_start;
mod rebuild;
mod rewind;
mod switchover;
mod workload;
