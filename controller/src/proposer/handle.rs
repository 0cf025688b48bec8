//! [`Proposer`]: the handle that submits changes to the proposer task, and the errors that it
//! returns.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_metadata::{MetadataImage, MetadataRecord};
use trimaran_types::KafkaError;

use crate::decide::{Decision, DecisionError};

/// The maximum number of changes queued for the proposer task.
pub(super) const MAILBOX_LENGTH: usize = 1_024;

/// How to confirm a decision without records while nothing is in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Confirm {
    /// With a quorum round trip (ReadIndex), so that an isolated controller cannot respond.
    Quorum,
    /// Without confirmation; the response may be stale.
    Nothing,
}

/// A callback that receives the outcome of the entry that a decision depends on.
pub(super) type Waiter = Box<dyn FnOnce(Result<(), ProposeError>) + Send>;

/// Makes a decision on an image, and returns its records and callback.
pub(super) type Decide = Box<dyn FnOnce(&MetadataImage) -> (Vec<MetadataRecord>, Waiter) + Send>;

/// One change to be decided.
pub(super) struct Job {
    pub(super) decide: Decide,
    /// Fails the job without deciding it.
    pub(super) reject: Waiter,
    pub(super) confirm: Confirm,
}

/// Proposes changes. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Proposer {
    jobs: mpsc::Sender<Job>,
    active_term: watch::Receiver<Option<u64>>,
    timeout: Duration,
}

impl Proposer {
    pub(super) fn new(
        jobs: mpsc::Sender<Job>,
        active_term: watch::Receiver<Option<u64>>,
        timeout: Duration,
    ) -> Self {
        Self {
            jobs,
            active_term,
            timeout,
        }
    }

    /// Returns a handle whose timeout is at most `timeout`.
    pub(crate) fn within(&self, timeout: Duration) -> Self {
        Self {
            timeout: self.timeout.min(timeout),
            ..self.clone()
        }
    }

    /// Runs `decide` at most once on the pending image, and waits until the decision and everything
    /// it depends on are applied here.
    ///
    /// A rejection waits too, because it may depend on uncommitted changes. A job whose caller has
    /// stopped waiting is skipped.
    ///
    /// # Errors
    /// Only `Unknown` means that the change may have taken effect. A job that times out before it
    /// is decided fails with `NotController` and never runs.
    pub(crate) async fn propose<R: Send + 'static>(
        &self,
        confirm: Confirm,
        decide: impl FnOnce(&MetadataImage) -> Result<Decision<R>, DecisionError> + Send + 'static,
    ) -> Result<R, ProposeError> {
        let (sender, receiver) = oneshot::channel::<Result<R, ProposeError>>();
        // Shared by the two callbacks; only one of them responds.
        let caller = Arc::new(Caller::new(sender));
        let (for_decision, for_rejection) = (Arc::clone(&caller), Arc::clone(&caller));
        let job = Job {
            decide: Box::new(move |image| {
                if !for_decision.begin() {
                    let no_op: Waiter = Box::new(|_| {});
                    return (Vec::new(), no_op);
                }
                let (records, result) = match decide(image) {
                    Ok(decision) => (decision.records, Ok(decision.response)),
                    Err(rejection) => {
                        if let Some(limit) = rejection.limit {
                            limit.report(&rejection);
                        }
                        (Vec::new(), Err(ProposeError::Rejected(rejection)))
                    }
                };
                let waiter: Waiter =
                    Box::new(move |outcome| for_decision.respond(outcome.and(result)));
                (records, waiter)
            }),
            reject: Box::new(move |outcome| {
                if let Err(error) = outcome {
                    for_rejection.respond(Err(error));
                }
            }),
            confirm,
        };
        self.jobs.try_send(job).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => {
                Limit::MetadataQueue.report(ProposeError::Busy);
                ProposeError::Busy
            }
            mpsc::error::TrySendError::Closed(_) => ProposeError::NotController,
        })?;
        match tokio::time::timeout(self.timeout, receiver).await {
            Ok(Ok(result)) => result,
            Err(_) if caller.try_cancel() => Err(ProposeError::NotController),
            Ok(Err(_)) | Err(_) => Err(ProposeError::Unknown),
        }
    }

    /// Returns the term in which this controller is active, or `None` if it is not active. A
    /// controller is active once it is the leader and has applied the first entry of its term.
    pub(crate) fn active_term(&self) -> Option<u64> {
        *self.active_term.borrow()
    }

    /// Subscribes to changes of [`Self::active_term`].
    pub(crate) fn watch_active_term(&self) -> watch::Receiver<Option<u64>> {
        self.active_term.clone()
    }
}

/// The reason why a change failed, or why its outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProposeError {
    /// The decision rejected the request.
    #[error("{}: {}", .0.error, .0.message)]
    Rejected(DecisionError),
    /// This controller is not active, or stopped being so before the change was written.
    #[error("this controller is not the active one")]
    NotController,
    /// The commit timed out or leadership was lost; the change may still take effect.
    #[error("the change was not confirmed in time; it may still take effect")]
    Unknown,
    /// The queue of pending changes is full.
    #[error("too many changes are queued on the active controller; try again in a moment")]
    Busy,
    /// The change cannot be written because it is too large or contradicts the metadata image.
    #[error("the change cannot be written: {0}")]
    Unwritable(String),
}

impl From<ProposeError> for ApiError {
    fn from(error: ProposeError) -> Self {
        let message = error.to_string();
        match error {
            ProposeError::Rejected(rejection) => Self::kafka(rejection.error, rejection.message),
            ProposeError::NotController => Self::kafka(KafkaError::NotController, message),
            ProposeError::Unknown => Self::kafka(KafkaError::RequestTimedOut, message),
            ProposeError::Busy => Self::kafka(KafkaError::BrokerNotAvailable, message),
            ProposeError::Unwritable(_) => Self::kafka(KafkaError::PolicyViolation, message),
        }
    }
}

/// The response channel of one change, and whether its decision has started.
///
/// A lock ensures that either the decision starts, and may take effect, or the caller cancels first
/// and it never starts.
#[derive(Debug)]
struct Caller<R> {
    state: Mutex<State<R>>,
}

#[derive(Debug)]
struct State<R> {
    sender: Option<oneshot::Sender<Result<R, ProposeError>>>,
    has_begun: bool,
}

impl<R> Caller<R> {
    /// Creates a caller that receives its result through `sender`.
    fn new(sender: oneshot::Sender<Result<R, ProposeError>>) -> Self {
        Self {
            state: Mutex::new(State {
                sender: Some(sender),
                has_begun: false,
            }),
        }
    }

    /// Marks the decision as started. Returns false if the caller is no longer waiting.
    fn begin(&self) -> bool {
        let mut state = self.state.lock();
        let is_awaited = state
            .sender
            .as_ref()
            .is_some_and(|sender| !sender.is_closed());
        state.has_begun = is_awaited;
        is_awaited
    }

    /// Cancels the change. Returns true if the decision had not started, so it never will.
    fn try_cancel(&self) -> bool {
        let mut state = self.state.lock();
        if !state.has_begun {
            state.sender = None;
        }
        !state.has_begun
    }

    /// Sends the result, unless the caller has stopped waiting.
    fn respond(&self, respond: Result<R, ProposeError>) {
        let sender = self.state.lock().sender.take();
        if let Some(sender) = sender {
            drop(sender.send(respond));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_and_cancel_are_mutually_exclusive() {
        let (sender, _receiver) = oneshot::channel::<Result<(), ProposeError>>();
        let caller = Caller::new(sender);
        assert!(caller.try_cancel());
        assert!(!caller.begin());

        let (sender, mut receiver) = oneshot::channel::<Result<(), ProposeError>>();
        let caller = Caller::new(sender);
        assert!(caller.begin());
        assert!(!caller.try_cancel());
        caller.respond(Ok(()));
        assert_eq!(receiver.try_recv(), Ok(Ok(())));
    }

    #[test]
    fn dropped_receiver_prevents_the_decision() {
        let (sender, receiver) = oneshot::channel::<Result<(), ProposeError>>();
        let caller = Caller::new(sender);
        drop(receiver);
        assert!(!caller.begin());
    }
}
