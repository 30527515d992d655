//! The client port: routes MySQL sessions to the primary or a replica, and moves them when the routes change.
//!
//! **A client gets the result that a direct connection would give, or an error.** A session moves only when its state is
//! known and the new server confirms that state. Otherwise the port closes the connection.
//!
//! | module | job |
//! |---|---|
//! | `listener`, `sessions`, `routes` | accept clients, list their sessions, choose servers |
//! | `peers` | ask other agents about sessions |
//! | `login` | relay a client's login, and repeat it on another server |
//! | `session` | relay commands; drain, move or close one session |
//! | `state` | read session state from one server and restore it on another |
//! | `sql` | find out from a statement which state the server must be asked for |
//! | `stored_objects` | find out which state views, triggers, routines and column defaults use |
//! | `server` | run the port's own queries in a client's session |
//! | `link`, `command`, `reply`, `errors` | frame and parse packets |

mod command;
mod errors;
#[doc(hidden)]
pub mod fuzz;
mod link;
mod listener;
mod login;
mod peers;
mod reply;
mod routes;
mod server;
mod session;
mod sessions;
mod sql;
mod state;
mod stored_objects;
mod tls;

pub use listener::{Counts, Options, Router};
pub use login::AgentAccount;
pub use peers::{PeerAnswer, Peers};
pub use routes::{Port, Routes, Target};
pub use sessions::{PinReason, PinnedSession};
pub use tls::{Tls, TlsError, self_signed_tls, tls_from_files};
