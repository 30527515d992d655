//! A change of credentials on one host: either a step of a rotation, or the return of a host that has missed one.

mod progress;
mod start;
#[cfg(test)]
mod tests;

pub use progress::{Progress, follow};
pub use start::{Start, start};

/// The configuration key and the digest of each new credential.
pub type Digests = [(String, String)];
