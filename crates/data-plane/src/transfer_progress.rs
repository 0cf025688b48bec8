//! [`TransferProgress`]: a timeout that distinguishes a slow transfer from a stalled one.
//!
//! A fetch response can hold a batch of more than 100 MiB. With a fixed timeout, a follower on a
//! slow link would request that batch repeatedly without ever receiving it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio::time::error::Elapsed;

/// Shared by the code that receives a message and the code that waits for it. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct TransferProgress(Arc<Mutex<Option<Instant>>>);

impl TransferProgress {
    /// Records that another part of the message has arrived.
    pub fn advance(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    /// Returns when a part last arrived.
    pub(crate) fn last_advance(&self) -> Option<Instant> {
        *self.0.lock()
    }

    /// Runs `transfer` until it completes or a whole `interval` passes without progress.
    ///
    /// # Errors
    /// The transfer has stalled.
    pub async fn unless_stalled<T>(
        &self,
        interval: Duration,
        transfer: impl Future<Output = T>,
    ) -> Result<T, Elapsed> {
        let mut transfer = std::pin::pin!(transfer);
        let mut deadline = Instant::now() + interval;
        loop {
            let result = tokio::time::timeout_at(deadline, &mut transfer).await;
            deadline = self.last_advance().map_or(deadline, |at| at + interval);
            if result.is_ok() || deadline <= Instant::now() {
                return result;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_transfer_completes_and_a_stalled_one_times_out() {
        let interval = Duration::from_secs(3);
        for (last_pause, completes) in [(interval / 2, true), (3 * interval, false)] {
            let progress = TransferProgress::default();
            let transfer = async {
                for _ in 0..20 {
                    tokio::time::sleep(interval / 2).await;
                    progress.advance();
                }
                tokio::time::sleep(last_pause).await;
            };
            let result = progress.unless_stalled(interval, transfer).await;
            assert_eq!(result.is_ok(), completes);
        }
    }
}
