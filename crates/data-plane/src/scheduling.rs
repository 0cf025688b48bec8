//! Yields to the runnable tasks of this thread in the cheapest way.

use std::future::poll_fn;
use std::task::Poll;

use tokio::runtime::{Handle, RuntimeFlavor};

/// Lets the tasks that are already runnable run first.
///
/// A caller that has just sent an event to a partition's owner usually has the reply afterwards,
/// and then needs no timer. Setting a short timer costs Tokio two system calls, and
/// [`tokio::task::yield_now`] one. A task that wakes itself needs none, but with several threads it
/// also wakes an idle one.
pub(crate) async fn run_queued_tasks() {
    if Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
        return tokio::task::yield_now().await;
    }
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
