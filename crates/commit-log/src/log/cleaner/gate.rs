//! [`CleaningGate`] allows one cleaner pass per log at a time, and none after the log is closed.
//! Closing interrupts a throttling pause.

use std::time::Duration;

use parking_lot::Mutex;
use trimaran_runtime::Condvar;

use crate::log::reader::LogReader;

#[derive(Debug, Default)]
struct GateState {
    is_closed: bool,
    is_running: bool,
    /// Whether the running pass must stop.
    is_interrupted: bool,
}

impl GateState {
    const fn may_continue(&self) -> bool {
        !self.is_closed && !self.is_interrupted
    }
}

/// Admits one pass at a time, until it is closed.
#[derive(Debug)]
pub(crate) struct CleaningGate {
    gate: Mutex<GateState>,
    changed: Condvar,
}

/// Marks a pass as running until it is dropped.
#[derive(Debug)]
pub(super) struct PassGuard<'a>(&'a CleaningGate);

impl CleaningGate {
    /// Creates an open gate with no running pass.
    pub(crate) const fn new() -> Self {
        Self {
            gate: Mutex::new(GateState {
                is_closed: false,
                is_running: false,
                is_interrupted: false,
            }),
            changed: Condvar::new(),
        }
    }

    /// Starts a pass. Returns `None` if another pass is running or the gate is closed.
    pub(super) fn enter(&self) -> Option<PassGuard<'_>> {
        let mut gate = self.gate.lock();
        if gate.is_closed || gate.is_running {
            return None;
        }
        gate.is_running = true;
        gate.is_interrupted = false;
        Some(PassGuard(self))
    }

    /// Sleeps for `time` and returns `true`, or returns `false` as soon as the pass must stop.
    pub(super) fn pause(&self, time: Duration) -> bool {
        let mut gate = self.gate.lock();
        if time.is_zero() || !gate.may_continue() {
            return gate.may_continue();
        }
        let should_wait = |gate: &mut GateState| gate.may_continue();
        self.changed.wait_while_for(&mut gate, should_wait, time);
        gate.may_continue()
    }

    /// Stops the running pass, if any. Later passes are still admitted.
    fn interrupt(&self) {
        self.gate.lock().is_interrupted = true;
        self.changed.notify_all();
    }

    /// Stops the running pass and admits no further ones.
    pub(crate) fn close(&self) {
        self.gate.lock().is_closed = true;
        self.changed.notify_all();
    }

    /// Closes the gate and waits until the running pass has ended.
    pub(crate) fn close_and_wait(&self) {
        let mut gate = self.gate.lock();
        gate.is_closed = true;
        self.changed.notify_all();
        self.changed.wait_while(&mut gate, |gate| gate.is_running);
    }
}

impl LogReader {
    /// Stops the running cleaner pass, if any, at its next step or during its pause. Does not wait
    /// for it.
    pub fn interrupt_cleaning(&self) {
        self.shared.cleaning.interrupt();
    }
}

impl Drop for PassGuard<'_> {
    fn drop(&mut self) {
        self.0.gate.lock().is_running = false;
        self.0.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gate_admits_one_pass_and_none_after_closing() {
        let gate = CleaningGate::new();
        let guard = gate.enter().expect("no pass is running");
        assert!(gate.enter().is_none());
        drop(guard);
        let guard = gate.enter().expect("the first pass has ended");
        std::thread::scope(|scope| {
            let closing = scope.spawn(|| gate.close_and_wait());
            while gate.pause(Duration::ZERO) {
                std::thread::yield_now();
            }
            assert!(!closing.is_finished());
            drop(guard);
        });
        assert!(gate.enter().is_none());
    }

    #[test]
    fn interrupt_and_close_end_a_pause() {
        const FOR_EVER: Duration = Duration::from_secs(1 << 30);
        let gate = CleaningGate::new();
        for end in [CleaningGate::interrupt, CleaningGate::close] {
            let guard = gate.enter().expect("no pass is running");
            assert!(gate.pause(Duration::ZERO));
            std::thread::scope(|scope| {
                let pausing = scope.spawn(|| gate.pause(FOR_EVER));
                end(&gate);
                assert!(!pausing.join().expect("no panic"));
            });
            assert!(!gate.pause(FOR_EVER), "a later pause returns immediately");
            drop(guard);
        }
        assert!(gate.enter().is_none());
    }
}
