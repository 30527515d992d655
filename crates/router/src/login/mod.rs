//! Logins. The server authenticates every client itself. The port relays that exchange and, where the authentication
//! method allows it, keeps a credential with which it can log the session in on another server.

mod backend;
mod credentials;
mod handshake;
mod key;
mod native;
mod old_tls;
mod origin;
mod relay;

pub(crate) use backend::{abandon, connect, log_in, log_in_as, log_in_early};
pub(crate) use credentials::{Credential, Credentials};
pub(crate) use handshake::{Behaviour, Greeting, Handshake, auth_switch};
pub(crate) use key::{Key, random};
pub use native::AgentAccount;
pub(crate) use origin::{Origin, Source};
pub(crate) use relay::{Authenticated, ClientLogin, greet};

/// The longest packet of a login.
const PACKET_MAX: usize = 128 << 10;

const NATIVE: &[u8] = b"mysql_native_password";
const CACHING_SHA2: &[u8] = b"caching_sha2_password";
/// Methods that send the password itself over TLS.
const CLEAR_TEXT: [&[u8]; 2] = [b"mysql_clear_password", b"sha256_password"];
/// No account has this method, so the server answers with a request for the account's own.
const UNKNOWN_METHOD: &[u8] = b"xenon_client_port";

// The messages of caching_sha2_password.
const PROOF_ACCEPTED: &[u8] = &[1, 3];
const PASSWORD_WANTED: &[u8] = &[1, 4];
const KEY_WANTED: &[u8] = &[2];
