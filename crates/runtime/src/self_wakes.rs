//! [`SelfWakes`] keeps a future that wakes itself from waking another thread.
//!
//! `FuturesUnordered` wakes its task whenever it has polled all its futures, which with few futures is
//! nearly always. Tokio treats that as a yield, and wakes an idle thread that then finds no work.

use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;

/// Polls one future or stream, and polls it again if it is woken during that poll.
#[derive(Debug)]
pub struct SelfWakes {
    relay: Arc<Relay>,
    waker: Waker,
}

#[derive(Debug)]
struct Relay(Mutex<State>);

#[derive(Debug)]
enum State {
    Polling,
    Woken,
    Waiting(Waker),
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let previous = std::mem::replace(&mut *self.0.lock(), State::Woken);
        if let State::Waiting(task) = previous {
            task.wake();
        }
    }
}

impl Default for SelfWakes {
    fn default() -> Self {
        let relay = Arc::new(Relay(Mutex::new(State::Woken)));
        let waker = Waker::from(Arc::clone(&relay));
        Self { relay, waker }
    }
}

impl SelfWakes {
    /// Calls `poll` at most twice. A wake-up during the second call reaches the task, so that a future that
    /// yields repeatedly still lets other tasks run.
    pub fn poll<T>(
        &mut self,
        task: &Context<'_>,
        mut poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let mut context = Context::from_waker(&self.waker);
        *self.relay.0.lock() = State::Polling;
        let first = poll(&mut context);
        if first.is_ready() {
            return first;
        }
        let waiting = State::Waiting(task.waker().clone());
        let previous = std::mem::replace(&mut *self.relay.0.lock(), waiting);
        match previous {
            State::Woken => poll(&mut context),
            _ => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[derive(Default)]
    struct Task(AtomicUsize);

    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Polls a future that wakes itself in its first `self_wakes` polls. Returns the number of polls, and the
    /// task's wake-ups before and after a later event.
    fn run(self_wakes: usize) -> (usize, usize, usize) {
        let task = Arc::new(Task::default());
        let waker = Waker::from(Arc::clone(&task));
        let mut wakers = Vec::new();
        let result = SelfWakes::default().poll(&Context::from_waker(&waker), |context| {
            if wakers.len() < self_wakes {
                context.waker().wake_by_ref();
            }
            wakers.push(context.waker().clone());
            Poll::<()>::Pending
        });
        assert!(result.is_pending());
        let before = task.0.load(Ordering::Relaxed);
        wakers[0].wake_by_ref();
        (wakers.len(), before, task.0.load(Ordering::Relaxed))
    }

    #[test]
    fn only_the_first_wake_up_during_a_poll_is_absorbed() {
        assert_eq!(run(0), (1, 0, 1));
        assert_eq!(run(1), (2, 0, 1));
        assert_eq!(run(usize::MAX), (2, 1, 1));
    }
}
