//! Draws transactions. All clients work on a few lists at a time, so that they conflict.

use super::history::{Key, Mode, Step, Value};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const ACTIVE_LISTS: Key = 8;
/// A new list replaces the oldest after this many appends. Otherwise the recorded reads would grow quadratically.
const APPENDS_PER_LIST: Value = 16;
const STEPS_MAX: usize = 4;

pub(super) struct Generator {
    random: StdRng,
    last_value: Value,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        Self { random: StdRng::seed_from_u64(seed), last_value: 0 }
    }

    /// Returns a transaction whose reads have no result yet.
    pub(super) fn draw(&mut self) -> (Mode, Vec<Step>) {
        let steps = 0..self.random.random_range(2..=STEPS_MAX);
        match self.random.random_range(0..6) {
            0 => (Mode::AutocommitRead, vec![self.read()]),
            1 => (Mode::AutocommitAppend, vec![self.append()]),
            2 => (Mode::ReadOnly, steps.map(|_| self.read()).collect()),
            _ => (Mode::ReadWrite, steps.map(|_| self.any_step()).collect()),
        }
    }

    fn any_step(&mut self) -> Step {
        if self.random.random() { self.append() } else { self.read() }
    }

    fn append(&mut self) -> Step {
        self.last_value += 1;
        Step::Append(self.key(), self.last_value)
    }

    fn read(&mut self) -> Step {
        Step::Read(self.key(), Vec::new())
    }

    fn key(&mut self) -> Key {
        self.last_value / APPENDS_PER_LIST + self.random.random_range(0..ACTIVE_LISTS)
    }
}
