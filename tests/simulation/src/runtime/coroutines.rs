//! Runs blocking code as stackful coroutines, so that a node's threads become tasks of its process.
//!
//! Dropping the future of a suspended coroutine unwinds the coroutine's stack.

#![expect(
    unsafe_code,
    reason = "blocking code finds its coroutine through a thread-local pointer"
)]

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::ptr::NonNull;
use std::task::{Context, Poll, Waker};

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};

thread_local! {
    /// The yielder of the coroutine whose blocking code is running.
    static YIELDER: Cell<Option<NonNull<Yielder<(), ()>>>> = const { Cell::new(None) };
    /// The waker of the task that last resumed a coroutine.
    static WAKER: RefCell<Waker> = RefCell::new(Waker::noop().clone());
    /// The stacks of finished coroutines. Mapping a new stack takes several system calls.
    static FREE_STACKS: RefCell<Vec<DefaultStack>> = const { RefCell::new(Vec::new()) };
}

/// A coroutine that can be part of a tokio task.
struct Task(Coroutine<(), (), ()>);

// SAFETY: The simulation's runtimes create, poll and drop all tasks on the simulation's thread.
unsafe impl Send for Task {}

impl Task {
    fn new(work: Box<dyn FnOnce() + Send>) -> Self {
        let stack = FREE_STACKS.with_borrow_mut(Vec::pop).unwrap_or_default();
        Self(Coroutine::with_stack(
            stack,
            move |yielder: &Yielder<(), ()>, ()| {
                let _guard = ClearYielderGuard;
                YIELDER.set(Some(NonNull::from(yielder)));
                work();
            },
        ))
    }

    fn poll(&mut self, context: &Context<'_>) -> Poll<()> {
        WAKER.with_borrow_mut(|waker| waker.clone_from(context.waker()));
        match self.0.resume(()) {
            CoroutineResult::Yield(()) => Poll::Pending,
            CoroutineResult::Return(()) => Poll::Ready(()),
        }
    }

    fn recycle_stack(self) {
        FREE_STACKS.with_borrow_mut(|stacks| stacks.push(self.0.into_stack()));
    }
}

/// Clears [`YIELDER`] when a coroutine returns or panics.
struct ClearYielderGuard;

impl Drop for ClearYielderGuard {
    fn drop(&mut self) {
        YIELDER.set(None);
    }
}

/// Runs `work` as a coroutine. A panic of `work` propagates to the caller.
pub(super) async fn run(work: Box<dyn FnOnce() + Send>) {
    let mut task = Task::new(work);
    poll_fn(|context| task.poll(context)).await;
    task.recycle_stack();
}

/// Suspends the current coroutine until `future` is ready, and returns whether it had to suspend.
/// Outside a coroutine, and in one that is unwinding, it only polls `future` once.
pub(super) fn block_on(mut future: Pin<&mut dyn Future<Output = ()>>) -> bool {
    // The pointer stays cleared while the coroutine is suspended, and during a forced unwind.
    let Some(yielder) = YIELDER.take().filter(|_| !std::thread::panicking()) else {
        let _ = future.poll(&mut Context::from_waker(Waker::noop()));
        return false;
    };
    let mut has_suspended = false;
    loop {
        let waker = WAKER.with_borrow(Waker::clone);
        let poll = future.as_mut().poll(&mut Context::from_waker(&waker));
        if poll.is_ready() {
            YIELDER.set(Some(yielder));
            return has_suspended;
        }
        has_suspended = true;
        // SAFETY: `YIELDER` is set only while its coroutine runs, so this code is on that
        // coroutine's stack, where the yielder lives.
        unsafe { yielder.as_ref() }.suspend(());
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use tokio::sync::oneshot;

    use super::*;

    /// Returns work that waits for `input` and then sends its value to `output`.
    fn relay(
        input: oneshot::Receiver<u8>,
        output: oneshot::Sender<u8>,
    ) -> Box<dyn FnOnce() + Send> {
        Box::new(move || {
            let mut value = 0;
            assert!(block_on(pin!(async { value = input.await.unwrap() })));
            output.send(value).unwrap();
        })
    }

    #[test]
    fn coroutine_continues_when_its_future_is_ready() {
        let ((send, input), (output, mut receive)) = (oneshot::channel(), oneshot::channel());
        let mut coroutine = pin!(run(relay(input, output)));
        assert_eq!(coroutine.as_mut().now_or_never(), None);
        send.send(7).unwrap();
        assert_eq!(coroutine.now_or_never(), Some(()));
        assert_eq!(receive.try_recv(), Ok(7));
    }

    #[test]
    fn dropping_a_suspended_coroutine_unwinds_its_stack() {
        let ((send, input), (output, _receive)) = (oneshot::channel(), oneshot::channel());
        assert_eq!(run(relay(input, output)).now_or_never(), None);
        assert!(send.is_closed());
        assert!(!block_on(pin!(std::future::pending::<()>())));
    }
}
