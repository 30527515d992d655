//! The secrets with which sessions log in on another server. They are kept in memory only.

use super::{CACHING_SHA2, NATIVE, native};
use crate::errors::{ACCESS_DENIED, code_of};
use crate::server::Failure;
use mysql_common::scramble::{scramble_native, scramble_sha256};
use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use subtle::ConstantTimeEq;
use tokio::time::{Instant, timeout};
use zeroize::Zeroizing;

/// The cache is emptied when it has this many users.
const USERS_MAX: usize = 1000;
/// After a server has accepted a credential, sessions use it concurrently for this long.
const TRUST_DURATION: Duration = Duration::from_millis(250);
/// The longest wait for another session's login, which may be stuck on a hung server.
const LOGIN_QUEUE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Secret {
    Password(Zeroizing<Vec<u8>>),
    /// SHA1 of the password, which is enough for mysql_native_password.
    Sha1(Zeroizing<[u8; 20]>),
}

impl Secret {
    pub(super) fn password(password: &[u8]) -> Secret {
        Secret::Password(Zeroizing::new(password.strip_suffix(&[0]).unwrap_or(password).to_vec()))
    }

    /// Answers a challenge without revealing the secret.
    pub(super) fn proof(&self, method: &[u8], nonce: &[u8]) -> Option<Vec<u8>> {
        match (self, method) {
            (Secret::Password(password), _) if password.is_empty() => Some(Vec::new()),
            (Secret::Password(password), CACHING_SHA2) => scramble_sha256(nonce, password).map(Vec::from),
            (Secret::Password(password), NATIVE) => scramble_native(nonce, password).map(Vec::from),
            (Secret::Sha1(sha1), NATIVE) => Some(native::proof(sha1, nonce).to_vec()),
            _ => None,
        }
    }

    pub(super) fn matches_challenge(&self, challenge: &Challenge) -> bool {
        let expected = self.proof(&challenge.method, &challenge.nonce);
        expected.zip(challenge.proof.as_ref()).is_some_and(|(expected, proof)| expected.ct_eq(proof).into())
    }
}

/// A server's challenge and the client's first answer to it.
pub(super) struct Challenge {
    pub(super) method: Vec<u8>,
    pub(super) nonce: Vec<u8>,
    pub(super) proof: Option<Zeroizing<Vec<u8>>>,
}

/// A secret that all sessions of one user share.
pub(crate) struct Credential {
    pub(super) secret: Secret,
    refused: AtomicBool,
    /// The last term whose primary has refused the login before it was open.
    refused_early_in: AtomicU64,
    accepted_at: tokio::sync::Mutex<Option<Instant>>,
}

impl Credential {
    /// Runs a login. One session tries first, so that a pool with an outdated password causes one failed login and does
    /// not get its account locked.
    pub(super) async fn attempt<T>(
        &self,
        login: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let turn = timeout(LOGIN_QUEUE_TIMEOUT, self.accepted_at.lock()).await.ok();
        let turn = turn.filter(|accepted_at| accepted_at.is_none_or(|at| at.elapsed() > TRUST_DURATION));
        if self.refused.load(Ordering::Relaxed) {
            return Err(Failure::Unsupported("the session's password is no longer valid"));
        }
        let result = login.await;
        match (&result, turn) {
            (Ok(_), Some(mut accepted_at)) => *accepted_at = Some(Instant::now()),
            (Err(Failure::Refused(error)), _turn) if code_of(error) == ACCESS_DENIED => {
                self.refused.store(true, Ordering::Relaxed);
            }
            _ => {}
        }
        result
    }

    /// Runs a login at the unopened primary of this term, whose backlog may have the account or its new password. After a
    /// refusal, the sessions wait until the server is open.
    pub(super) async fn attempt_early<T>(
        &self,
        term: u64,
        login: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let early = async {
            if self.refused_early_in.load(Ordering::Relaxed) != term {
                match login.await {
                    Err(failure) if !failure.is_temporary() => {
                        self.refused_early_in.store(term, Ordering::Relaxed)
                    }
                    result => return result,
                }
            }
            Err(io::Error::other("the server has refused the login before it was open").into())
        };
        self.attempt(early).await
    }
}

/// The credential that each user last logged in with. A failed login changes nothing here.
#[derive(Default)]
pub(crate) struct Credentials {
    known: Mutex<HashMap<Vec<u8>, Arc<Credential>>>,
}

impl Credentials {
    fn known(&self) -> MutexGuard<'_, HashMap<Vec<u8>, Arc<Credential>>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the user's secret if the client has proved that it knows the same one.
    pub(super) fn find(&self, user: &[u8], challenge: &Challenge) -> Option<Secret> {
        let secret = self.known().get(user)?.secret.clone();
        secret.matches_challenge(challenge).then_some(secret)
    }

    /// Stores a secret that a server has just accepted.
    pub(super) fn keep(&self, user: &[u8], secret: Secret) -> Arc<Credential> {
        let mut known = self.known();
        if let Some(same) = known.get(user).filter(|known| known.secret == secret) {
            same.refused.store(false, Ordering::Relaxed);
            return Arc::clone(same);
        }
        if known.len() >= USERS_MAX {
            known.clear();
        }
        let credential = Arc::new(Credential {
            secret,
            refused: false.into(),
            refused_early_in: 0.into(),
            accepted_at: None.into(),
        });
        known.insert(user.to_vec(), Arc::clone(&credential));
        credential
    }
}
