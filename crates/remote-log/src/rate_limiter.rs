//! [`RateLimiter`]: paces a broker's uploads or downloads.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

/// How soon a waiting transfer notices a new limit.
const RECHECK_SECONDS: f64 = 1.0;

/// A limit on bytes per second. Transfers start in order, each once the earlier ones are within the limit.
#[derive(Debug, Default)]
pub struct RateLimiter {
    /// Zero is unlimited.
    bytes_per_second: AtomicU64,
    /// The bytes that the elapsed time has not covered yet, and when they were counted.
    debt: Mutex<Option<(f64, Instant)>>,
}

impl RateLimiter {
    /// Changes the limit, also for the transfers that are waiting.
    pub fn set(&self, bytes_per_second: u64) {
        self.bytes_per_second
            .store(bytes_per_second, Ordering::Relaxed);
    }

    /// Waits until a transfer of `bytes` may start.
    pub async fn acquire(&self, bytes: u64) {
        let mut debt = self.debt.lock().await;
        loop {
            let rate = self.bytes_per_second.load(Ordering::Relaxed) as f64;
            let owed = debt.map_or(0.0, |(owed, since)| {
                (owed - since.elapsed().as_secs_f64() * rate).max(0.0)
            });
            // A burst of 10 ms keeps the timer's resolution from lowering the rate.
            if rate == 0.0 || owed <= rate / 100.0 {
                *debt = Some((owed + bytes as f64, Instant::now()));
                return;
            }
            tokio::time::sleep(Duration::from_secs_f64((owed / rate).min(RECHECK_SECONDS))).await;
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
