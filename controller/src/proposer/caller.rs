//! [`Caller`]: the response channel of one change, and whether its decision has started.
//!
//! A lock ensures that either the decision starts, and may take effect, or the caller cancels first
//! and it never starts.

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::ProposeError;

/// The caller of one change.
#[derive(Debug)]
pub(super) struct Caller<R> {
    state: Mutex<State<R>>,
}

#[derive(Debug)]
struct State<R> {
    sender: Option<oneshot::Sender<Result<R, ProposeError>>>,
    has_begun: bool,
}

impl<R> Caller<R> {
    /// Creates a caller that receives its result through `sender`.
    pub(super) fn new(sender: oneshot::Sender<Result<R, ProposeError>>) -> Self {
        Self {
            state: Mutex::new(State {
                sender: Some(sender),
                has_begun: false,
            }),
        }
    }

    /// Marks the decision as started. Returns false if the caller is no longer waiting.
    pub(super) fn begin(&self) -> bool {
        let mut state = self.state.lock();
        let is_awaited = state
            .sender
            .as_ref()
            .is_some_and(|sender| !sender.is_closed());
        state.has_begun = is_awaited;
        is_awaited
    }

    /// Cancels the change. Returns true if the decision had not started, so it never will.
    pub(super) fn try_cancel(&self) -> bool {
        let mut state = self.state.lock();
        if !state.has_begun {
            state.sender = None;
        }
        !state.has_begun
    }

    /// Sends the result, unless the caller has stopped waiting.
    pub(super) fn respond(&self, respond: Result<R, ProposeError>) {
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
