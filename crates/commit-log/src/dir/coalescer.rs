//! [`Coalescer`] lets one write or sync serve all callers that requested it before it started.
//!
//! A plain mutex is not enough: a new caller can take the lock ahead of sleeping callers and repeat
//! the work, while they only need to learn that theirs is already done.

use parking_lot::Mutex;
use trimaran_runtime::Condvar;

/// Coalesces concurrent runs of one operation.
#[derive(Debug, Default)]
pub(crate) struct Coalescer {
    state: Mutex<State>,
    ended: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The number of calls so far.
    requested: u64,
    /// All calls up to this number are complete.
    completed: u64,
    is_busy: bool,
}

/// Wakes the waiting callers when a run ends, even on a panic.
struct RunGuard<'a> {
    shared: &'a Coalescer,
    completed: u64,
}

impl Coalescer {
    /// Returns once `work` has succeeded in a run that started after this call, whether in this
    /// caller or in another.
    ///
    /// # Errors
    /// Fails if this caller's own run fails.
    pub(crate) fn run<E>(&self, work: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let mut state = self.state.lock();
        state.requested += 1;
        let ticket = state.requested;
        let waits = |state: &mut State| state.is_busy && state.completed < ticket;
        self.ended.wait_while(&mut state, waits);
        if state.completed >= ticket {
            return Ok(());
        }
        state.is_busy = true;
        let covered = state.requested;
        drop(state);
        let mut guard = RunGuard {
            shared: self,
            completed: 0,
        };
        let result = work();
        if result.is_ok() {
            guard.completed = covered;
        }
        result
    }
}

impl Drop for RunGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.shared.state.lock();
        state.is_busy = false;
        state.completed = state.completed.max(self.completed);
        drop(state);
        self.shared.ended.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn callers_during_a_run_share_the_next_run() {
        let shared = Coalescer::default();
        let runs = AtomicU64::new(0);
        let (started_tx, started_rx) = channel();
        let (release_tx, release_rx) = channel::<()>();
        std::thread::scope(|scope| {
            let (shared, runs) = (&shared, &runs);
            scope.spawn(move || {
                shared.run(|| {
                    started_tx.send(()).unwrap();
                    release_rx.recv().map_err(drop)
                })
            });
            started_rx.recv().unwrap();
            for _ in 0..20 {
                scope.spawn(|| {
                    shared.run(|| {
                        runs.fetch_add(1, Ordering::Relaxed);
                        Ok::<(), ()>(())
                    })
                });
            }
            while shared.state.lock().requested < 21 {
                std::thread::yield_now();
            }
            release_tx.send(()).unwrap();
        });
        assert_eq!(runs.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn failed_run_does_not_complete_later_calls() {
        let shared = Coalescer::default();
        assert_eq!(shared.run(|| Err(5)), Err(5));
        assert_eq!(shared.run(|| Err(6)), Err(6));
        assert_eq!(shared.run(|| Ok::<(), i32>(())), Ok(()));
    }
}
