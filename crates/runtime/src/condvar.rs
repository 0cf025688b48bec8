//! [`Condvar`]: a condition variable for threads and for simulated coroutines.

use std::time::Duration;

use parking_lot::MutexGuard;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::simulator::{Simulator, block_on, installed, is_simulated};

/// A condition variable for `parking_lot`'s mutex.
///
/// In a simulation, every wait returns early if the caller cannot be suspended, as in a destructor
/// during a crash. A destructor must therefore not call [`Self::wait`] in a loop.
#[derive(Debug, Default)]
pub struct Condvar {
    threads: parking_lot::Condvar,
    coroutines: Notify,
}

impl Condvar {
    /// Creates a condition variable without waiters.
    pub const fn new() -> Self {
        Self {
            threads: parking_lot::Condvar::new(),
            coroutines: Notify::const_new(),
        }
    }

    /// Wakes one waiter.
    #[inline]
    pub fn notify_one(&self) {
        if is_simulated() {
            self.coroutines.notify_one();
        } else {
            self.threads.notify_one();
        }
    }

    /// Wakes all waiters.
    #[inline]
    pub fn notify_all(&self) {
        if is_simulated() {
            self.coroutines.notify_waiters();
        } else {
            self.threads.notify_all();
        }
    }

    /// Releases the mutex and blocks until notified. The wakeup may be spurious.
    pub fn wait<T>(&self, guard: &mut MutexGuard<'_, T>) {
        match installed() {
            None => self.threads.wait(guard),
            Some(simulator) => _ = self.suspend(simulator, guard, None),
        }
    }

    /// Blocks, with the mutex released, for as long as `condition` holds.
    pub fn wait_while<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        mut condition: impl FnMut(&mut T) -> bool,
    ) {
        let Some(simulator) = installed() else {
            return self.threads.wait_while(guard, condition);
        };
        while condition(&mut **guard) && self.suspend(simulator, guard, None) {}
    }

    /// Blocks, with the mutex released, for as long as `condition` holds, but at most for `timeout`.
    pub fn wait_while_for<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        mut condition: impl FnMut(&mut T) -> bool,
        timeout: Duration,
    ) {
        let Some(simulator) = installed() else {
            self.threads.wait_while_for(guard, condition, timeout);
            return;
        };
        let deadline = Instant::now().checked_add(timeout);
        while condition(&mut **guard) && self.suspend(simulator, guard, deadline) {}
    }

    /// Suspends the current coroutine with the mutex released, and returns whether it was notified.
    fn suspend<T>(
        &self,
        simulator: &dyn Simulator,
        guard: &mut MutexGuard<'_, T>,
        deadline: Option<Instant>,
    ) -> bool {
        let notified = self.coroutines.notified();
        MutexGuard::unlocked(guard, || match deadline {
            None => block_on(simulator, notified).is_some(),
            Some(deadline) => {
                let result = block_on(simulator, timeout_at(deadline, notified));
                matches!(result, Some(Ok(())))
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;

    #[test]
    fn wait_while_returns_once_the_condition_ends() {
        let (count, changed) = (Mutex::new(0), Condvar::new());
        let mut guard = count.lock();
        std::thread::scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| {
                    *count.lock() += 1;
                    changed.notify_all();
                });
            }
            changed.wait_while(&mut guard, |count| *count < 3);
            assert_eq!(*guard, 3);
        });
    }
}
