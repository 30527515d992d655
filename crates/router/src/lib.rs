//! The client port: routes MySQL sessions to the primary or a replica, and moves them when the routes change.
//!
//! **An application gets an outcome that direct connections could give, or an error.** A session moves only when its state
//! is known, the new server confirms that state, and its host has lost no lock. Otherwise the port closes the connection.
//!
//! | module | job |
//! |---|---|
//! | `listener`, `sessions`, `routes` | accept clients, list their sessions, choose servers |
//! | `lease` | use a primary only while no later one can be open |
//! | `acknowledgements` | prove that a replica has the commits that MariaDB reports |
//! | `drain`, `locks`, `readers` | keep a client host's connections together: in a drain, with their locks, on one replica |
//! | `pacing` | make heavy writers wait while the replicas are behind |
//! | `peers`, `threads` | ask and tell other agents about sessions |
//! | `reason`, `closings` | explain and count the sessions that cannot move |
//! | `login` | relay a client's login, and repeat it on another server |
//! | `session` | relay commands; drain, move or close one session |
//! | `continuity` | record transactions and tag commits, so that they survive a crash |
//! | `state` | read session state from one server and restore it on another |
//! | `sql` | find out from a statement which state the server must be asked for |
//! | `stored_objects` | find out which state views, triggers, routines and column defaults use |
//! | `server` | run the port's own queries in a client's session |
//! | `link`, `command`, `reply`, `errors` | frame and parse packets |

mod acknowledgements;
mod closings;
mod command;
mod continuity;
mod drain;
mod errors;
#[doc(hidden)]
pub mod fuzz;
mod lease;
mod link;
mod listener;
mod locks;
mod login;
mod pacing;
mod peers;
mod readers;
mod reason;
mod reply;
mod routes;
mod server;
mod session;
mod sessions;
mod sql;
mod state;
mod stored_objects;
mod threads;
mod tls;

pub use closings::ByReason;
pub use continuity::Continuity;
pub use lease::{Lease, lease_clock};
pub use listener::{Counts, Options, Router};
pub use login::AgentAccount;
pub use peers::{PeerAnswer, Peers};
pub use reason::PinReason;
pub use routes::{Port, Routes, Target};
pub use sessions::PinnedSession;
pub use tls::{Tls, TlsError, self_signed_tls, tls_from_files};
