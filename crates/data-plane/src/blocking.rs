//! Runs slow work on Tokio's blocking threads.

use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;

/// How long a blocking thread waits for more work. Tokio wakes these threads in turn, so with its
/// default of ten seconds, light work keeps all threads of a burst alive. The allocator retains freed
/// memory for each of them until it exits.
pub const BLOCKING_THREAD_IDLE_MAX: Duration = Duration::from_millis(100);

/// A blocking task panicked or could not be started.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BlockingTaskError(String);

/// Runs `work` on a blocking thread. The task holds `permit` until it finishes, even if the caller
/// is cancelled.
///
/// # Errors
/// Fails if the runtime is shutting down or `work` panics.
pub async fn run_with_permit<T: Send + 'static>(
    permit: OwnedSemaphorePermit,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, BlockingTaskError> {
    let task = trimaran_runtime::spawn_blocking(move || {
        let _permit = permit;
        work()
    });
    task.await.map_err(|error| {
        if error.is_panic() {
            return task_error("a task has panicked, which is a bug in Trimaran");
        }
        task_error(error)
    })
}

/// Wraps the reason why a blocking task panicked or could not be started.
pub fn task_error(cause: impl std::fmt::Display) -> BlockingTaskError {
    BlockingTaskError(cause.to_string())
}
