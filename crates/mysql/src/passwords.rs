//! The passwords that change while a client exists: its own, and the one that the replication channel has stored.

use std::sync::{Mutex, MutexGuard, PoisonError};

use xenon_plan::observation::ChannelPassword;

use crate::Secret;

/// The passwords of one [`crate::MysqlClient`].
#[derive(Debug)]
pub struct Passwords(Mutex<State>);

#[derive(Debug)]
struct State {
    /// The passwords that the server may have for the client's account. The first is tried first.
    candidates: Vec<Secret>,
    is_denied: bool,
    channel: ChannelPassword,
}

impl Passwords {
    pub(crate) fn new(password: Secret) -> Passwords {
        let state = State { candidates: vec![password], is_denied: false, channel: ChannelPassword::Current };
        Passwords(Mutex::new(state))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the passwords to log in with, the likeliest first. An empty list changes nothing.
    pub fn set_candidates(&self, candidates: Vec<Secret>) {
        if !candidates.is_empty() {
            self.state().candidates = candidates;
        }
    }

    pub(crate) fn candidates(&self) -> Vec<Secret> {
        self.state().candidates.clone()
    }

    /// Returns the password that the server has most probably.
    pub fn likeliest(&self) -> Secret {
        self.state().candidates.first().cloned().unwrap_or_default()
    }

    pub(crate) fn on_accepted(&self, password: &Secret) {
        let mut state = self.state();
        state.is_denied = false;
        state.candidates.sort_by_key(|candidate| candidate != password);
    }

    pub(crate) fn on_denied(&self) {
        self.state().is_denied = true;
    }

    /// Returns whether the server has refused every password since the last login and the last call.
    pub fn take_denial(&self) -> bool {
        std::mem::take(&mut self.state().is_denied)
    }

    /// Returns what observations report about the channel's password.
    pub fn channel(&self) -> ChannelPassword {
        self.state().channel
    }

    /// Records a doubt about the channel's password. The next change of source ends it.
    pub fn set_channel(&self, channel: ChannelPassword) {
        self.state().channel = channel;
    }
}
