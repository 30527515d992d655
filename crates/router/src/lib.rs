//! The client port: leads MySQL sessions to the primary, and takes them along when another node becomes it.
//!
//! A client logs in here, and this end logs in at the server for it, with the same account and password. Statements and
//! results then pass through packet by packet. When the primary changes, a session whose state is known is begun again at
//! the new one before its next statement; the client notices nothing. What cannot be taken along stays where it is until
//! the old server ends it.
//!
//! A statement is sent a second time only when the first server has refused it, and so has certainly not executed it.
//!
//! | file | what |
//! |---|---|
//! | `session/` | one client: `mod.rs` executes and repeats, `place.rs` finds the server |
//! | `identify.rs`, `passwords.rs`, `key.rs` | who the client is |
//! | `server.rs` | the login at the server |
//! | `state.rs`, `statement.rs` | what a session would lose by moving |
//! | `command.rs`, `reply.rs`, `errors.rs`, `link.rs` | what is asked; where an answer ends; packets |
//! | `listener.rs` | the port, and its limits |

mod command;
mod errors;
mod identify;
mod key;
mod link;
mod listener;
mod passwords;
mod reply;
mod routes;
mod server;
mod session;
mod sessions;
mod state;
mod statement;
mod tls;

pub use listener::{Counts, Options, Port, Router};
pub use routes::{Routes, Target};
pub use sessions::{PinReason, PinnedSession};
pub use tls::{TlsError, tls_from_files, tls_of_its_own};
