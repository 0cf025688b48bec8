//! [`RateLimiter`]: paces a broker's uploads or downloads.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;
use trimaran_types::BytePacer;

/// How soon a waiting transfer notices a new limit.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How early a transfer may start, so that the timer's resolution does not lower the rate.
const BURST: Duration = Duration::from_millis(10);

/// A limit on bytes per second. Transfers start in order, each once the earlier ones are within the limit.
#[derive(Debug, Default)]
pub struct RateLimiter {
    /// Zero is unlimited.
    bytes_per_second: AtomicU64,
    pacer: Mutex<BytePacer>,
}

impl RateLimiter {
    /// Changes the limit, also for the transfers that are waiting.
    pub fn set(&self, bytes_per_second: u64) {
        self.bytes_per_second
            .store(bytes_per_second, Ordering::Relaxed);
    }

    /// Waits until a transfer of `bytes` may start.
    pub async fn acquire(&self, bytes: u64) {
        let mut pacer = self.pacer.lock().await;
        loop {
            let rate = Some(self.bytes_per_second.load(Ordering::Relaxed)).filter(|rate| *rate > 0);
            let now = Instant::now().into_std();
            let pause = pacer.pause_after(0, rate, now);
            if pause <= BURST {
                pacer.pause_after(bytes, rate, now);
                return;
            }
            tokio::time::sleep(pause.min(RECHECK_INTERVAL)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn transfers_follow_the_current_limit() {
        let limiter = RateLimiter::default();
        let start = Instant::now();
        limiter.set(100);
        for _ in 0..4 {
            limiter.acquire(500).await;
        }
        assert_eq!(start.elapsed().as_secs(), 15);
        tokio::join!(biased; limiter.acquire(1), async { limiter.set(u64::MAX) });
        assert_eq!(start.elapsed().as_secs(), 16);
    }
}
