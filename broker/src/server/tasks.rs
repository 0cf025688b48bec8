//! [`Tasks`]: spawns the broker's long-running tasks and detects their failure.

use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::Fatal;

/// Capacity of the failure channel. The first failure ends the process.
const FAILURES_MAX: usize = 16;

/// Spawns tasks and supervises them.
#[derive(Debug, Clone)]
pub(super) struct Tasks {
    tracker: TaskTracker,
    failures: mpsc::Sender<Fatal>,
}

impl Tasks {
    /// Creates an empty task set, and the receiver of its fatal errors.
    pub(super) fn new() -> (Self, mpsc::Receiver<Fatal>) {
        let (failures, receiver) = mpsc::channel(FAILURES_MAX);
        let tracker = TaskTracker::new();
        (Self { tracker, failures }, receiver)
    }

    /// Spawns `future`, which must run until `stop`. An error, or an exit before `stop`, is fatal
    /// to the broker.
    pub(super) fn run<E: Into<Fatal> + Send + 'static>(
        &self,
        task: &'static str,
        stop: &CancellationToken,
        future: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        self.run_boxed(task, stop, Box::pin(map_to_fatal(future)));
    }

    /// Takes a boxed future, because tokio's task code is compiled once for each type of future.
    fn run_boxed(
        &self,
        task: &'static str,
        stop: &CancellationToken,
        future: BoxFuture<'static, Result<(), Fatal>>,
    ) {
        let (failures, stop) = (self.failures.clone(), stop.clone());
        let running = self.tracker.spawn(future);
        self.tracker.spawn(async move {
            let failure = match running.await {
                Ok(Err(error)) => error,
                Ok(Ok(())) | Err(_) if stop.is_cancelled() => return,
                Ok(Ok(())) | Err(_) => Fatal::TaskEnded { task },
            };
            // A full channel means that the broker is already shutting down.
            let _ = failures.try_send(failure);
        });
    }

    /// Spawns `future`, which never ends by itself, and cancels it at `stop`.
    pub(super) fn run_forever(
        &self,
        task: &'static str,
        stop: &CancellationToken,
        future: impl Future<Output = ()> + Send + 'static,
    ) {
        let token = stop.clone();
        self.run(task, stop, async move {
            // The shutdown may also end the future, by closing its channels. `run` judges the exit.
            token.run_until_cancelled(future).await;
            Ok::<(), Fatal>(())
        });
    }

    /// Waits until all tasks have ended; the caller has stopped them.
    pub(super) async fn wait_for_all(&self) {
        self.tracker.close();
        self.tracker.wait().await;
    }
}

async fn map_to_fatal<E: Into<Fatal>>(
    future: impl Future<Output = Result<(), E>>,
) -> Result<(), Fatal> {
    future.await.map_err(Into::into)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn task_exit_is_a_failure_only_before_the_stop() {
        let (tasks, mut receiver) = Tasks::new();
        let stop = CancellationToken::new();
        tasks.run("early", &stop, async { Ok::<(), Fatal>(()) });
        assert!(matches!(
            receiver.recv().await,
            Some(Fatal::TaskEnded { task: "early" })
        ));
        tasks.run_forever("forever", &stop, std::future::pending());
        stop.cancel();
        tasks.wait_for_all().await;
        assert!(receiver.try_recv().is_err());
    }

    #[tokio::test]
    async fn endless_task_that_ends_before_the_stop_is_a_failure() {
        let (tasks, mut receiver) = Tasks::new();
        tasks.run_forever("endless", &CancellationToken::new(), async {});
        assert!(matches!(
            receiver.recv().await,
            Some(Fatal::TaskEnded { task: "endless" })
        ));
    }

    /// A busy thread may poll a task only after the shutdown has also closed the task's channel.
    #[tokio::test]
    async fn endless_task_that_the_shutdown_ends_is_no_failure() {
        let (tasks, mut receiver) = Tasks::new();
        let stop = CancellationToken::new();
        let (sender, images) = tokio::sync::watch::channel(());
        for _ in 0..64 {
            let mut images = images.clone();
            tasks.run_forever("endless", &stop, async move {
                while images.changed().await.is_ok() {}
            });
        }
        tokio::task::yield_now().await;
        stop.cancel();
        drop(sender);
        tasks.wait_for_all().await;
        let failure = receiver.try_recv();
        assert!(failure.is_err(), "{failure:?}");
    }
}
