//! Pauses and resumes the clients between attempts.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::child::now;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Open,
    Shut,
    Over,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ClientState {
    Working,
    Waiting,
    /// Its thread ended before the run did.
    Exited,
}

#[derive(Debug)]
struct Inside {
    phase: Phase,
    /// The pause between a client's attempts.
    pause: Duration,
    places: BTreeMap<String, ClientState>,
}

#[derive(Debug)]
pub struct Gate {
    inside: Mutex<Inside>,
    changed: Condvar,
}

/// A client's registration with the gate.
pub struct Registration<'a> {
    gate: &'a Gate,
    name: String,
}

impl Default for Gate {
    fn default() -> Self {
        let inside = Inside { phase: Phase::Shut, pause: Duration::ZERO, places: BTreeMap::new() };
        Self { inside: Mutex::new(inside), changed: Condvar::new() }
    }
}

impl Gate {
    /// The client counts as working, because it begins its attempts without waiting if the gate is open.
    pub fn registration(&self, name: &str) -> Registration<'_> {
        self.inside.lock().places.insert(name.to_owned(), ClientState::Working);
        Registration { gate: self, name: name.to_owned() }
    }

    pub fn open(&self) {
        self.enter(Phase::Open);
    }

    /// Opens it, with a pause after each attempt.
    pub fn open_slowly(&self, pause: Duration) {
        self.inside.lock().pause = pause;
        self.open();
    }

    /// Ends the run and wakes all waiting clients.
    pub fn close(&self) {
        self.enter(Phase::Over);
    }

    fn enter(&self, phase: Phase) {
        self.inside.lock().phase = phase;
        self.changed.notify_all();
    }

    /// Pauses all clients. Returns the names of those that did not pause in time.
    pub fn shut(&self, patience: Duration) -> Vec<String> {
        self.enter(Phase::Shut);
        let began = now();
        let mut inside = self.inside.lock();
        loop {
            let busy = inside.places.iter().filter(|(_, place)| **place != ClientState::Waiting);
            let busy: Vec<_> = busy.map(|(name, place)| format!("{name} ({place:?})")).collect();
            let left = patience.saturating_sub(began.elapsed());
            if busy.is_empty() || left.is_zero() {
                return busy;
            }
            self.changed.wait_for(&mut inside, left);
        }
    }
}

impl Registration<'_> {
    /// Whether the next attempt may begin at once.
    pub fn is_open(&self) -> bool {
        self.gate.inside.lock().phase == Phase::Open
    }

    /// Makes the pause after an attempt, unless the gate shuts first.
    pub fn pace(&self) {
        let mut inside = self.gate.inside.lock();
        let pause = inside.pause;
        if !pause.is_zero() {
            self.gate.changed.wait_while_for(&mut inside, |inside| inside.phase == Phase::Open, pause);
        }
    }

    /// Waits until the client may resume. Returns false if the run has ended.
    pub fn wait(&self) -> bool {
        let mut inside = self.gate.inside.lock();
        inside.places.insert(self.name.clone(), ClientState::Waiting);
        self.gate.changed.notify_all();
        while inside.phase == Phase::Shut {
            self.gate.changed.wait(&mut inside);
        }
        inside.places.insert(self.name.clone(), ClientState::Working);
        inside.phase == Phase::Open
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.gate.inside.lock().places.insert(self.name.clone(), ClientState::Exited);
        self.gate.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_finds_the_gate_open_is_busy_until_it_waits() {
        let gate = Gate::default();
        gate.open();
        let registration = gate.registration("late");
        assert!(registration.is_open());
        assert_eq!(gate.shut(Duration::ZERO), ["late (Working)"]);
        let busy = std::thread::scope(|scope| {
            scope.spawn(|| registration.wait());
            let busy = gate.shut(crate::child::PATIENCE);
            gate.close();
            busy
        });
        assert!(busy.is_empty(), "{busy:?}");
    }
}
