//! [`AppendOrder`]: keeps one caller's pipelined appends in order.

use std::convert::Infallible;
use std::sync::Arc;

use tokio::sync::oneshot;

/// A guard that an append holds until it is queued in the owner's mailbox. The default guard has no
/// waiter.
#[derive(Debug, Clone, Default)]
pub struct AppendOrder {
    _sender: Option<Arc<oneshot::Sender<Infallible>>>,
}

/// Completes when all clones of an [`AppendOrder`] are dropped.
#[derive(Debug)]
pub struct AppendsQueued(oneshot::Receiver<Infallible>);

impl AppendOrder {
    /// Creates a guard to clone into each append, and its waiter.
    pub fn new() -> (Self, AppendsQueued) {
        let (sender, receiver) = oneshot::channel();
        let order = Self {
            _sender: Some(Arc::new(sender)),
        };
        (order, AppendsQueued(receiver))
    }
}

impl AppendsQueued {
    /// Waits until all the appends are queued or have failed.
    pub async fn wait(self) {
        // No value is ever sent: dropping the sender is the signal.
        let _ = self.0.await;
    }
}
