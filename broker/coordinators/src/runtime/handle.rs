//! [`Handle`]: sends work to the coordinator of one partition.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::error::CoordinationError;

/// Capacity of a coordinator's job queue. Callers wait while it is full.
pub(super) const MAILBOX_JOBS_MAX: usize = 1_024;

/// Timeout of a call to a coordinator, including the time that it needs to load.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Work on a partition's state.
pub(super) struct Job<S> {
    /// The returned reply is invoked once the job's records are committed.
    pub(super) run: Box<dyn FnOnce(&mut S) -> Reply + Send>,
    pub(super) obstacle: Option<Obstacle<S>>,
}

impl<S> Job<S> {
    pub(super) fn is_blocked(&self, state: &S) -> bool {
        self.obstacle.as_ref().is_some_and(|exists| exists(state))
    }
}

/// Returns whether a state would reject a request for a reason that another request is about to remove.
pub type Obstacle<S> = Box<dyn Fn(&S) -> bool + Send>;

/// Completes a call with the outcome of the commit.
pub(super) type Reply = Box<dyn FnOnce(Result<(), CoordinationError>) + Send>;

/// A request to the coordinator that owns a state of type `S`.
pub trait Request<S>: Send + 'static {
    /// The result of a successful request.
    type Response: Send + 'static;

    /// Whether the coordinator skips the request if its caller has given up before it runs.
    const IS_CANCELLABLE: bool = false;

    /// Returns an obstacle for whose removal the coordinator briefly holds the request. The request then shares
    /// a round, and so a sync, with the request that has removed it.
    fn obstacle(&self) -> Option<Obstacle<S>> {
        None
    }

    /// Applies the request to the state. It runs on the coordinator's task, and must not block.
    ///
    /// # Errors
    /// Fails if the state rejects the request.
    fn apply(self, state: &mut S) -> Result<Self::Response, CoordinationError>;
}

/// A handle for sending work to the task that owns one partition's state. Cheap to clone.
pub struct Handle<S> {
    jobs: mpsc::Sender<Job<S>>,
}

impl<S> Clone for Handle<S> {
    fn clone(&self) -> Self {
        let jobs = self.jobs.clone();
        Self { jobs }
    }
}

impl<S> std::fmt::Debug for Handle<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Handle").finish_non_exhaustive()
    }
}

impl<S: 'static> Handle<S> {
    pub(super) const fn new(jobs: mpsc::Sender<Job<S>>) -> Self {
        Self { jobs }
    }

    /// Sends a request, and returns its response once all records written so far are committed.
    ///
    /// # Errors
    /// Returns the request's error, or fails if the leadership is lost before the commit.
    pub async fn send<R: Request<S>>(&self, request: R) -> Result<R::Response, CoordinationError> {
        let (reply, receiver) = oneshot::channel();
        let obstacle = request.obstacle();
        let run = Box::new(move |state: &mut S| -> Reply {
            if R::IS_CANCELLABLE && reply.is_closed() {
                return Box::new(|_| ());
            }
            let result = request.apply(state);
            Box::new(move |committed| {
                // Sending fails only if the caller has given up.
                let _ = reply.send(committed.and(result));
            })
        });
        let response = async {
            let sent = self.jobs.send(Job { run, obstacle }).await;
            sent.map_err(|_| CoordinationError::NotCoordinator)?;
            receiver
                .await
                .map_err(|_| CoordinationError::NotCoordinator)?
        };
        match tokio::time::timeout(TIMEOUT, response).await {
            Ok(result) => result,
            Err(_) => Err(CoordinationError::TimedOut { waited: TIMEOUT }),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    struct Increment<const IS_CANCELLABLE: bool>;

    impl<const IS_CANCELLABLE: bool> Request<u32> for Increment<IS_CANCELLABLE> {
        type Response = ();
        const IS_CANCELLABLE: bool = IS_CANCELLABLE;

        fn apply(self, runs: &mut u32) -> Result<(), CoordinationError> {
            *runs += 1;
            Ok(())
        }
    }

    #[tokio::test]
    async fn cancellable_job_is_skipped_when_its_caller_has_given_up() {
        let (sender, mut jobs) = mpsc::channel(2);
        let handle = Handle::<u32>::new(sender);
        assert_eq!(handle.send(Increment::<false>).now_or_never(), None);
        assert_eq!(handle.send(Increment::<true>).now_or_never(), None);
        let mut runs = 0;
        for expected in [1, 1] {
            (jobs.try_recv().unwrap().run)(&mut runs)(Ok(()));
            assert_eq!(runs, expected);
        }
    }
}
